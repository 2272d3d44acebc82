/** Keeps Spark's own caches fresh: file lists, relations, functions and cached rows. */
package org.libra.spark.cache.tables;
