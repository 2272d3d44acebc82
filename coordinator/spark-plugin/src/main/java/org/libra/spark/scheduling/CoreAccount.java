package org.libra.spark.scheduling;

import java.util.Comparator;
import java.util.List;

/**
 * Counts how many cores one pool uses, and how many are kept free for it. Here, a "core" is one
 * task slot. A pool's "reservation" is the cores set aside for its recently started ("young")
 * statements. This class only does the arithmetic, and does not depend on Spark.
 */
final class CoreAccount {
  /**
   * Decides which pool gets the next core. The order is that of Spark's {@code
   * FairSchedulingAlgorithm}, except that the higher weight wins a tie.
   */
  private static final Comparator<CoreAccount> NEXT_CORE =
      Comparator.<CoreAccount, Boolean>comparing(it -> it.share >= it.minShare)
          .thenComparingDouble(
              it -> (double) it.share / (it.share < it.minShare ? it.minShare : it.weight))
          .thenComparingInt(it -> -it.weight);

  private final int weight;
  private final int minShare;

  /** How the pool's users share its cores; null for a FIFO pool. */
  final Turns turns;

  /** The value of the pool's {@code reservedCores} setting. */
  int configuredReservation;

  /** The number of cores actually reserved. On a small server, it can be lower than configured. */
  int reservation;

  int runningTasks;
  int waitingTasks;

  /**
   * The number of running tasks of recently started statements. Only these tasks count against the
   * reserved cores.
   */
  int youngTasks;

  int youngWaitingTasks;

  /** The waiting tasks that cannot borrow a core, because their jobs are not small. */
  private int unboundedWaitingTasks;

  private int youngUnboundedWaitingTasks;

  /** The pool's fair share: how many cores it would get if all cores were reassigned now. */
  int share;

  /** The number of cores claimed by preemption. The pool keeps them between stages. */
  int held;

  /** Once the pool runs this many tasks, its reserved cores are no longer kept free. */
  private int reservationLimit = Integer.MAX_VALUE;

  CoreAccount(int weight, int minShare, boolean isFair) {
    this.weight = weight;
    this.minShare = minShare;
    turns = isFair ? new Turns() : null;
  }

  void clearCounts() {
    runningTasks = waitingTasks = youngTasks = youngWaitingTasks = 0;
    unboundedWaitingTasks = youngUnboundedWaitingTasks = 0;
  }

  /** Adds tasks of a claim to the counts. The numbers can be negative. */
  void count(Claim<?> claim, int running, int waiting) {
    int unbounded = claim.isSmall ? 0 : waiting;
    runningTasks += running;
    waitingTasks += waiting;
    unboundedWaitingTasks += unbounded;
    if (claim.isYoung) {
      youngTasks += running;
      youngWaitingTasks += waiting;
      youngUnboundedWaitingTasks += unbounded;
    }
  }

  /** Computes each pool's reserved cores and fair share. Ties go to the pool listed first. */
  static void divide(int cores, List<CoreAccount> pools) {
    shrinkReservations(cores / 2, pools);
    int left = cores;
    for (CoreAccount pool : pools) {
      pool.share = pool.reservation;
      left -= pool.reservation;
    }
    List<CoreAccount> busy = pools.stream().filter(it -> it.share < it.demand()).toList();
    for (; left > 0 && !busy.isEmpty(); left--) {
      busy.stream().filter(it -> it.share < it.demand()).min(NEXT_CORE).ifPresent(it -> it.share++);
    }
    long waitingPools = pools.stream().filter(it -> it.waitingTasks > 0).count();
    for (CoreAccount pool : pools) {
      pool.held = Math.min(pool.held, pool.share);
      boolean othersWait = waitingPools > (pool.waitingTasks > 0 ? 1 : 0);
      // Set a limit while other pools are waiting. Without it, a pool with long-running statements
      // could keep gaining cores through its reservation, and starve the others.
      pool.reservationLimit =
          othersWait ? Math.max(pool.share, 2 * pool.reservation) : Integer.MAX_VALUE;
    }
  }

  /**
   * Scales the pools' reserved cores down to a total of at most {@code max}. Rounds by the largest
   * remainder method.
   */
  private static void shrinkReservations(int max, List<CoreAccount> pools) {
    long total = Math.max(1, pools.stream().mapToLong(it -> it.configuredReservation).sum());
    long granted = Math.min(max, total);
    pools.forEach(it -> it.reservation = (int) (it.configuredReservation * granted / total));
    pools.stream()
        .filter(it -> it.reservation < it.configuredReservation)
        .sorted(Comparator.comparingLong(it -> -(it.configuredReservation * granted % total)))
        .limit(granted - pools.stream().mapToLong(it -> it.reservation).sum())
        .forEach(it -> it.reservation++);
  }

  private int demand() {
    return Math.max(held, runningTasks + waitingTasks + Math.max(0, reservation - youngTasks));
  }

  /**
   * Returns how many cores preemption should secure for this pool: the largest of its minShare, its
   * reserved cores and half its fair share. The result is capped at the fair share and at the
   * number of tasks.
   */
  int owed() {
    int usable = Math.min(share, runningTasks + waitingTasks);
    return Math.min(usable, Math.max(Math.max(minShare, reservation), (share + 1) / 2));
  }

  /** Returns how many cores are kept free for this pool. */
  int kept() {
    int claimed = Math.max(0, held - runningTasks);
    return claimed + unusedReservation(claimed, waitingTasks == youngWaitingTasks);
  }

  /** Returns how many reserved cores the pool's own tasks wait for, apart from small jobs. */
  int neededReservation() {
    int takers =
        youngWaitingTasks > 0
            ? youngUnboundedWaitingTasks
            : Math.min(unboundedWaitingTasks, Math.max(0, reservation - runningTasks));
    return Math.min(takers, unusedReservation(0, false));
  }

  /** Returns how many reserved cores the pool neither uses nor needs. Small jobs borrow these. */
  int spareReservation() {
    return unusedReservation(0, false) - neededReservation();
  }

  /** Returns how many reserved cores would remain unused if {@code tasks} more tasks started. */
  private int unusedReservation(int tasks, boolean areYoung) {
    int unused = reservation - youngTasks - (areYoung ? tasks : 0);
    return Math.max(0, Math.min(unused, reservationLimit - runningTasks - tasks));
  }

  /**
   * Returns whether tasks of this pool may start now. Free cores go first to reservations, then to
   * pools that claimed cores by preemption, and then to any other task.
   *
   * @param pools all pools, including this one
   */
  boolean mayStart(int tasks, boolean areYoung, int freeCores, List<CoreAccount> pools) {
    // A statement that is no longer young may still use the reservation if its pool gets no other
    // core. Otherwise a query of 11 s would wait for the long tasks of other pools.
    boolean takesReservation =
        areYoung
            ? tasks <= unusedReservation(0, false)
            : youngWaitingTasks == 0 && runningTasks + tasks <= reservation;
    boolean isHeld = runningTasks + tasks <= held;
    // Old statements of pools with reservations must not keep all other pools out.
    boolean isLockedOut =
        reservation == 0
            && pools.stream().allMatch(it -> it.reservation > 0 || it.runningTasks == 0);
    if (takesReservation && runningTasks + tasks <= reservation) {
      return tasks <= freeCores;
    }
    int needed = tasks + (takesReservation ? 0 : unusedReservation(tasks, areYoung));
    for (CoreAccount other : pools) {
      if (other == this) {
        continue;
      }
      if (takesReservation || isLockedOut) {
        int claim =
            takesReservation || isHeld
                ? other.reservation
                : Math.max(other.reservation, other.held);
        needed += Math.max(0, claim - other.runningTasks);
      } else {
        needed += isHeld ? other.unusedReservation(0, false) : other.kept();
      }
    }
    return needed <= freeCores;
  }
}
