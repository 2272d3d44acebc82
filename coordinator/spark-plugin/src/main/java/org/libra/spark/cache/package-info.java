/** Decides when cached results, rows and metadata are still valid. */
package org.libra.spark.cache;
