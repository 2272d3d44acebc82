/** The private state of Spark Connect's sessions and operations. */
package org.libra.spark.compat.connect;
