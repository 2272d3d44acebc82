package org.libra.spark.write.load;

import java.io.Closeable;
import java.io.IOException;
import org.apache.commons.lang3.StringUtils;
import org.apache.commons.lang3.exception.ExceptionUtils;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.common.Errors;

/** Reads a local file of one format. */
interface FileRows extends Closeable {
  int MAX_COLUMNS = 10_000;

  StructType schema();

  /** Returns null at the end. The next call may change the row. */
  InternalRow next() throws IOException;

  /** Throws an error that says where the last row is in the file. */
  RuntimeException invalidRow(String problem);

  /** Returns the message of Spark's error without its codes. */
  static String describe(Exception error) {
    String cause = Errors.firstLine(ExceptionUtils.getRootCause(error));
    return StringUtils.abbreviate(cause.replaceAll("^\\[.*?] | SQLSTATE.*", ""), 300);
  }

  static RuntimeException invalid(String message) {
    return Errors.raise("LIBRA_INVALID_FILE", "22000", message);
  }

  static void stopIfCancelled() {
    if (Thread.currentThread().isInterrupted()) {
      throw Errors.throwUnchecked(new InterruptedException());
    }
  }
}
