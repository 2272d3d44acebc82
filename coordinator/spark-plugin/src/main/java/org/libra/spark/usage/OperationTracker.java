package org.libra.spark.usage;

import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.UUID;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.function.Supplier;
import org.apache.spark.SparkContext;
import org.apache.spark.scheduler.AccumulableInfo;
import org.apache.spark.scheduler.Schedulable;
import org.apache.spark.scheduler.SparkListener;
import org.apache.spark.scheduler.SparkListenerEvent;
import org.apache.spark.scheduler.SparkListenerExecutorMetricsUpdate;
import org.apache.spark.scheduler.SparkListenerStageSubmitted;
import org.apache.spark.scheduler.SparkListenerTaskEnd;
import org.apache.spark.scheduler.SparkListenerTaskStart;
import org.apache.spark.scheduler.TaskSetManager;
import org.apache.spark.sql.execution.SQLExecution;
import org.apache.spark.sql.execution.ui.SparkListenerDriverAccumUpdates;
import org.apache.spark.sql.execution.ui.SparkListenerSQLExecutionEnd;
import org.libra.spark.common.BoundedMaps;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.operations.Attachment;
import org.libra.spark.common.operations.JobGate;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.common.operations.StatementPath;
import org.libra.spark.compat.PrivateMembers;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.RequiredPrivilege;
import org.libra.spark.protocol.GrantMessages;
import org.libra.spark.protocol.OperationsReport;
import org.libra.spark.protocol.OperationsReport.StreamProgress;
import org.libra.spark.protocol.ProfileReport;
import scala.Tuple4;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Tracks what the operations of this server consume, and what they wait for. Coordinators poll
 * these numbers.
 *
 * <p>All operation records are guarded by the lock on this class.
 */
public final class OperationTracker extends SparkListener {
  private static final int MAX_OPERATIONS = 100_000;

  /** The maximum number of missing privileges that are recorded for one operation. */
  private static final int MAX_MISSING = 100;

  private static final long MAX_WAIT_FOR_EVENTS_MS = 50;
  private static final Duration KEPT_FOR = Duration.ofMinutes(10);

  /** Name of the queue in which Spark's events wait for the plug-in's listeners. */
  public static final String QUEUE = "libra";

  /** A statement's usage record. All sessions in which the statement has run share it. */
  private static final Attachment<Usage> USAGE = Attachment.keptFor(MAX_OPERATIONS);

  /**
   * The privileges found missing since the last {@link #takeMissingPrivileges}. They are stored
   * separately, so that Libra gets them even if an operation ends between two polls.
   */
  private static final Map<RequiredPrivilege, Boolean> MISSING = BoundedMaps.withMaxSize(1_000);

  /**
   * All operations by the number of their last change, so that a poll need not scan all of them.
   */
  private static final NavigableMap<Long, Usage> BY_CHANGE = new TreeMap<>();

  /**
   * The sequence number of the latest change. It starts from the current time, so that it keeps
   * rising after a restart.
   */
  private static long changes = System.currentTimeMillis() * 1000;

  /** The operations that are waiting for cores and have no running task. */
  private static Map<String, OperationsReport.CoreWait> coreWaits = Map.of();

  /** The operations that wait for the work of others, and have no task of their own. */
  private static Map<String, Set<String>> sharedWork = Map.of();

  /** Maps the id of each stage to the id of its operation. */
  private final Map<Integer, String> stages = BoundedMaps.withMaxSize(MAX_OPERATIONS);

  /** Maps the id of each running SQL execution that has a stage to the id of its operation. */
  private final Map<String, String> executions = BoundedMaps.withMaxSize(MAX_OPERATIONS);

  private final double coresPerTask;

  private OperationTracker(SparkContext context) {
    coresPerTask = context.conf().getDouble("spark.task.cpus", 1);
  }

  /** Starts to track operations. Call this once for each SparkContext. */
  public static void startListening(SparkContext context) {
    context.listenerBus().addToQueue(new OperationTracker(context), QUEUE);
  }

  @Override
  public void onStageSubmitted(SparkListenerStageSubmitted event) {
    String operation = DriverContext.operationIdOfJob(event.properties());
    if (!operation.isEmpty()) {
      stages.put(event.stageInfo().stageId(), operation);
      executions.put(
          event.properties().getProperty(SQLExecution.EXECUTION_ID_KEY(), ""), operation);
    }
  }

  @Override
  public void onOtherEvent(SparkListenerEvent event) {
    String operation = null;
    if (event instanceof Marker marker) {
      marker.arrival.countDown();
    } else if (event instanceof SparkListenerDriverAccumUpdates metrics) {
      operation = executions.get(String.valueOf(metrics.executionId()));
    } else if (event instanceof SparkListenerSQLExecutionEnd end) {
      operation = executions.remove(String.valueOf(end.executionId()));
    }
    ProfileReport.Write write = operation == null ? null : WrittenFiles.of(event).orElse(null);
    if (write != null) {
      change(operation, it -> it.writeEnded(write));
    }
  }

  @Override
  public void onTaskStart(SparkListenerTaskStart event) {
    String operation = stages.get(event.stageId());
    if (operation != null) {
      Task task = new Task(System.nanoTime(), new TaskUsage());
      change(operation, it -> it.running.put(event.taskInfo().taskId(), task));
    }
  }

  @Override
  public void onTaskEnd(SparkListenerTaskEnd event) {
    String operation = stages.get(event.stageId());
    if (operation != null) {
      TaskUsage usage = TaskUsage.of(event, coresPerTask);
      change(operation, it -> it.taskEnded(event.taskInfo().taskId(), usage));
    }
  }

  /** Records interim metrics from tasks that are still running. */
  @Override
  public void onExecutorMetricsUpdate(SparkListenerExecutorMetricsUpdate event) {
    for (Tuple4<Object, Object, Object, scala.collection.immutable.Seq<AccumulableInfo>> task :
        CollectionConverters.asJava(event.accumUpdates())) {
      String operation = stages.get((Integer) task._2());
      if (operation != null) {
        TaskUsage usage = TaskUsage.of(CollectionConverters.asJava(task._4()));
        change(operation, it -> it.taskRuns((Long) task._1(), usage));
      }
    }
  }

  /**
   * Applies an update to an operation's record, and creates the record if necessary. Does nothing
   * for an empty operation id.
   */
  private static synchronized void change(String id, Consumer<Usage> change) {
    if (id.isEmpty()) {
      return;
    }
    Operation owner = Operations.sharing(id, USAGE);
    Usage operation = owner.getOrAttach(USAGE, () -> new Usage(owner));
    change.accept(operation);
    operation.becomeNewest();
    removeOldRecords(operation.changedAt);
  }

  /** Removes the records that all coordinators have had time to fetch. */
  private static void removeOldRecords(long now) {
    while (BY_CHANGE.size() > MAX_OPERATIONS
        || now - BY_CHANGE.firstEntry().getValue().changedAt > KEPT_FOR.toNanos()) {
      Usage oldest = BY_CHANGE.pollFirstEntry().getValue();
      // A quiet operation that still runs goes on counting, and its next change is reported.
      if (!oldest.owner.isRunning()) {
        oldest.owner.update(USAGE, present -> present == oldest ? null : present);
      }
    }
  }

  private static Optional<Usage> usageOf(String id) {
    return Optional.ofNullable(Operations.shared(id, USAGE));
  }

  /**
   * Records that the operation of this thread waits for the lock of a table.
   *
   * @param blockingOperations gives the ids of the operations that currently block it
   * @return an object that the caller must close when the wait has ended
   */
  public static LockWaitScope beginLockWait(
      String table, Supplier<Collection<String>> blockingOperations) {
    LockWaitScope wait = new LockWaitScope(DriverContext.operationId(), table, blockingOperations);
    change(wait.id, it -> it.setWait(wait));
    return wait;
  }

  /**
   * Replaces the set of operations that are waiting for cores, and adds {@code time} to each one's
   * total wait time.
   */
  public static synchronized void recordCoreWaits(
      Map<String, OperationsReport.CoreWait> waits, Duration time) {
    // Mark the previously waiting operations as changed, so that the next report shows which of
    // them have stopped waiting.
    coreWaits.keySet().forEach(id -> change(id, it -> {}));
    coreWaits = waits;
    waits.keySet().forEach(id -> change(id, it -> it.coreWaitMs += time.toMillis()));
  }

  /**
   * Records that operations have waited for the work of others during {@code time}.
   *
   * @param workers the ids of the operations that do the work, by the id of each waiting operation
   */
  public static synchronized void recordSharedWorkWaits(
      Map<String, Set<String>> workers, Duration time) {
    sharedWork.keySet().forEach(id -> change(id, it -> {}));
    sharedWork = workers;
    workers.keySet().forEach(id -> change(id, it -> it.sharedWorkWaitMs += time.toMillis()));
  }

  static synchronized long sharedWorkWaitMs(String id) {
    return usageOf(id).map(it -> it.sharedWorkWaitMs).orElse(0L);
  }

  public static synchronized boolean hasPolicies(String id) {
    return usageOf(id).map(it -> !it.policies.isEmpty()).orElse(false);
  }

  /** Returns null if the operation has not written. */
  static synchronized ProfileReport.Write largestWrite(String id) {
    return usageOf(id).map(it -> it.largestWrite).orElse(null);
  }

  static synchronized long lockWaitMs(String id) {
    return TimeUnit.NANOSECONDS.toMillis(usageOf(id).map(Usage::lockWaitNanos).orElse(0L));
  }

  static synchronized long coreWaitMs(String id) {
    return usageOf(id).map(it -> it.coreWaitMs).orElse(0L);
  }

  /** Records the tables that the current thread's operation reads and writes. */
  public static void recordTables(UsedTables tables) {
    change(DriverContext.operationId(), it -> it.tables.addAll(tables, Integer.MAX_VALUE));
  }

  /** Makes the next report include this thread's operation, whose path has changed. */
  public static void recordChangeOfPath() {
    change(DriverContext.operationId(), it -> {});
  }

  /** Records that policies apply to the current thread's operation. Call this before its jobs. */
  public static void recordPolicies(List<String> policies) {
    change(DriverContext.operationId(), it -> it.policies.addAll(policies));
  }

  /**
   * Records the progress of an operation's streaming query. Each call keeps the operation's record.
   */
  public static void recordStream(String id, StreamProgress progress) {
    change(id, it -> it.streams.update(progress));
  }

  /**
   * Records the privileges that a request lacks. Privileges that cannot be granted are left out.
   */
  public static synchronized void recordMissingPrivileges(List<RequiredPrivilege> needs) {
    List<RequiredPrivilege> grantable =
        needs.stream().filter(RequiredPrivilege::isGrantable).toList();
    if (grantable.isEmpty() || Grants.current().mode == Grants.Mode.OFF || JobGate.isProbe()) {
      return;
    }
    grantable.forEach(need -> MISSING.put(need, true));
    // Some requests, such as AnalyzePlan, have no operation id. Report their missing privileges
    // under a random id.
    String operation =
        DriverContext.operationId().isEmpty()
            ? UUID.randomUUID().toString()
            : DriverContext.operationId();
    recordMissingPrivileges(operation, grantable);
  }

  /** Adds missing privileges to the report about an operation. */
  static void recordMissingPrivileges(String operation, List<RequiredPrivilege> needs) {
    change(operation, it -> it.recordMissingPrivileges(needs));
  }

  /** Returns and clears the missing privileges recorded since the last call. */
  public static synchronized List<GrantMessages.Grant> takeMissingPrivileges() {
    List<GrantMessages.Grant> privileges =
        MISSING.keySet().stream().map(RequiredPrivilege::toMessage).toList();
    MISSING.clear();
    return privileges;
  }

  /**
   * Reports the operations that have changed since an earlier report.
   *
   * @param since the {@code nextCursor} of that report; 0 for all operations
   */
  public static OperationsReport reportChangesSince(long since, SparkContext context) {
    return reportChangesSince(since, runningTasks(context));
  }

  /**
   * Reports the operations that have changed since an earlier report.
   *
   * @param tasks the number of running tasks by operation id
   */
  static synchronized OperationsReport reportChangesSince(long since, Map<String, Integer> tasks) {
    tasks.keySet().forEach(id -> change(id, it -> {}));
    // A cursor above this server's counter must come from another server process. In that case,
    // report all operations.
    long first = since > changes ? 0 : since;
    List<Usage> changed = List.copyOf(BY_CHANGE.tailMap(first, false).values());
    long next = changes;
    Map<String, OperationsReport.Operation> operations = new HashMap<>();
    for (Usage operation : changed) {
      int before = operation.runningTasks;
      operations.put(operation.id, operation.report(tasks.getOrDefault(operation.id, 0)));
      if (before > 0 || operation.runningTasks > 0 || operation.wait != null) {
        // A running operation uses more core time even if Spark sends no event. So mark the
        // operation as changed, and the next report includes it too.
        operation.becomeNewest();
      }
    }
    return new OperationsReport(next, operations);
  }

  /**
   * Reports an operation that has succeeded; null if it has no record. It first waits a moment for
   * the events of the last tasks. If they are late, a later poll has their numbers.
   */
  public static OperationsReport.Operation reportOfEnded(String id, SparkContext context)
      throws InterruptedException {
    Marker marker = new Marker();
    // The other queues have the listeners of Spark and of users, who must not see the marker.
    PrivateMembers.postToQueue(context, QUEUE, marker);
    marker.arrival.await(MAX_WAIT_FOR_EVENTS_MS, TimeUnit.MILLISECONDS);
    synchronized (OperationTracker.class) {
      return usageOf(id).map(it -> it.report(it.runningTasks)).orElse(null);
    }
  }

  /** Counts the running tasks of each operation. Cancelled tasks count until they have ended. */
  public static Map<String, Integer> runningTasks(SparkContext context) {
    Map<String, Integer> tasks = new HashMap<>();
    countTasks(context.taskScheduler().rootPool(), tasks);
    tasks.values().removeIf(count -> count == 0);
    return tasks;
  }

  /** Returns whether a stage of the operation runs, or waits for cores. */
  public static boolean hasStage(String operation, SparkContext context) {
    Map<String, Integer> tasks = new HashMap<>();
    countTasks(context.taskScheduler().rootPool(), tasks);
    return tasks.containsKey(operation);
  }

  /**
   * Counts the running tasks in Spark's scheduler. Spark's events are not enough, because Spark
   * drops some of them under load.
   */
  private static void countTasks(Schedulable pool, Map<String, Integer> tasks) {
    for (Schedulable entry : pool.schedulableQueue()) {
      if (entry instanceof TaskSetManager stage) {
        String operation = DriverContext.operationIdOfJob(stage.taskSet().properties());
        if (!operation.isEmpty()) {
          tasks.merge(operation, entry.runningTasks(), Integer::sum);
        }
      } else {
        countTasks(entry, tasks);
      }
    }
  }

  /** Shows that the listener has seen all earlier events. */
  private static final class Marker implements SparkListenerEvent {
    final CountDownLatch arrival = new CountDownLatch(1);
  }

  /** A running task, with the time when it was first seen and what it has consumed so far. */
  private record Task(long startedAt, TaskUsage usage) {}

  private static final class Usage {
    private final Operation owner;
    private final String id;
    private final TaskUsage ended = new TaskUsage();
    private final Map<Long, Task> running = new HashMap<>();
    private int runningTasks;
    private long coreWaitMs;
    private long sharedWorkWaitMs;
    private ProfileReport.Write largestWrite;
    private final UsedTables tables = new UsedTables();
    private final Set<String> policies = new TreeSet<>();
    private final Set<RequiredPrivilege> missing = new LinkedHashSet<>();
    private final LatestProgress streams = new LatestProgress();
    private LockWaitScope wait;
    private long waitBeganAt;
    private long earlierWaitNanos;

    /** The sequence number of this operation's latest change. */
    private long change;

    /** The {@link System#nanoTime} of this operation's latest change. */
    private long changedAt;

    Usage(Operation owner) {
      this.owner = owner;
      id = owner.key().id();
    }

    void becomeNewest() {
      BY_CHANGE.remove(change);
      change = ++changes;
      changedAt = System.nanoTime();
      BY_CHANGE.put(change, this);
    }

    void setWait(LockWaitScope next) {
      earlierWaitNanos = lockWaitNanos();
      waitBeganAt = System.nanoTime();
      wait = next;
    }

    long lockWaitNanos() {
      return earlierWaitNanos + (wait == null ? 0 : System.nanoTime() - waitBeganAt);
    }

    void taskRuns(long task, TaskUsage usage) {
      running.computeIfPresent(task, (id, known) -> new Task(known.startedAt(), usage));
    }

    void taskEnded(long task, TaskUsage usage) {
      running.remove(task);
      ended.add(usage);
    }

    void writeEnded(ProfileReport.Write write) {
      ended.addWrittenFiles(write.files());
      if (largestWrite == null || write.files() > largestWrite.files()) {
        largestWrite = write;
      }
    }

    void recordMissingPrivileges(List<RequiredPrivilege> needs) {
      if (missing.size() < MAX_MISSING) {
        missing.addAll(needs);
      }
    }

    OperationsReport.Operation report(int tasks) {
      runningTasks = tasks;
      if (tasks == 0) {
        // Spark's scheduler runs no task of this operation. Forget the tasks that are still listed
        // as running, because Spark may have dropped their end events.
        running.clear();
      }
      TaskUsage usage = new TaskUsage();
      usage.add(ended);
      long now = System.nanoTime();
      for (Task task : running.values()) {
        usage.add(task.usage());
        usage.coreMs += TimeUnit.NANOSECONDS.toMillis(now - task.startedAt());
      }
      StatementPath.Outcome path = StatementPath.of(id);
      return new OperationsReport.Operation(
          runningTasks,
          usage.coreMs,
          usage.readBytes,
          usage.writtenBytes,
          usage.writtenFiles,
          usage.shuffleBytes,
          usage.spillBytes,
          usage.tasks,
          usage.failedTasks,
          coreWaitMs,
          usage.preemptedTasks,
          usage.preemptedCoreMs,
          coreWaits.get(id),
          wait == null ? null : wait.report(),
          sharedWork.containsKey(id) ? List.copyOf(sharedWork.get(id)) : null,
          tables.reads(),
          tables.writes(),
          tables.lifecycleChanges(),
          List.copyOf(policies),
          policies.isEmpty() && path != null && path.isSmall(),
          streams.toList(),
          missing.stream().map(RequiredPrivilege::toMessage).toList());
    }
  }

  /** An operation's wait for the lock of a table. */
  public record LockWaitScope(
      String id, String table, Supplier<Collection<String>> blockingOperations)
      implements AutoCloseable {

    /** Returns this wait as a report entry, or null if no operation is blocking this one. */
    private OperationsReport.LockWait report() {
      Collection<String> ids = blockingOperations.get();
      if (ids.isEmpty()) {
        return null;
      }
      return new OperationsReport.LockWait(
          table, ids.stream().filter(other -> !other.isEmpty() && !other.equals(id)).toList());
    }

    @Override
    public void close() {
      change(id, it -> it.setWait(it.wait == this ? null : it.wait));
    }
  }
}
