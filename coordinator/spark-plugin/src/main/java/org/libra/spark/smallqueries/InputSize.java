package org.libra.spark.smallqueries;

/**
 * What a leaf of a plan reads, after static partition pruning.
 *
 * @param bytes the size of the files, or of as much Parquet as takes the same time to read
 * @param rows the number of rows; 0 if it is not known
 */
public record InputSize(long bytes, long files, long rows) {
  /** The size of an input that is never small. */
  public static final InputSize UNBOUNDED = new InputSize(Long.MAX_VALUE, 0, 0);

  /** Opening a local file takes about as long as reading this many bytes. */
  static final long BYTES_PER_FILE = 64 << 10;

  /** Returns the amount that counts against {@code maxBytes}. */
  double cost() {
    return Math.max(bytes + (double) files * BYTES_PER_FILE, (double) rows * Long.BYTES);
  }
}
