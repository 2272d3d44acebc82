package org.libra.spark.common.operations;

import java.time.Duration;
import java.util.Objects;
import java.util.Properties;
import java.util.function.Consumer;
import java.util.function.Predicate;
import java.util.function.UnaryOperator;
import org.apache.spark.SparkContext;
import org.apache.spark.errors.SparkCoreErrors;
import org.apache.spark.scheduler.DAGScheduler;
import org.apache.spark.scheduler.DAGSchedulerEvent;
import org.apache.spark.scheduler.DAGSchedulerEventProcessLoop;
import org.apache.spark.scheduler.JobListener;
import org.apache.spark.scheduler.JobSubmitted;
import org.apache.spark.scheduler.MapStageSubmitted;
import org.apache.spark.sql.execution.SQLExecutionRDD;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.tasks.JobFunctions;

/**
 * Refuses the jobs of a request that is no statement (I33). The coordinator then sends the request
 * again, as a statement. Also holds back the jobs of a statement without a {@link LongWorkPermit}.
 *
 * <p>The small jobs that read a small log of Delta Lake, or a schema for a probe, need no
 * statement.
 *
 * <p>Each job enters Spark's scheduler as an event in one queue. This class stands before that
 * queue, so a refused job has no stage and no task, and no listener hears of it. Spark's own list
 * of cancelled job groups would not do: it forgets groups, and ignores the shuffles of adaptive
 * execution.
 */
public final class JobGate extends DAGSchedulerEventProcessLoop {
  /** The error class of a refused job. */
  public static final String NEEDS_STATEMENT = "LIBRA_NEEDS_STATEMENT";

  /** The SQLSTATE of {@link #NEEDS_STATEMENT}. */
  public static final String SQL_STATE = "55000";

  /**
   * How long jobs are still refused after a request's end. Other threads of a failed query can
   * submit them late.
   */
  private static final Duration LATE_JOBS = Duration.ofMinutes(1);

  private enum Ban {
    NO_STATEMENT,
    /** Like {@link #NO_STATEMENT}, after the first refusal. */
    HAS_REFUSED,
    CANCELLED
  }

  private static final Attachment<Ban> BAN = Attachment.whileRunning();

  private final DAGSchedulerEventProcessLoop queue;

  private volatile Consumer<DAGSchedulerEvent> observer = event -> {};
  private volatile Predicate<JobSubmitted> substitute = job -> false;

  private JobGate(DAGScheduler scheduler) {
    super(scheduler);
    queue = scheduler.eventProcessLoop();
  }

  /** Puts the gate before the scheduler, unless it is there. */
  public static void install(SparkContext context) {
    DAGScheduler scheduler = context.dagScheduler();
    if (!(scheduler.eventProcessLoop() instanceof JobGate)) {
      scheduler.setEventProcessLoop(new JobGate(scheduler));
    }
  }

  /** Shows each event that passes the installed gate to an observer, on the posting thread. */
  public static void observe(SparkContext context, Consumer<DAGSchedulerEvent> observer) {
    ((JobGate) context.dagScheduler().eventProcessLoop()).observer = observer;
  }

  /**
   * Offers each job that is not small to a substitute, on the posting thread. The substitute
   * returns whether it has ended the job. Its own jobs must pass the gate.
   */
  public static void offerJobs(SparkContext context, Predicate<JobSubmitted> substitute) {
    ((JobGate) context.dagScheduler().eventProcessLoop()).substitute = substitute;
  }

  /** Refuses the jobs that name this operation in their {@code UNNAMED_OPERATION_PROPERTY}. */
  public static void forbidJobs(Operation request) {
    request.attach(BAN, Ban.NO_STATEMENT);
  }

  /** Like {@link #forbidJobs}, but the jobs fail as cancelled. */
  public static void cancelFutureJobs(Operation request) {
    request.attach(BAN, Ban.CANCELLED);
    outlastLateJobs(request);
  }

  /** Returns whether a request was refused, also if Spark or a library has swallowed the error. */
  public static boolean hasRefused(Operation request) {
    return request.get(BAN) == Ban.HAS_REFUSED;
  }

  /** Returns this thread's request if it is no statement, and otherwise {@link Operation#NONE}. */
  public static Operation requestWithoutStatement() {
    Operation request = requestOf(DriverContext::localProperty);
    Ban ban = request.get(BAN);
    return ban == null || ban == Ban.CANCELLED ? Operation.NONE : request;
  }

  /** Throws if this thread may start no job. Call this before work that must not fail midway. */
  public static void requireStatement() {
    Operation request = requestWithoutStatement();
    if (request != Operation.NONE) {
      throw refuse(request);
    }
  }

  /** Returns whether this thread works for the probe of a waiting statement. */
  public static boolean isProbe() {
    return DriverContext.localProperty(DriverContext.PROBE_PROPERTY) != null
        && requestWithoutStatement() != Operation.NONE;
  }

  /** Throws if this thread works for a probe, whose statement then does not count as small. */
  public static void refuseProbe() {
    if (isProbe()) {
      requireStatement();
    }
  }

  private static Operation requestOf(UnaryOperator<String> properties) {
    String id = properties.apply(DriverContext.UNNAMED_OPERATION_PROPERTY);
    return id == null ? Operation.NONE : Operations.find(Operation.Key.unnamed(id));
  }

  /** The error is no SparkException, after which Delta Lake would try older checkpoints. */
  private static RuntimeException refuse(Operation request) {
    if (!hasRefused(request)) {
      request.attach(BAN, Ban.HAS_REFUSED);
      outlastLateJobs(request);
    }
    return Errors.unchecked(
        NEEDS_STATEMENT,
        SQL_STATE,
        "A request that is no statement needed a Spark job, and Libra has refused the job."
            + " Send the request again.");
  }

  private static void outlastLateJobs(Operation request) {
    long end = System.nanoTime() + LATE_JOBS.toNanos();
    request.runWhile(() -> System.nanoTime() - end < 0);
  }

  @Override
  public void post(DAGSchedulerEvent event) {
    if (event instanceof JobSubmitted encoding && RowsOnDriver.computeIfEncoding(encoding)) {
      return;
    }
    if (event instanceof JobSubmitted job && job.properties() != null && onlyCopiesLocalRows(job)) {
      job.properties().setProperty(DriverContext.SMALL_JOB_PROPERTY, "true");
    }
    if (event instanceof JobSubmitted job && !isSmall(job.properties()) && substitute.test(job)) {
      return;
    }
    boolean isRefused =
        (event instanceof JobSubmitted job
                && !admits(job.jobId(), job.properties(), job.listener()))
            || (event instanceof MapStageSubmitted shuffle
                && !admits(shuffle.jobId(), shuffle.properties(), shuffle.listener()));
    if (!isRefused) {
      observer.accept(event);
      queue.post(event);
    }
  }

  /**
   * Returns whether a job only collects rows that the driver already has. Spark's catalog API, such
   * as {@code listTables()}, gets the result of its SHOW command in this way. A write to Kafka has
   * the same RDD, but can take any time.
   */
  private static boolean onlyCopiesLocalRows(JobSubmitted job) {
    return job.finalRDD() instanceof SQLExecutionRDD rows
        && rows.sqlRDD().scope().exists(scope -> scope.name().equals("LocalTableScan"))
        && JobFunctions.onlyCollects(job);
  }

  /** Fails a job that may not start. A job that is not small first waits for its permit. */
  private static boolean admits(int jobId, Properties job, JobListener listener) {
    if (failIfBanned(jobId, job, listener)) {
      return false;
    }
    if (job == null || isSmall(job)) {
      return true;
    }
    try {
      Operation statement = Operations.find(Operation.Key.ofJob(job));
      LongWorkPermit.awaitAtMost(statement, LongWorkPermit.MAX_WAIT_OF_JOBS);
      return true;
    } catch (InterruptedException cancelled) {
      Thread.currentThread().interrupt();
      listener.jobFailed(cancelled);
      return false;
    }
  }

  private static boolean failIfBanned(int jobId, Properties job, JobListener listener) {
    Operation request = job == null ? Operation.NONE : requestOf(job::getProperty);
    Ban ban = request.get(BAN);
    if (ban == Ban.NO_STATEMENT && readsMetadata(job)) {
      return false;
    }
    if (ban == Ban.CANCELLED) {
      String group = Objects.toString(job.getProperty(DriverContext.JOB_GROUP_PROPERTY), "");
      listener.jobFailed(SparkCoreErrors.sparkJobCancelledAsPartOfJobGroupError(jobId, group));
    } else if (ban != null) {
      listener.jobFailed(refuse(request));
    }
    return ban != null;
  }

  private static boolean readsMetadata(Properties job) {
    return job.getProperty(DriverContext.METADATA_JOB_PROPERTY) != null && isSmall(job);
  }

  private static boolean isSmall(Properties job) {
    return job != null && job.getProperty(DriverContext.SMALL_JOB_PROPERTY) != null;
  }

  @Override
  public void stop() {
    queue.stop();
  }

  @Override
  public boolean isActive() {
    return queue.isActive();
  }
}
