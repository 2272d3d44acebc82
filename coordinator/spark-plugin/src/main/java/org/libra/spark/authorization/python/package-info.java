/** Controls what a Python function in the sandbox gets from its plan, and what it may return. */
package org.libra.spark.authorization.python;
