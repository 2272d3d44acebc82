/** Private members of Spark's jobs and tasks. */
package org.libra.spark.compat.tasks;
