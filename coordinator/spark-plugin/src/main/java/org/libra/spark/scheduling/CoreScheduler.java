package org.libra.spark.scheduling;

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import java.util.function.Function;
import org.apache.spark.SparkContext;
import org.apache.spark.scheduler.SchedulingMode;
import org.apache.spark.scheduler.TaskSchedulerImpl;
import org.apache.spark.scheduler.TaskSetManager;
import org.apache.spark.scheduler.cluster.CoarseGrainedSchedulerBackend;
import org.apache.spark.util.ThreadUtils;
import org.libra.spark.protocol.CoresReport;
import org.libra.spark.protocol.GuaranteeReport;
import org.libra.spark.protocol.OperationsReport.CoreWait;
import org.libra.spark.protocol.PoolsAndPrivilegesUpdate;
import org.libra.spark.scheduling.CoreGate.GatedPool;
import org.libra.spark.usage.OperationTracker;
import org.libra.spark.usage.ProfileCollector;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.Option;

/**
 * Puts Libra's pools into Spark's scheduler. Ten times a second this class divides the cores among
 * the pools, preempts tasks, and records which operations are waiting.
 */
public final class CoreScheduler {
  private static final Logger LOG = LoggerFactory.getLogger(CoreScheduler.class);
  private static final long INTERVAL_MS = 100;

  /** The maximum number of running operations to report as blocking one that waits for cores. */
  private static final int MAX_HOLDERS = 20;

  private static CoreScheduler current;
  private static volatile boolean hasReservations = true;

  private final ScheduledExecutorService timer =
      ThreadUtils.newDaemonSingleThreadScheduledExecutor("libra-scheduler");
  private final SparkContext context;
  private final CoreGate gate;
  private final Preemption preemption;
  private final SharedWork sharedWork = new SharedWork();
  private List<PoolsAndPrivilegesUpdate.Pool> pools = List.of();
  private long lastCheck = System.nanoTime();

  private CoreScheduler(SparkContext context) {
    this.context = context;
    gate = new CoreGate((TaskSchedulerImpl) context.taskScheduler());
    preemption = new Preemption(context, gate);
  }

  /** Returns the scheduler of a SparkContext, and starts it if necessary. */
  public static synchronized CoreScheduler of(SparkContext context) {
    if (current == null || current.context != context) {
      current = new CoreScheduler(context);
      current.timer.scheduleWithFixedDelay(current::check, 0, INTERVAL_MS, TimeUnit.MILLISECONDS);
    }
    return current;
  }

  /**
   * Turns off core reservation. Call this on a single-session server, where no other session could
   * use the reserved cores.
   */
  public static void disableReservations() {
    hasReservations = false;
  }

  /** Lets work run at the priority of the statements that wait for it. Call this only once. */
  public void watchSharedWork() {
    sharedWork.install(context);
  }

  /** Applies Libra's pool settings to Spark's scheduler. */
  public void updatePools(List<PoolsAndPrivilegesUpdate.Pool> newPools) {
    synchronized (context.taskScheduler()) {
      pools = newPools;
      if (context.getSchedulingMode().equals(SchedulingMode.FAIR())) {
        gate.update(pools, hasReservations);
      }
      gate.divide(cores());
    }
  }

  /**
   * Reports whether core reservation and preemption work on this server. Returns an empty list for
   * a single-session server.
   */
  public List<GuaranteeReport> guaranteeReports() {
    synchronized (context.taskScheduler()) {
      int reserved = pools.stream().mapToInt(it -> it.reservedCores()).sum();
      boolean preempts = pools.stream().anyMatch(it -> it.preemptAfterMs() != null);
      return hasReservations ? CoreGuarantee.check(context, gate, reserved, preempts) : List.of();
    }
  }

  /** Reports how many cores the server has, and how many of them run a task. */
  public CoresReport coresReport() {
    synchronized (context.taskScheduler()) {
      List<TaskSetManager> stages = Stages.below(context.taskScheduler().rootPool());
      return new CoresReport(stages.stream().mapToInt(it -> it.runningTasks()).sum(), cores());
    }
  }

  private int cores() {
    int cores =
        context.maxNumConcurrentTasks(context.resourceProfileManager().defaultResourceProfile());
    if (context.schedulerBackend() instanceof CoarseGrainedSchedulerBackend backend) {
      // Spark leaves out executors that are being decommissioned, but their tasks still run.
      cores +=
          (int)
              Stages.below(context.taskScheduler().rootPool()).stream()
                  .flatMap(stage -> Stages.runningTasks(stage).stream())
                  .filter(task -> !backend.isExecutorActive(task.executorId()))
                  .count();
    }
    return cores;
  }

  private void check() {
    if (context.isStopped()) {
      timer.shutdown();
      return;
    }
    try {
      boolean canStart;
      SharedWork.Waits waits = sharedWork.find();
      synchronized (context.taskScheduler()) {
        long now = System.nanoTime();
        gate.setWaiters(waits.waiters());
        gate.divide(cores());
        preemption.chooseVictims(now).forEach(preemption::kill);
        List<TaskSetManager> stages = Stages.below(context.taskScheduler().rootPool());
        stages.forEach(this::abortIfItNeedsReservations);
        recordWaits(stages, waits, Duration.ofNanos(now - lastCheck));
        lastCheck = now;
        canStart =
            stages.stream().anyMatch(it -> Stages.waitingTasks(it) > 0 && gate.hasCoreFor(it));
      }
      if (canStart) {
        // Trigger scheduling, because Spark does not notice when a reserved core becomes usable.
        context.schedulerBackend().reviveOffers();
      }
    } catch (RuntimeException | LinkageError | VirtualMachineError error) {
      // Only log the error. An uncaught exception would cancel all future runs of this check.
      LOG.warn("cannot divide the cores among the pools", error);
    }
  }

  /**
   * Aborts a barrier stage that needs cores reserved for other pools, since it would wait forever.
   */
  private void abortIfItNeedsReservations(TaskSetManager stage) {
    if (stage.isBarrier()
        && Stages.waitingTasks(stage) == stage.numTasks()
        && stage.parent() instanceof GatedPool pool) {
      int usable = gate.cores() - gate.reservedCores() + pool.account.reservation;
      if (usable < stage.numTasks() && stage.numTasks() <= gate.cores()) {
        String message =
            "The barrier stage needs %d cores at once, but pool %s can use only %d. The others are"
                + " reserved. Use fewer partitions, or lower reservedCores of the other pools.";
        stage.abort(message.formatted(stage.numTasks(), pool.name(), usable), Option.empty());
      }
    }
  }

  /**
   * Records which stages and operations are waiting for cores. Each is assumed to have waited since
   * the last check, which is accurate on average.
   */
  private void recordWaits(
      List<TaskSetManager> stages, SharedWork.Waits shared, Duration sinceLastCheck) {
    Map<String, Integer> running = OperationTracker.runningTasks(context);
    List<String> holders =
        running.entrySet().stream()
            .sorted(Map.Entry.<String, Integer>comparingByValue().reversed())
            .limit(MAX_HOLDERS)
            .map(Map.Entry::getKey)
            .sorted()
            .toList();
    Map<String, CoreWait> waits = new HashMap<>();
    for (TaskSetManager stage : stages) {
      if (stage.runningTasks() == 0 && Stages.waitingTasks(stage) > 0 && !gate.hasCoreFor(stage)) {
        ProfileCollector.recordCoreWait(stage.stageId(), sinceLastCheck);
        waits.put(Stages.operationId(stage), new CoreWait(holders, preemption.sparedWork(stage)));
      }
    }
    waits.keySet().removeAll(running.keySet());
    OperationTracker.recordCoreWaits(waits, sinceLastCheck);
    Map<String, Set<String>> workers = workersByWaiter(stages, shared);
    workers.keySet().removeIf(it -> running.containsKey(it) || waits.containsKey(it));
    OperationTracker.recordSharedWorkWaits(workers, sinceLastCheck);
  }

  /** Returns the ids of the operations for whose work each operation waits. */
  private Map<String, Set<String>> workersByWaiter(
      List<TaskSetManager> stages, SharedWork.Waits shared) {
    Map<String, Set<String>> workers = new HashMap<>();
    Function<Requester, Set<String>> workersOf =
        waiter -> workers.computeIfAbsent(waiter.operationId(), first -> new TreeSet<>());
    shared.lockHolders().forEach((waiter, holders) -> workersOf.apply(waiter).addAll(holders));
    for (TaskSetManager stage : stages) {
      gate.waitersOf(stage).forEach(it -> workersOf.apply(it).add(Stages.operationId(stage)));
    }
    // A request that is no statement has no id.
    workers.values().forEach(it -> it.remove(""));
    return workers;
  }
}
