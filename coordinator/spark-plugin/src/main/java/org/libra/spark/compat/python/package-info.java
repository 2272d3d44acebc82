/** The private parts of Spark through which the plug-in reaches Python workers and executors. */
package org.libra.spark.compat.python;
