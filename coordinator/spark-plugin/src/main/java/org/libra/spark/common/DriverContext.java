package org.libra.spark.common;

import org.apache.spark.SparkContext;
import org.apache.spark.SparkContext$;
import org.sparkproject.connect.grpc.Status;
import scala.Option;

/**
 * Reads the state of this server's SparkContext: whether it has stopped, and which operation the
 * current thread works for.
 */
public final class DriverContext {
  /**
   * The local property with Spark's job group. The plug-in sets it to the id of the Spark Connect
   * operation. Child threads inherit it.
   */
  public static final String JOB_GROUP_PROPERTY = "spark.jobGroup.id";

  /**
   * The gRPC status with which every call fails after the SparkContext has stopped. Clients do not
   * retry such a call. Coordinators recognize the status by its text.
   */
  public static final Status CONTEXT_STOPPED_STATUS =
      Status.FAILED_PRECONDITION.withDescription(
          "the SparkContext of this server has stopped: Spark must be restarted");

  /**
   * The local property that holds the start time of a thread's operation, as a value of {@link
   * System#nanoTime}.
   */
  public static final String OPERATION_START_PROPERTY = "libra.operation.started";

  /** The local property with the id of the Spark Connect session that a thread works for. */
  public static final String SESSION_ID_PROPERTY = "libra.session";

  /** Spark's local property with the id of the streaming query that a thread works for. */
  public static final String STREAM_ID_PROPERTY = "sql.streaming.queryId";

  private static volatile SparkContext last;

  private DriverContext() {}

  /**
   * Returns whether the SparkContext has stopped. The server can keep accepting calls after that,
   * for example after an OutOfMemoryError, but each statement fails with an unhelpful error.
   */
  public static boolean hasStopped() {
    if (last == null || last.isStopped()) {
      // Look for a new SparkContext. An application that embeds this server may have created one.
      last = SparkContext$.MODULE$.getActive().getOrElse(() -> last);
    }
    return last != null && last.isStopped();
  }

  /** Returns the id of this thread's Spark Connect operation, or "" if there is none. */
  public static String operationId() {
    String group = localProperty(JOB_GROUP_PROPERTY);
    return group == null ? "" : group;
  }

  /**
   * Returns the id of the Spark Connect operation if this thread runs a client's request. Returns
   * "" in a streaming query or a batch program, where one id would span many statements.
   */
  public static String clientOperationId() {
    return localProperty(OPERATION_START_PROPERTY) == null
            || localProperty(STREAM_ID_PROPERTY) != null
        ? ""
        : operationId();
  }

  /**
   * Returns when this thread's operation began, as a value of {@link System#nanoTime}. Without an
   * operation, and in a streaming query, it returns the current time.
   */
  public static long operationStartNanos() {
    String started = localProperty(OPERATION_START_PROPERTY);
    return started == null || localProperty(STREAM_ID_PROPERTY) != null
        ? System.nanoTime()
        : Long.parseLong(started);
  }

  /** Returns a Spark local property of this thread, or null if it is not set. */
  public static String localProperty(String key) {
    Option<SparkContext> active = SparkContext$.MODULE$.getActive();
    return active.isDefined() ? active.get().getLocalProperty(key) : null;
  }
}
