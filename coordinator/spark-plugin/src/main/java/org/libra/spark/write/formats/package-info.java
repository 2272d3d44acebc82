/**
 * Commits of Delta Lake and Iceberg: their locks, their receipts, and recovery after a lost server.
 */
package org.libra.spark.write.formats;
