package org.libra.spark.write.streams;

import java.io.IOException;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.BiConsumer;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.stream.Stream;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.streaming.WriteToStream;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.streaming.runtime.StreamExecution;
import org.apache.spark.sql.execution.streaming.sources.WriteToMicroBatchDataSourceV1;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.streaming.StreamingQueryException;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.SparkThreads;
import org.libra.spark.grants.Grants;
import org.libra.spark.protocol.OperationsReport.StreamProgress;
import org.libra.spark.registry.LockRegistries;
import org.libra.spark.registry.LockRegistryClient;
import org.libra.spark.request.Caller;
import org.libra.spark.request.Ticket;
import org.libra.spark.write.WriteScope;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.collection.immutable.Map$;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Accompanies one streaming query on a thread of its own: holds the lock of its checkpoint, opens
 * its {@link StreamLog}, and reports its progress. It ends the query if a change of privileges or
 * policies forbids it.
 *
 * <p>The lock is taken when Spark has analyzed the query, before the first file of the checkpoint
 * is written. It is released when the query's thread has ended, or its start has failed. A listener
 * could not do this: Spark has no event for a failed start, drops events under load, and lets
 * programs remove listeners.
 */
public final class StreamWatcher {
  private static final Logger LOG = LoggerFactory.getLogger(StreamWatcher.class);
  private static final long START_POLL_MS = 100;
  private static final long REPORT_INTERVAL_MS = 1_000;
  private static final Set<StreamWatcher> ALL = ConcurrentHashMap.newKeySet();

  private final SparkSession session;
  private final String checkpoint;
  private final BiConsumer<String, StreamProgress> reports;
  private final String operation = DriverContext.operationId();
  private final Thread starter = Thread.currentThread();
  private final CheckpointLock lock = new CheckpointLock();
  private final ProgressReader progress = new ProgressReader();
  private final Function<Grants, Optional<String>> newRefusal;
  private Grants checkedGrants = Grants.current();
  private volatile boolean isStartOver;
  private volatile StreamExecution query;

  /** Null unless the query writes plain files. */
  private StreamLog log;

  /** Gives a new query of the current caller its check. */
  public interface PrivilegeRecheck {
    /**
     * Returns a function that takes earlier grants, and says why the present ones newly forbid the
     * plan, if they do.
     */
    Function<Grants, Optional<String>> of(LogicalPlan plan, SparkSession session);
  }

  private StreamWatcher(
      SparkSession session,
      String checkpoint,
      BiConsumer<String, StreamProgress> reports,
      Function<Grants, Optional<String>> newRefusal) {
    this.newRefusal = newRefusal;
    this.session = session;
    this.checkpoint = checkpoint;
    this.reports = reports;
  }

  /**
   * Returns an observer of analyzed plans, which gives each new streaming query a watcher.
   *
   * @param user returns the user of the current thread
   * @param starts gets the plan of each query that may start
   * @param check is asked for each running query after a change of the grants or policies
   * @param reports gets the id of the query's operation, and its progress: each second, and at the
   *     end
   */
  public static BiConsumer<LogicalPlan, SparkSession> observer(
      Supplier<String> user,
      BiConsumer<LogicalPlan, SparkSession> starts,
      PrivilegeRecheck check,
      BiConsumer<String, StreamProgress> reports) {
    return (plan, session) -> {
      if (plan instanceof WriteToStream stream) {
        Caller caller = Caller.current();
        Ticket ticket = Ticket.current();
        Function<Grants, Optional<String>> ofPlan = check.of(plan, session);
        Function<Grants, Optional<String>> newRefusal =
            before ->
                Ticket.callWith(
                    ticket,
                    () -> caller.call(() -> session.withActive(() -> ofPlan.apply(before))));
        new StreamWatcher(session, stream.resolvedCheckpointLocation(), reports, newRefusal)
            .start(stream, user.get());
        starts.accept(plan, session);
        reportScope(stream);
      } else if (SparkThreads.isOfStream(Thread.currentThread())) {
        // A short query could end between two polls.
        ALL.forEach(StreamWatcher::findQuery);
        if (plan instanceof WriteToMicroBatchDataSourceV1 batch) {
          // If the log were that of another query by now, Spark could skip this micro-batch.
          StreamLog.of(batch.sink(), session)
              .ifPresent(log -> Errors.orThrow(() -> log.checkClaim(batch.queryId())));
        }
      }
    };
  }

  private static void reportScope(WriteToStream stream) {
    LockRegistryClient registry = LockRegistries.OF_PROCESS.current();
    if (registry != null && !DriverContext.clientOperationId().isEmpty()) {
      registry.reportStream(WriteScope.ofStream(stream));
    }
  }

  /** Refuses a name that is in use, as Spark does, but before the query has had an effect. */
  public static void refuseNameInUse(String name, SparkSession session) {
    if (Stream.of(session.streams().active()).anyMatch(query -> name.equals(query.name()))) {
      throw new IllegalArgumentException(
          "Cannot start query with name "
              + name
              + " as a query with that name is already active in this SparkSession");
    }
  }

  private void start(WriteToStream plan, String user) {
    if (plan.name() != null) {
      refuseNameInUse(plan.name(), session);
    }
    for (StreamWatcher earlier : ALL) {
      if (earlier.starter == starter) {
        earlier.isStartOver = true;
      }
      if (earlier.session == session && earlier.checkpoint.equals(checkpoint)) {
        earlier.stopForRestart();
      }
    }
    try {
      // Only a temporary checkpoint is deleted on stop. It needs no lock, because no other query
      // knows its path.
      if (!plan.deleteCheckpointOnStop()) {
        lock.take(checkpoint);
      }
      log = StreamLog.of(plan.sink(), session).orElse(null);
      if (log != null) {
        log.open(
            new Path(checkpoint),
            plan.catalogTable(),
            ManagedCheckpoints.Claim.of(plan, user),
            session);
      }
      ALL.add(this);
      Thread thread = new Thread(null, this::watch, "libra-stream", 0, false);
      thread.setDaemon(true);
      thread.start();
    } catch (Throwable error) {
      release();
      throw Errors.throwUnchecked(error);
    }
  }

  /** Does what Spark does when a notebook runs its cell again. */
  private void stopForRestart() {
    if (findQuery()
        && (Boolean)
            session.sessionState().conf().getConf(SQLConf.STREAMING_STOP_ACTIVE_RUN_ON_RESTART())) {
      Errors.orThrow(() -> query.stop());
    }
  }

  /** Returns whether the query is known to have started. */
  private synchronized boolean findQuery() {
    if (query == null) {
      query =
          session.sharedState().activeStreamingQueries().values().stream()
              .filter(
                  it ->
                      it.resolvedCheckpointRoot().equals(checkpoint)
                          && it.queryExecutionThread().isAlive())
              .findAny()
              .orElse(null);
    }
    return query != null;
  }

  private void watch() {
    boolean isInUse = true;
    while (isInUse) {
      try {
        isInUse = query == null ? awaitStart() : awaitProgress();
        if (query != null) {
          reports.accept(operation, progress.read(query));
        }
      } catch (Exception | LinkageError | OutOfMemoryError error) {
        // Go on, because nobody else would release the lock.
        LOG.warn("cannot watch the streaming query with the checkpoint {}", checkpoint, error);
      }
    }
    release();
  }

  /** Waits a moment. Returns false if the query does not run, and never will. */
  private boolean awaitStart() throws InterruptedException {
    Thread.sleep(START_POLL_MS);
    // Check the starting thread first. In the other order, a query that starts between the two
    // checks would be missed.
    boolean mayStart = !isStartOver && CallStack.mayBeStartingStream(starter);
    return findQuery() || mayStart;
  }

  /** Waits a moment. Returns false if the query has ended. */
  private boolean awaitProgress() throws Exception {
    Thread thread = query.queryExecutionThread();
    thread.join(REPORT_INTERVAL_MS);
    if (!thread.isAlive()) {
      return false;
    }
    try {
      lock.checkStillHeld();
    } catch (IOException lost) {
      // The lock is lost, because an operator took this process for dead.
      stop(lost);
      return true;
    }
    Grants grants = Grants.current();
    if (grants != checkedGrants) {
      Optional<String> refusal = newRefusal.apply(checkedGrants);
      checkedGrants = grants;
      if (refusal.isPresent()) {
        stop(new SecurityException("[" + Errors.PERMISSION_DENIED + "] " + refusal.get()));
      }
    }
    return true;
  }

  /** Without a cause, the stop would look like a success. */
  private void stop(Exception cause) throws Exception {
    query.streamDeathCause_$eq(failure(cause));
    query.stop();
  }

  private StreamingQueryException failure(Exception cause) {
    Map<String, String> parameters =
        Map.of(
            "id",
            query.id().toString(),
            "runId",
            query.runId().toString(),
            "message",
            String.valueOf(cause.getMessage()));
    return new StreamingQueryException(
        "",
        cause,
        "",
        "",
        "STREAM_FAILED",
        Map$.MODULE$.from(CollectionConverters.asScala(parameters)));
  }

  /** A query can plan a micro-batch and fail between two polls. It must then keep its claim. */
  private boolean hasPlannedBatch() throws IOException {
    Path first = new Path(checkpoint, "offsets/0");
    return first.getFileSystem(session.sessionState().newHadoopConf()).exists(first);
  }

  private void release() {
    ALL.remove(this);
    try {
      if (log != null && query == null && !hasPlannedBatch()) {
        log.closeUnused();
      }
    } catch (Exception error) {
      LOG.warn("cannot remove the log of a streaming query that has not started", error);
    }
    lock.release();
  }
}
