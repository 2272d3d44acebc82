package org.libra.spark.common;

import org.apache.spark.sql.classic.SparkSession;

/** User code, such as a UDF, can have side effects. So Libra reruns it only if the user agrees. */
public final class UserCode {
  /** The session setting with which the user agrees. */
  public static final String REPEAT_KEY = "spark.libra.repeatQueriesWithCode";

  private UserCode() {}

  /** Returns whether the session's user code may run more than once. */
  public static boolean mayRepeat(SparkSession session) {
    return Boolean.parseBoolean(session.conf().get(REPEAT_KEY, "false"));
  }
}
