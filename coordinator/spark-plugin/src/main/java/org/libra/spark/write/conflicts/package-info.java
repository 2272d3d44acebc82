/**
 * Invariant I34: an overwrite that has read its target checks at its commit that what it read is
 * unchanged. Delta Lake and the row-level commands of Iceberg make that check themselves.
 */
package org.libra.spark.write.conflicts;
