/**
 * What PYTHON covers, what a Python function in the sandbox gets from its plan, and what the
 * function may return.
 */
package org.libra.spark.authorization.python;
