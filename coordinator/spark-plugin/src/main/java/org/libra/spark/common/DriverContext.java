package org.libra.spark.common;

import java.util.List;
import java.util.Objects;
import java.util.Properties;
import java.util.UUID;
import java.util.function.UnaryOperator;
import org.apache.spark.SparkContext;
import org.apache.spark.SparkContext$;
import org.apache.spark.sql.connect.service.ExecuteHolder;
import org.apache.spark.sql.connect.service.ExecuteKey;
import org.apache.spark.sql.connect.service.SessionHolder;
import org.apache.spark.sql.connect.service.SessionKey;
import org.apache.spark.sql.connect.service.SparkConnectService$;
import org.apache.spark.sql.execution.QueryExecution;
import org.apache.spark.sql.execution.SQLExecution;
import org.apache.spark.sql.execution.command.ExplainCommand;
import org.apache.spark.util.ShutdownHookManager;
import org.sparkproject.connect.google_protos.rpc.ErrorInfo;
import org.sparkproject.connect.grpc.Status;
import scala.Option;

/**
 * Reads the state of this server's SparkContext: whether it has stopped, and which operation the
 * current thread works for.
 */
public final class DriverContext {
  /**
   * The local property with Spark's job group. The plug-in sets it to the id of the Spark Connect
   * operation. Streaming queries and some libraries replace it with a group of their own.
   */
  public static final String JOB_GROUP_PROPERTY = "spark.jobGroup.id";

  /** The local property with the id of the operation whose usage and tables a thread adds to. */
  public static final String OPERATION_ID_PROPERTY = "libra.operation";

  /** Spark's local property with the scheduler pool. */
  public static final String POOL_PROPERTY = "spark.scheduler.pool";

  /**
   * The local property that holds the start time of a thread's operation, as a value of {@link
   * System#nanoTime}.
   */
  public static final String OPERATION_START_PROPERTY = "libra.operation.started";

  /** Like {@link #OPERATION_START_PROPERTY}, for the present run of a write that runs again. */
  public static final String RERUN_START_PROPERTY = "libra.rerun.started";

  /** The local property with the id of the Spark Connect session that a thread works for. */
  public static final String SESSION_ID_PROPERTY = "libra.session";

  /** Spark's local property with the id of the streaming query that a thread works for. */
  public static final String STREAM_ID_PROPERTY = "sql.streaming.queryId";

  /** The local property with the user id under which Spark Connect keeps the session. */
  public static final String SESSION_USER_PROPERTY = "libra.session.user";

  /** The local property that is set if an operation must change nothing without a commit grant. */
  public static final String GUARDED_PROPERTY = "libra.guarded";

  /** The local property with a statement's id. Executors put it into their logging context. */
  public static final String STATEMENT_PROPERTY = "mdc.libra.statement";

  /** The local property that identifies a single request. The plug-in generates its value. */
  public static final String UNNAMED_OPERATION_PROPERTY = "libra.operation.unnamed";

  /** The local property that is set while a client only asks for the analysis of a plan. */
  public static final String ANALYSIS_PROPERTY = "libra.isAnalysis";

  /**
   * The local property of the jobs that belong to the small path. Such a job ends within its
   * budget, so it may use a core that is reserved for another pool (I18).
   */
  public static final String SMALL_JOB_PROPERTY = "libra.isSmallJob";

  /** The local property that is set while a waiting statement is probed, and does not run. */
  public static final String PROBE_PROPERTY = "libra.isProbe";

  /**
   * The local property of the small jobs that read a small log of Delta Lake or a schema. These are
   * the only jobs that a request without a statement may start (I33).
   */
  public static final String METADATA_JOB_PROPERTY = "libra.readsMetadata";

  /** The local property that identifies the running command that holds table locks. */
  public static final String LOCKED_COMMAND_PROPERTY = "libra.lockedCommand";

  /** The local properties that tie a thread and its jobs to one operation. */
  public static final List<String> OPERATION_PROPERTIES =
      List.of(
          POOL_PROPERTY,
          JOB_GROUP_PROPERTY,
          OPERATION_ID_PROPERTY,
          UNNAMED_OPERATION_PROPERTY,
          OPERATION_START_PROPERTY,
          RERUN_START_PROPERTY,
          GUARDED_PROPERTY,
          STATEMENT_PROPERTY,
          ANALYSIS_PROPERTY,
          PROBE_PROPERTY,
          SESSION_ID_PROPERTY,
          SESSION_USER_PROPERTY);

  private static volatile SparkContext last;

  private static volatile boolean isExclusive;

  private DriverContext() {}

  /** Returns whether Libra has launched this server for one user or session. */
  public static boolean isExclusive() {
    return isExclusive;
  }

  /** Call this before the server takes requests. */
  public static void setExclusive(boolean value) {
    isExclusive = value;
  }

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

  /**
   * Returns the gRPC status with which every call fails after the SparkContext has stopped.
   * Coordinators recognize it by its text. If the process is exiting, they treat it like a closed
   * port, and wait for the next server.
   */
  public static Status statusAfterStop() {
    return ShutdownHookManager.inShutdown()
        ? Status.UNAVAILABLE.withDescription("this Spark server is exiting")
        : Status.FAILED_PRECONDITION.withDescription(
            "the SparkContext of this server has stopped: Spark must be restarted");
  }

  /** Returns the exception behind an error of Spark Connect; null if Spark has not kept it. */
  public static Throwable connectError(String user, String session, ErrorInfo info) {
    SessionHolder holder = connectSession(user, session);
    String id = info.getMetadataOrDefault("errorId", "");
    return holder == null ? null : holder.errorIdToError().getIfPresent(id);
  }

  /** Returns an open session of Spark Connect, or null. */
  public static SessionHolder connectSession(String user, String id) {
    return SparkConnectService$.MODULE$
        .sessionManager()
        .getIsolatedSessionIfPresent(new SessionKey(user, id))
        .getOrElse(() -> null);
  }

  /** Returns an operation that Spark Connect has started and not released, or null. */
  public static ExecuteHolder connectExecution(String user, String session, String id) {
    return SparkConnectService$.MODULE$
        .executionManager()
        .getExecuteHolder(new ExecuteKey(user, session, idInSpark(id)))
        .getOrElse(() -> null);
  }

  /** Returns an operation's id as Spark Connect stores it. Returns what is no UUID unchanged. */
  public static String idInSpark(String id) {
    try {
      return UUID.fromString(id).toString();
    } catch (IllegalArgumentException refusedBySpark) {
      return id;
    }
  }

  /** Returns the id of this thread's Spark Connect operation, or "" if there is none. */
  public static String operationId() {
    return operationId(DriverContext::localProperty);
  }

  /** Returns {@code SESSION/OPERATION/USER} of this thread's operation, or "" if there is none. */
  public static String attempt() {
    String session = localProperty(SESSION_ID_PROPERTY);
    return session == null
        ? ""
        : session + "/" + operationId() + "/" + localProperty(SESSION_USER_PROPERTY);
  }

  /** Returns the id of the operation that a job with these properties belongs to, or "". */
  public static String operationIdOfJob(Properties properties) {
    return properties == null ? "" : operationId(properties::getProperty);
  }

  /** Returns the operation id in these local properties, or "". */
  public static String operationId(UnaryOperator<String> properties) {
    String id = properties.apply(OPERATION_ID_PROPERTY);
    // A batch program has no operations. Its job groups take their place.
    return id != null ? id : Objects.requireNonNullElse(properties.apply(JOB_GROUP_PROPERTY), "");
  }

  /**
   * Returns the id of the Spark Connect operation if this thread runs a client's request. Returns
   * "" in a streaming query or a batch program, where one id would span many statements.
   */
  public static String clientOperationId() {
    String id = localProperty(OPERATION_ID_PROPERTY);
    return id != null && id.equals(localProperty(JOB_GROUP_PROPERTY)) ? id : "";
  }

  /**
   * Returns when this thread's operation began, or its present run after a conflict, as a value of
   * {@link System#nanoTime}. Without an operation, and in a streaming query, it returns the current
   * time.
   */
  public static long operationStartNanos() {
    String started = localProperty(RERUN_START_PROPERTY);
    started = started == null ? localProperty(OPERATION_START_PROPERTY) : started;
    return started == null || localProperty(STREAM_ID_PROPERTY) != null
        ? System.nanoTime()
        : Long.parseLong(started);
  }

  /** Sets a Spark local property of this thread. Null removes it. */
  public static void setLocalProperty(String key, String value) {
    Option<SparkContext> active = SparkContext$.MODULE$.getActive();
    if (active.isDefined()) {
      active.get().setLocalProperty(key, value);
    }
  }

  /** Returns a Spark local property of this thread, or null if it is not set. */
  public static String localProperty(String key) {
    Option<SparkContext> active = SparkContext$.MODULE$.getActive();
    return active.isDefined() ? active.get().getLocalProperty(key) : null;
  }

  /** Returns the plan of the innermost SQL execution that this thread is in, or null. */
  public static QueryExecution execution() {
    String id = localProperty(SQLExecution.EXECUTION_ID_KEY());
    return id == null ? null : SQLExecution.getQueryExecution(Long.parseLong(id));
  }

  /**
   * Returns whether this thread is analyzing or planning a statement for EXPLAIN. Spark does that
   * without the EXPLAIN node. Whatever really runs meanwhile has an execution of its own.
   */
  public static boolean isInExplain() {
    QueryExecution execution = execution();
    return execution != null && execution.logical() instanceof ExplainCommand;
  }
}
