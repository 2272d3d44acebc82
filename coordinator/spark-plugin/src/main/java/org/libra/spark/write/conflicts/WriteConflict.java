package org.libra.spark.write.conflicts;

import org.apache.commons.lang3.exception.ExceptionUtils;
import org.apache.spark.SparkThrowable;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.TableFormats;

/** The error of a write that another statement's commit has overtaken. */
public final class WriteConflict {
  public static final String ERROR_CLASS = "LIBRA_WRITE_CONFLICT";
  public static final String SQL_STATE = "40001";

  private static final String PREFIX = "[" + ERROR_CLASS + "] ";

  private WriteConflict() {}

  /**
   * Returns the error. Throw it only while the write has changed nothing.
   *
   * @param target the name of the table, or the directory
   * @param cause the error of the table format, or null
   */
  public static RuntimeException of(String target, Throwable cause) {
    return create(
        "Another statement has changed "
            + target
            + " since this write read it. The write was not committed, so that the other"
            + " change is not lost. Run the statement again.",
        cause);
  }

  /** Returns the conflict that has caused an error, with Libra's class; null if there is none. */
  public static RuntimeException in(Throwable error) {
    for (Throwable cause : ExceptionUtils.getThrowableList(error)) {
      if (cause instanceof RuntimeException conflict
          && cause instanceof SparkThrowable it
          && ERROR_CLASS.equals(it.getCondition())) {
        return conflict;
      } else if (TableFormats.isConflict(cause)) {
        return of("the table", cause);
      }
    }
    return null;
  }

  /** Returns the conflict with the reason why the plug-in does not run the write again. */
  public static RuntimeException notRepeated(RuntimeException conflict, String reason) {
    String message = conflict.getMessage().substring(PREFIX.length());
    return create(
        message + " Libra has not repeated it, because " + reason + ".", conflict.getCause());
  }

  private static RuntimeException create(String message, Throwable cause) {
    RuntimeException error = Errors.unchecked(ERROR_CLASS, SQL_STATE, message);
    error.initCause(cause);
    return error;
  }
}
