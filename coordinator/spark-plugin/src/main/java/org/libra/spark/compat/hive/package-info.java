/** The internals of Hive's metastore. */
package org.libra.spark.compat.hive;
