/** Streaming queries: their checkpoint locks, progress and files. */
package org.libra.spark.write.streams;
