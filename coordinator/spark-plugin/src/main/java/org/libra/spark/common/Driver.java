package org.libra.spark.common;

import org.apache.spark.SparkContext;
import org.apache.spark.SparkContext$;
import org.sparkproject.connect.grpc.Status;
import scala.Option;

/**
 * Reads the state of this server's SparkContext: whether it has stopped, and which operation the
 * current thread works for.
 */
public final class Driver {
  /**
   * The local property that holds the id of a thread's operation. A new thread inherits it from its
   * parent.
   */
  public static final String JOB_GROUP_PROPERTY = "spark.jobGroup.id";

  /**
   * The status of all calls after the SparkContext has stopped. Clients do not retry it, and
   * coordinators recognize its text.
   */
  public static final Status CONTEXT_STOPPED =
      Status.FAILED_PRECONDITION.withDescription(
          "the SparkContext of this server has stopped: Spark must be restarted");

  /**
   * The local property that holds the start time of a thread's operation, as a value of {@link
   * System#nanoTime}.
   */
  public static final String OPERATION_START_PROPERTY = "libra.operation.started";

  /** Spark's local property with the id of the streaming query that a thread works for. */
  private static final String STREAM = "sql.streaming.queryId";

  private static volatile SparkContext last;

  private Driver() {}

  /**
   * Returns whether the SparkContext has stopped. The process and its port can outlive it, for
   * example when memory ran out. No statement succeeds then, and Spark Connect answers with errors
   * that say nothing.
   */
  public static boolean hasStopped() {
    if (last == null || last.isStopped()) {
      // An application that embeds this server may have created a new SparkContext.
      last = SparkContext$.MODULE$.getActive().getOrElse(() -> last);
    }
    return last != null && last.isStopped();
  }

  /** Returns the operation that this thread works for; empty if there is none. */
  public static String operationId() {
    String group = localProperty(JOB_GROUP_PROPERTY);
    return group == null ? "" : group;
  }

  /**
   * Returns the operation's id if this thread works for a single request of a client. Returns an
   * empty text in a streaming query and in a batch, because they use one job group for many
   * statements.
   */
  public static String requestId() {
    return localProperty(OPERATION_START_PROPERTY) == null || localProperty(STREAM) != null
        ? ""
        : operationId();
  }

  /**
   * Returns when this thread's operation began, as a value of {@link System#nanoTime}. Without an
   * operation, it returns the current time.
   */
  public static long operationStart() {
    String started = localProperty(OPERATION_START_PROPERTY);
    return started == null ? System.nanoTime() : Long.parseLong(started);
  }

  /** Returns a local property of this thread; null if it has none of that name. */
  public static String localProperty(String key) {
    Option<SparkContext> active = SparkContext$.MODULE$.getActive();
    return active.isDefined() ? active.get().getLocalProperty(key) : null;
  }
}
