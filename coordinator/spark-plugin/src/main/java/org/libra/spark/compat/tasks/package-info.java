/** Private members of Spark's tasks, which the plug-in uses on executors. */
package org.libra.spark.compat.tasks;
