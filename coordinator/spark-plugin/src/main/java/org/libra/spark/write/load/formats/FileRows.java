package org.libra.spark.write.load.formats;

import java.io.Closeable;
import java.io.IOException;
import java.util.Comparator;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.common.Errors;

/** Reads a local file of one format. */
public interface FileRows extends Closeable {
  int MAX_COLUMNS = 10_000;
  String INVALID_FILE = "LIBRA_INVALID_FILE";

  /** Returns the file's columns, with types that hold all values unless the types were known. */
  StructType schema();

  /** Returns the {@link FileValues} of the next row; null at the end. Throws {@link Misfit}. */
  Object[] next() throws IOException;

  /** Throws an error that says where the last row is in the file. */
  RuntimeException invalidRow(String problem);

  /** Returns the order in which two names are equal if Spark takes them for the same name. */
  static Comparator<String> orderOfNames() {
    return SQLConf.get().caseSensitiveAnalysis()
        ? Comparator.naturalOrder()
        : String.CASE_INSENSITIVE_ORDER;
  }

  static RuntimeException invalid(String message) {
    return Errors.raise(INVALID_FILE, "22000", message);
  }

  static void stopIfCancelled() {
    if (Thread.currentThread().isInterrupted()) {
      throw Errors.throwUnchecked(new InterruptedException());
    }
  }
}
