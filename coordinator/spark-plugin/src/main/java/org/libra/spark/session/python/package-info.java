/**
 * The processes that run users' Python code, on the driver and on executors: their sandbox, and
 * their end when a session closes. Which plans may use them is a matter of {@code authorization}.
 */
package org.libra.spark.session.python;
