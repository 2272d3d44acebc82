package org.libra.spark.scheduling;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.TreeMap;
import java.util.WeakHashMap;
import org.apache.spark.scheduler.ExecutorLossReason;
import org.apache.spark.scheduler.Pool;
import org.apache.spark.scheduler.Schedulable;
import org.apache.spark.scheduler.SchedulingMode;
import org.apache.spark.scheduler.TaskSchedulerImpl;
import org.apache.spark.scheduler.TaskSetManager;
import org.libra.spark.common.DriverContext;
import org.libra.spark.compat.HiddenTasks;
import org.libra.spark.protocol.PoolsAndPrivilegesUpdate;
import scala.collection.mutable.ArrayBuffer;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Makes Spark's scheduler follow the decisions of each {@link Round}. All state is guarded by the
 * lock on Spark's task scheduler.
 *
 * <p>Spark assigns cores in scheduling rounds. In each round, it asks every pool once for a list of
 * stages, and lets each stage take as many cores as possible. So a pool omits the stages that must
 * wait. If a stage reaches its limit during a round, its pending tasks are hidden from Spark until
 * the next round.
 */
final class CoreGate {
  /** What the properties of a stage's job say. They are read once. */
  private record Job(Requester requester, boolean isSmall) {}

  /**
   * A running task that does not count for the pool of its stage.
   *
   * @param heir the waiting statement for whose pool the task counts; null on a borrowed core
   */
  private record Guest(TaskSetManager stage, long taskId, Requester heir, long startNanos) {}

  private final TaskSchedulerImpl scheduler;
  private final Pool root;
  private final Map<String, GatedPool> pools = new TreeMap<>();
  private final Map<TaskSetManager, HiddenTasks> hidden = new HashMap<>();
  private final Set<TaskSetManager> omitted = Collections.newSetFromMap(new WeakHashMap<>());
  private final Map<TaskSetManager, Job> jobs = new WeakHashMap<>();
  private final List<Guest> guests = new ArrayList<>();
  private final Loans loans = new Loans();
  private Map<Integer, Set<Requester>> waiters = Map.of();
  private List<CoreAccount> accounts = List.of();
  private int cores;

  /** The claims of the last count. The first claim of each stage is that of its own statement. */
  private Map<TaskSetManager, List<Claim<TaskSetManager>>> claims = Map.of();

  private CoreLedger ledger = new CoreLedger(0, List.of(), List.of());

  /** The present round; null if the next pool that Spark asks begins a new one. */
  private Round<TaskSetManager> round;

  private final Set<GatedPool> askedPools = new HashSet<>();

  /** The claims of the present round in Spark's order, and the index of the last that started. */
  private final List<Claim<TaskSetManager>> listed = new ArrayList<>();

  private int position;

  /** Whether any pool uses reserved cores or preemption. */
  private boolean keepsCores;

  CoreGate(TaskSchedulerImpl scheduler) {
    this.scheduler = scheduler;
    root = scheduler.rootPool();
  }

  /**
   * Creates missing pools, and updates the others. A pool that is absent from {@code wanted} keeps
   * its weight, but loses its reserved cores and preemption.
   */
  void update(List<PoolsAndPrivilegesUpdate.Pool> wanted, boolean hasReservations) {
    round = null;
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

  /** Returns the number of cores that are idle, or only lent to small jobs. */
  int freeCores() {
    return ledger.freeCores();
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
    round = null;
    listed.clear();
    cores = presentCores;
    countTasks(System.nanoTime());
    CoreAccount.divide(cores, accounts);
  }

  /** Names the statements that need each stage, by its id. */
  void setWaiters(Map<Integer, Set<Requester>> byStage) {
    waiters = byStage;
  }

  /** Returns the statements that wait for a stage, apart from the one that has submitted it. */
  List<Requester> waitersOf(TaskSetManager stage) {
    Set<Requester> all = waiters.get(stage.stageId());
    Requester own = requesterOf(stage);
    return all == null || stage.isZombie() || (all.size() == 1 && all.contains(own))
        ? List.of()
        : all.stream().filter(it -> !it.equals(own)).toList();
  }

  /** Returns the statement that has submitted a stage. */
  Requester requesterOf(TaskSetManager stage) {
    return jobOf(stage).requester();
  }

  private Job jobOf(TaskSetManager stage) {
    return jobs.computeIfAbsent(stage, CoreGate::readJob);
  }

  private static Job readJob(TaskSetManager stage) {
    Properties given = stage.taskSet().properties();
    Properties properties = given == null ? new Properties() : given;
    return new Job(
        Requester.of(properties::getProperty),
        properties.getProperty(DriverContext.SMALL_JOB_PROPERTY) != null && !stage.isBarrier());
  }

  /** Returns whether a running task counts for the pool of its stage, and is not a small job's. */
  boolean isOrdinary(TaskSetManager stage, long taskId) {
    return !jobOf(stage).isSmall() && guests.stream().noneMatch(it -> it.taskId() == taskId);
  }

  /** Returns all claims, and renews the ledger. */
  private List<Claim<TaskSetManager>> countTasks(long now) {
    removeGuests(now);
    pools.values().forEach(it -> it.inherited.clear());
    claims = new HashMap<>();
    List<Claim<TaskSetManager>> all = new ArrayList<>();
    int runningTasks = 0;
    for (TaskSetManager stage : Stages.below(root)) {
      runningTasks += stage.runningTasks();
      if (stage.parent() instanceof GatedPool pool) {
        Claim<TaskSetManager> own = addClaim(stage, requesterOf(stage), pool, now, all);
        own.runningTasks = stage.runningTasks();
        // A barrier stage cannot use a part of its cores. Two that held a part would deadlock.
        own.waitingTasks = stage.isBarrier() ? 0 : Stages.waitingTasks(stage);
        for (Requester waiter : waitersOf(stage)) {
          GatedPool heir = pools.get(waiter.pool());
          if (heir != null && own.waitingTasks > 0) {
            Claim<TaskSetManager> inherited = addClaim(stage, waiter, heir, now, all);
            inherited.waitingTasks = own.waitingTasks;
            heir.inherited.add(inherited);
          }
        }
      }
    }
    for (Guest guest : guests) {
      Claim<TaskSetManager> own = claims.get(guest.stage()).get(0);
      own.runningTasks--;
      if (guest.heir() == null) {
        own.borrowedCores++;
      } else {
        GatedPool pool = pools.get(guest.heir().pool());
        addClaim(guest.stage(), guest.heir(), pool, now, all).runningTasks = 1;
      }
    }
    ledger = new CoreLedger(cores - runningTasks, accounts, all);
    return all;
  }

  private Claim<TaskSetManager> addClaim(
      TaskSetManager stage,
      Requester requester,
      GatedPool pool,
      long now,
      List<Claim<TaskSetManager>> all) {
    Claim<TaskSetManager> claim = new Claim<>(stage, requester, pool.account);
    claim.isSmall = jobOf(stage).isSmall();
    claim.isYoung = !stage.isZombie() && requester.isYoung(now);
    claim.barrierTasks = stage.isBarrier() ? stage.numTasks() : 0;
    claims.computeIfAbsent(stage, first -> new ArrayList<>(1)).add(claim);
    all.add(claim);
    return claim;
  }

  /**
   * Removes the ended tasks from {@link #guests}. A task on a borrowed core that has far exceeded
   * its budget becomes an ordinary task of its pool, so that the next free core refills the
   * reservation.
   */
  private void removeGuests(long now) {
    for (var all = guests.iterator(); all.hasNext(); ) {
      Guest guest = all.next();
      boolean isOverdue =
          guest.heir() == null && now - guest.startNanos() > Requester.YOUNG_FOR.toNanos();
      if (isOverdue || !guest.stage().runningTasksSet().contains(guest.taskId())) {
        all.remove();
        moveInSparksCount(guest, -1);
      }
    }
  }

  /**
   * Moves a guest from its own pool's count of running tasks to its heir's, if any. Spark orders
   * the pools by these counts.
   */
  private void moveInSparksCount(Guest guest, int tasks) {
    Pool own = guest.stage().parent();
    own.runningTasks_$eq(own.runningTasks() - tasks);
    if (guest.heir() != null) {
      Pool heir = pools.get(guest.heir().pool());
      heir.runningTasks_$eq(heir.runningTasks() + tasks);
    }
  }

  /** Returns whether a core was free for the stage's next task at the last {@link #divide}. */
  boolean hasCoreFor(TaskSetManager stage) {
    List<Claim<TaskSetManager>> ofStage = claims.get(stage);
    if (ofStage == null) {
      return (stage.isBarrier() ? stage.numTasks() : 1) <= ledger.idleCores();
    }
    return (ofStage.get(0).isSmall && ledger.lendableCores() > 0)
        || ledger.hasCoreFor(ofStage.get(0))
        || ofStage.stream().anyMatch(it -> it.waitingTasks > 0 && ledger.hasCoreFor(it));
  }

  /** Returns the stages that Spark offers cores to at the place of this pool. */
  private ArrayBuffer<TaskSetManager> stagesOf(GatedPool pool) {
    ArrayBuffer<TaskSetManager> stages = new ArrayBuffer<>();
    if (round == null || !askedPools.add(pool)) {
      beginRound(pool);
      round.borrowers().forEach(claim -> stages.addOne(list(claim)));
    }
    List<Claim<TaskSetManager>> candidates = new ArrayList<>();
    List<TaskSetManager> own = pool.stagesInSparksOrder();
    for (TaskSetManager stage : own) {
      if (Stages.usesSharedCores(stage)) {
        candidates.add(claims.get(stage).get(0));
      } else {
        stages.addOne(stage);
      }
    }
    // Inherited stages go first, because a statement already waits for them. In a FIFO pool they go
    // last.
    candidates.addAll(pool.account.turns == null ? candidates.size() : 0, pool.inherited);
    round.list(pool.account, candidates).forEach(claim -> stages.addOne(list(claim)));
    for (Claim<TaskSetManager> claim : candidates) {
      if (!round.isListed(claim.stage)) {
        omitted.add(claim.stage);
      }
    }
    return stages;
  }

  private void beginRound(GatedPool first) {
    showHiddenTasks();
    askedPools.clear();
    askedPools.add(first);
    listed.clear();
    position = 0;
    long now = System.nanoTime();
    List<Claim<TaskSetManager>> all = countTasks(now);
    round = new Round<>(ledger, loans, all, keepsCores, now);
  }

  private TaskSetManager list(Claim<TaskSetManager> claim) {
    listed.add(claim);
    if (omitted.remove(claim.stage)) {
      // Spark tells only the stages of a round about new executors.
      claim.stage.executorAdded();
    }
    // If only cores that were set aside are free, and other pools are busy, a core closer to the
    // data is unlikely to become available.
    boolean hasNoChoice =
        claim.pool.kept() > 0
            && freeCores() <= keptCores()
            && cores - freeCores() > claim.pool.runningTasks;
    if (claim.isSmall || hasNoChoice) {
      Arrays.fill(claim.stage.localityWaits(), 0);
    }
    return claim.stage;
  }

  /** Spark does not say which task it has started, but that task has the newest id. */
  private void onTaskStart() {
    long taskId = scheduler.nextTaskId().get() - 1;
    int index = position;
    while (index < listed.size() && !listed.get(index).stage.runningTasksSet().contains(taskId)) {
      index++;
    }
    if (round == null || index == listed.size()) {
      return;
    }
    position = index;
    Claim<TaskSetManager> claim = listed.get(index);
    boolean isLoan = round.borrows(claim);
    if (isLoan || claim != claims.get(claim.stage).get(0)) {
      Guest guest =
          new Guest(claim.stage, taskId, isLoan ? null : claim.requester, System.nanoTime());
      guests.add(guest);
      moveInSparksCount(guest, 1);
    }
    boolean hasAskedForRound = round.needsAnotherRound();
    List<TaskSetManager> stopped = round.onTaskStart(claim);
    if (HiddenTasks.isSupported()) {
      stopped.forEach(stage -> hidden.computeIfAbsent(stage, HiddenTasks::new));
    }
    if (round.needsAnotherRound() && !hasAskedForRound) {
      // This only sends a message.
      scheduler.backend().reviveOffers();
    }
  }

  private void showHiddenTasks() {
    hidden.values().forEach(HiddenTasks::showAgain);
    hidden.clear();
  }

  /** A Spark scheduler pool that leaves cores free if they are set aside for other pools. */
  final class GatedPool extends Pool {
    final CoreAccount account;

    /** The claims of this pool's statements for the stages of other statements. */
    private final List<Claim<TaskSetManager>> inherited = new ArrayList<>();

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
      account =
          new CoreAccount(
              settings.weight(),
              settings.minShare(),
              schedulingMode().equals(SchedulingMode.FAIR()));
    }

    private boolean hasShareOf(PoolsAndPrivilegesUpdate.Pool settings) {
      return weight() == settings.weight()
          && minShare() == settings.minShare()
          && schedulingMode().toString().equals(settings.schedulingMode());
    }

    /** Spark calls this at the start of each scheduling round. */
    @Override
    public ArrayBuffer<TaskSetManager> getSortedTaskSetQueue() {
      return stagesOf(this);
    }

    private List<TaskSetManager> stagesInSparksOrder() {
      return schedulableQueue().isEmpty()
          ? List.of()
          : CollectionConverters.asJava(super.getSortedTaskSetQueue());
    }

    @Override
    public void increaseRunningTasks(int tasks) {
      super.increaseRunningTasks(tasks);
      onTaskStart();
    }

    @Override
    public void decreaseRunningTasks(int tasks) {
      lastTaskEnd = System.nanoTime();
      super.decreaseRunningTasks(tasks);
      removeGuests(lastTaskEnd);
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
