package org.libra.spark.scheduling;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.WeakHashMap;
import org.apache.spark.scheduler.ExecutorLossReason;
import org.apache.spark.scheduler.Pool;
import org.apache.spark.scheduler.Schedulable;
import org.apache.spark.scheduler.SchedulingMode;
import org.apache.spark.scheduler.TaskSetManager;
import org.libra.spark.compat.HiddenTasks;
import org.libra.spark.protocol.PoolsAndPrivilegesUpdate;
import scala.collection.mutable.ArrayBuffer;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Prevents tasks from starting on cores that are set aside for other pools. All state is guarded by
 * the lock on Spark's task scheduler.
 *
 * <p>Spark assigns cores in scheduling rounds. In each round, it asks every pool once for a list of
 * stages, and lets each stage take as many cores as possible. So a pool omits the stages that must
 * wait. If a stage reaches its limit during a round, its pending tasks are hidden from Spark until
 * the next round.
 */
final class CoreGate {
  private final Pool root;
  private final Map<String, GatedPool> pools = new TreeMap<>();
  private final Map<TaskSetManager, HiddenTasks> hidden = new HashMap<>();
  private final Set<TaskSetManager> omitted = Collections.newSetFromMap(new WeakHashMap<>());
  private List<CoreAccount> accounts = List.of();
  private int cores;
  private int runningTasks;

  /**
   * Whether any pool uses reserved cores or preemption. If not, all pools behave as in plain Spark.
   */
  private boolean keepsCores;

  CoreGate(Pool root) {
    this.root = root;
  }

  /**
   * Creates missing pools, and updates the others. A pool that is absent from {@code wanted} keeps
   * its weight, but loses its reserved cores and preemption.
   */
  void update(List<PoolsAndPrivilegesUpdate.Pool> wanted, boolean hasReservations) {
    for (GatedPool pool : pools.values()) {
      pool.account.configuredReservation = 0;
      pool.preemptAfterMs = null;
    }
    for (PoolsAndPrivilegesUpdate.Pool settings : wanted) {
      GatedPool pool = pools.get(settings.name());
      if (pool == null || !pool.hasShareOf(settings)) {
        pool = new GatedPool(settings);
        replace(pool);
      }
      if (HiddenTasks.isSupported()) {
        pool.account.configuredReservation = hasReservations ? settings.reservedCores() : 0;
        pool.preemptAfterMs = settings.preemptAfterMs();
      }
    }
    accounts = pools.values().stream().map(it -> it.account).toList();
    keepsCores =
        pools().stream()
            .anyMatch(it -> it.account.configuredReservation > 0 || it.preemptAfterMs != null);
  }

  /**
   * Adds a pool, replacing any pool of the same name and taking over its stages. Replacement is
   * necessary because the weight of a Spark pool is immutable.
   */
  private void replace(GatedPool pool) {
    Schedulable old = root.schedulableNameToSchedulable().get(pool.name());
    if (old != null) {
      old.schedulableQueue().forEach(pool::addSchedulable);
      pool.runningTasks_$eq(old.runningTasks());
      root.removeSchedulable(old);
    }
    root.addSchedulable(pool);
    pools.put(pool.name(), pool);
  }

  List<GatedPool> pools() {
    return new ArrayList<>(pools.values());
  }

  int cores() {
    return cores;
  }

  int freeCores() {
    return cores - runningTasks;
  }

  int reservedCores() {
    return accounts.stream().mapToInt(it -> it.reservation).sum();
  }

  int keptCores() {
    return accounts.stream().mapToInt(CoreAccount::kept).sum();
  }

  /** Recomputes each pool's share of the cores. Call this only between scheduling rounds. */
  void divide(int presentCores) {
    showHiddenTasks();
    cores = presentCores;
    countTasks();
    CoreAccount.divide(cores, accounts);
  }

  private List<TaskSetManager> countTasks() {
    runningTasks = 0;
    accounts.forEach(
        it -> it.runningTasks = it.waitingTasks = it.youngTasks = it.youngWaitingTasks = 0);
    List<TaskSetManager> stages = Stages.below(root);
    for (TaskSetManager stage : stages) {
      runningTasks += stage.runningTasks();
      if (stage.parent() instanceof GatedPool pool) {
        pool.account.runningTasks += stage.runningTasks();
        // A barrier stage cannot use a part of its cores. Two that held a part would deadlock.
        int waiting = stage.isBarrier() ? 0 : Stages.waitingTasks(stage);
        pool.account.waitingTasks += waiting;
        if (Stages.isYoung(stage)) {
          pool.account.youngTasks += stage.runningTasks();
          pool.account.youngWaitingTasks += waiting;
        }
      }
    }
    return stages;
  }

  /** Returns whether a core is free for the stage's next task. */
  boolean hasCoreFor(TaskSetManager stage) {
    // A barrier stage needs cores for all its tasks at once. That can take a long time, so the
    // stage may use reserved cores no matter how old its statement is.
    int tasks = stage.isBarrier() ? stage.numTasks() : 1;
    boolean isYoung = stage.isBarrier() || Stages.isYoung(stage);
    return stage.parent() instanceof GatedPool pool
        ? pool.account.mayStart(tasks, isYoung, freeCores(), accounts)
        : tasks <= freeCores();
  }

  private void showHiddenTasks() {
    hidden.values().forEach(HiddenTasks::showAgain);
    hidden.clear();
  }

  /** A Spark scheduler pool that leaves cores free if they are set aside for other pools. */
  final class GatedPool extends Pool {
    final CoreAccount account;

    /** How long this pool waits for cores before it preempts other pools' tasks; null for never. */
    Long preemptAfterMs;

    /** The {@link System#nanoTime} at which a task of this pool last ended. */
    long lastTaskEnd = System.nanoTime();

    private GatedPool(PoolsAndPrivilegesUpdate.Pool settings) {
      super(
          settings.name(),
          SchedulingMode.withName(settings.schedulingMode()),
          settings.minShare(),
          settings.weight());
      account = new CoreAccount(settings.weight(), settings.minShare());
    }

    private boolean hasShareOf(PoolsAndPrivilegesUpdate.Pool settings) {
      return weight() == settings.weight()
          && minShare() == settings.minShare()
          && schedulingMode().toString().equals(settings.schedulingMode());
    }

    /** Spark calls this at the start of each scheduling round. */
    @Override
    public ArrayBuffer<TaskSetManager> getSortedTaskSetQueue() {
      showHiddenTasks();
      ArrayBuffer<TaskSetManager> stages = super.getSortedTaskSetQueue();
      if (!keepsCores || stages.isEmpty()) {
        return stages;
      }
      countTasks();
      ArrayBuffer<TaskSetManager> allowed = new ArrayBuffer<>();
      for (TaskSetManager stage : CollectionConverters.asJava(stages)) {
        if (!Stages.usesSharedCores(stage)) {
          allowed.addOne(stage);
        } else if (!hasCoreFor(stage)) {
          omitted.add(stage);
        } else {
          if (omitted.remove(stage)) {
            // Spark tells only the stages of a round about new executors.
            stage.executorAdded();
          }
          allowed.addOne(stage);
          if (account.kept() > 0
              && freeCores() <= keptCores()
              && cores - freeCores() > account.runningTasks) {
            // Do not wait for data locality. Only cores that were set aside are free, and other
            // pools are busy, so a core closer to the data is unlikely to become available.
            Arrays.fill(stage.localityWaits(), 0);
          }
        }
      }
      return allowed;
    }

    @Override
    public void increaseRunningTasks(int tasks) {
      super.increaseRunningTasks(tasks);
      if (keepsCores) {
        for (TaskSetManager stage : countTasks()) {
          if (stage.parent() instanceof GatedPool && !hasCoreFor(stage)) {
            hidden.computeIfAbsent(stage, HiddenTasks::new);
          }
        }
      }
    }

    @Override
    public void decreaseRunningTasks(int tasks) {
      lastTaskEnd = System.nanoTime();
      super.decreaseRunningTasks(tasks);
    }

    @Override
    public void executorLost(String executorId, String host, ExecutorLossReason reason) {
      showHiddenTasks();
      super.executorLost(executorId, host, reason);
    }

    @Override
    public void executorDecommission(String executorId) {
      showHiddenTasks();
      super.executorDecommission(executorId);
    }
  }
}
