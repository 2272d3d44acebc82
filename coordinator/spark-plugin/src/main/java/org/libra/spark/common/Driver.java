package org.libra.spark.common;

import org.apache.spark.SparkContext;
import org.apache.spark.SparkContext$;
import org.sparkproject.connect.grpc.Status;
import scala.Option;

/**
 * What this server's SparkContext says: whether it lives, and which operation a thread works for.
 */
public final class Driver {
  /**
   * The local property with the operation's id. Threads inherit it from the one that starts them.
   */
  public static final String JOB_GROUP = "spark.jobGroup.id";

  /** Clients do not repeat a call that ends so. Libra knows the text. */
  public static final Status STOPPED =
      Status.FAILED_PRECONDITION.withDescription(
          "the SparkContext of this server has stopped: Spark must be restarted");

  /** When the operation of a thread began, by {@link System#nanoTime}. Threads inherit it too. */
  public static final String STARTED = "libra.operation.started";

  /** Spark's local property with the id of the streaming query that a thread works for. */
  private static final String STREAM = "sql.streaming.queryId";

  private static volatile SparkContext last;

  private Driver() {}

  /**
   * Whether the SparkContext has stopped. The process and its port can outlive it, for example when
   * memory ran out. No statement succeeds then, and Spark Connect answers with errors that say
   * nothing.
   */
  public static boolean hasStopped() {
    if (last == null || last.isStopped()) {
      // There may be a new one: this server can be a part of an application.
      last = SparkContext$.MODULE$.getActive().getOrElse(() -> last);
    }
    return last != null && last.isStopped();
  }

  /** The operation that this thread works for; empty if there is none. */
  public static String operation() {
    String group = property(JOB_GROUP);
    return group == null ? "" : group;
  }

  /**
   * Like {@link #operation}, but only for one request of a client. A streaming query and the
   * program of a batch keep their job group for many statements, so for them it is empty.
   */
  public static String request() {
    return property(STARTED) == null || property(STREAM) != null ? "" : operation();
  }

  /** When this thread's operation began, by {@link System#nanoTime}; now, if it works for none. */
  public static long operationStart() {
    String started = property(STARTED);
    return started == null ? System.nanoTime() : Long.parseLong(started);
  }

  /** A local property of this thread; null if it has none of that name. */
  public static String property(String key) {
    Option<SparkContext> active = SparkContext$.MODULE$.getActive();
    return active.isDefined() ? active.get().getLocalProperty(key) : null;
  }
}
