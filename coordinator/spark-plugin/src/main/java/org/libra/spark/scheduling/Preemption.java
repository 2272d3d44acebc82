package org.libra.spark.scheduling;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.regex.Pattern;
import org.apache.spark.SparkContext;
import org.apache.spark.scheduler.TaskInfo;
import org.apache.spark.scheduler.TaskSetManager;
import org.apache.spark.util.ThreadUtils;
import org.libra.spark.scheduling.CoreGate.GatedPool;
import org.libra.spark.usage.TaskUsage;

/**
 * Frees cores for a pool that has waited too long, by killing the newest tasks of pools that exceed
 * their fair share. Spark reruns the killed tasks and does not count them as failed.
 */
final class Preemption {
  /**
   * How long a pool keeps the cores gained by preemption after its last task ends. Without this
   * delay, the pool would have to preempt again for each stage.
   */
  private static final Duration HOLD = Duration.ofSeconds(2);

  /**
   * Once any pool has waited this long without a core, pools give up the idle cores that they
   * gained by preemption.
   */
  private static final Duration MAX_STARVATION = Duration.ofSeconds(10);

  /**
   * How long a killed task may take to stop. If it takes longer, no more tasks of its statement are
   * preempted.
   */
  private static final Duration STOPS_WITHIN = Duration.ofSeconds(2);

  /** The maximum number of times a task is preempted, so that every statement can finish. */
  private static final int MAX_KILLS = 3;

  /**
   * Matches the stack frames of Spark's sort and spill methods, which ignore kill requests.
   * Aggregations and shuffles call these methods when memory is low.
   */
  private static final Pattern SORTS =
      Pattern.compile(
          "[.](spill|closeAndWriteOutput|writePartitioned\\w+|getSortedIterator"
              + "|destructAndCreateExternalSorter)[(]");

  private static final ExecutorService THREADS =
      ThreadUtils.newDaemonCachedThreadPool("libra-preemption");

  /** A task chosen for preemption, with the {@link System#nanoTime} of that choice. */
  record Victim(TaskSetManager stage, TaskInfo task, long chosenAt) {}

  private final SparkContext context;
  private final CoreGate gate;
  private final Map<String, Long> belowShareSince = new HashMap<>();
  private final Map<String, Long> withoutCoreSince = new HashMap<>();

  /** The tasks that were chosen for preemption but are still running, by task id. */
  private final Map<Long, Victim> stopping = new ConcurrentHashMap<>();

  private final Set<String> whySpared = new TreeSet<>();

  Preemption(SparkContext context, CoreGate gate) {
    this.context = context;
    this.gate = gate;
  }

  /** Returns the tasks to kill now. The caller must hold the scheduler's lock. */
  List<Victim> chooseVictims(long now) {
    stopping.values().removeIf(it -> hasStoppedOrIsLate(it, now));
    whySpared.clear();
    int missing = Math.min(holdCores(now), gate.keptCores() - gate.freeCores()) - stopping.size();
    List<Victim> victims = new ArrayList<>();
    for (Victim victim : missing > 0 ? inOrderOfLoss(now) : List.<Victim>of()) {
      if (victims.size() == missing) {
        break;
      }
      GatedPool pool = (GatedPool) victim.stage().parent();
      long leaving = stopping.values().stream().filter(it -> it.stage().parent() == pool).count();
      if (pool.account.runningTasks - leaving <= pool.account.share) {
        continue;
      }
      Optional<String> why =
          victim.task().attemptNumber() >= MAX_KILLS
              ? Optional.of("a task that has started again " + MAX_KILLS + " times")
              : FindPreemptibleStages.whySpared(victim.stage());
      why.ifPresent(whySpared::add);
      if (why.isEmpty()) {
        stopping.put(victim.task().taskId(), victim);
        victims.add(victim);
      }
    }
    return victims;
  }

  /** Returns the reasons why running tasks could not be preempted for the waiting stage. */
  List<String> sparedWork(TaskSetManager waiting) {
    return waiting.parent() instanceof GatedPool pool
            && pool.account.held > pool.account.runningTasks
        ? List.copyOf(whySpared)
        : List.of();
  }

  private static boolean hasStoppedOrIsLate(Victim victim, long now) {
    boolean runs = victim.stage().runningTasksSet().contains(victim.task().taskId());
    boolean isLate = runs && now - victim.chosenAt() > STOPS_WITHIN.toNanos();
    if (isLate) {
      FindPreemptibleStages.spare(victim.stage(), "a task that stops slowly");
    }
    return !runs || isLate;
  }

  /**
   * Updates how many cores each pool may claim by preemption. Returns how many of those cores are
   * still needed for waiting tasks.
   */
  private int holdCores(long now) {
    boolean somebodyStarves = false;
    for (GatedPool pool : gate.pools()) {
      boolean hasNone = pool.account.runningTasks == 0 && pool.account.waitingTasks > 0;
      somebodyStarves |= timeWhile(hasNone, withoutCoreSince, pool, now) > MAX_STARVATION.toNanos();
    }
    int missing = 0;
    for (GatedPool pool : gate.pools()) {
      CoreAccount cores = pool.account;
      int tasks = cores.runningTasks + cores.waitingTasks;
      long waited = timeWhile(cores.runningTasks < cores.owed(), belowShareSince, pool, now);
      if (pool.preemptAfterMs == null) {
        cores.held = 0;
      } else if (waited >= Duration.ofMillis(pool.preemptAfterMs).toNanos()) {
        cores.held = Math.max(cores.held, cores.owed());
      } else if (somebodyStarves || now - pool.lastTaskEnd > HOLD.toNanos()) {
        cores.held = Math.min(cores.held, tasks);
      }
      missing += Math.max(0, Math.min(cores.held, tasks) - cores.runningTasks);
    }
    return missing;
  }

  /** Returns how long a condition has been true for a pool, in nanoseconds; -1 if it is false. */
  private static long timeWhile(boolean holds, Map<String, Long> since, GatedPool pool, long now) {
    if (!holds) {
      since.remove(pool.name());
      return -1;
    }
    return now - since.computeIfAbsent(pool.name(), name -> now);
  }

  /**
   * Returns the tasks that could be killed. The pool with the newest task loses first. In a FAIR
   * pool, the user with most tasks loses. A small job is spared, because it ends soon anyway.
   */
  private List<Victim> inOrderOfLoss(long now) {
    Comparator<Victim> newestFirst = Comparator.comparingLong(it -> -it.task().taskId());
    Map<Long, Victim> byPlace = new TreeMap<>(Comparator.reverseOrder());
    for (GatedPool pool : gate.pools()) {
      List<Victim> tasks = new ArrayList<>();
      for (TaskSetManager stage : Stages.below(pool)) {
        for (TaskInfo task : Stages.runningTasks(stage)) {
          if (!stopping.containsKey(task.taskId()) && gate.isOrdinary(stage, task.taskId())) {
            tasks.add(new Victim(stage, task, now));
          }
        }
      }
      tasks.sort(newestFirst);
      List<Victim> losers =
          pool.account.turns == null
              ? tasks
              : Turns.inOrderOfLoss(
                  tasks, Claim.partiesOf(tasks, it -> gate.requesterOf(it.stage())));
      for (int index = 0; index < tasks.size(); index++) {
        byPlace.put(tasks.get(index).task().taskId(), losers.get(index));
      }
    }
    return List.copyOf(byPlace.values());
  }

  /**
   * Kills a task in another thread, because this can wait for an executor. A task that may be
   * sorting is not killed. Unless it ends soon, it then counts as a task that stops slowly.
   */
  void kill(Victim victim) {
    long id = victim.task().taskId();
    THREADS.execute(
        () -> {
          boolean isRisky =
              FindPreemptibleStages.reaperEndsExecutors(context) && maybeSorts(victim.task());
          if (!isRisky && stopping.containsKey(id)) {
            context.killTaskAttempt(id, true, TaskUsage.PREEMPTION_KILL_REASON);
          }
        });
  }

  private boolean maybeSorts(TaskInfo task) {
    Callable<Boolean> sorts =
        () ->
            context
                .getTaskThreadDump(task.taskId(), task.executorId())
                .exists(thread -> SORTS.matcher(thread.stackTrace().toString()).find());
    try {
      // Spark holds the scheduler's lock until the executor answers. The timeout interrupts that.
      return THREADS.invokeAny(List.of(sorts), STOPS_WITHIN.toMillis(), TimeUnit.MILLISECONDS);
    } catch (ExecutionException | InterruptedException | TimeoutException noAnswer) {
      return true;
    }
  }
}
