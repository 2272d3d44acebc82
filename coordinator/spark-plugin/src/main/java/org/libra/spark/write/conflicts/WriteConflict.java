package org.libra.spark.write.conflicts;

import org.libra.spark.common.Errors;

/** The error of a write that another statement's commit has overtaken. */
public final class WriteConflict {
  public static final String ERROR_CLASS = "LIBRA_WRITE_CONFLICT";
  private static final String SQL_STATE = "40001";

  private WriteConflict() {}

  /**
   * Returns the error. Throw it only while the write has changed nothing.
   *
   * @param target the name of the table, or the directory
   * @param cause the error of the table format, or null
   */
  static RuntimeException of(String target, Throwable cause) {
    RuntimeException error =
        Errors.unchecked(
            ERROR_CLASS,
            SQL_STATE,
            "Another statement has changed "
                + target
                + " since this write read it. The write was not committed, so that the other"
                + " change is not lost. Run the statement again.");
    error.initCause(cause);
    return error;
  }
}
