package org.libra.spark.scheduler;

import java.util.Comparator;
import java.util.List;

/**
 * The cores of one pool: how many it uses, and how many are kept free for it. A core is the room
 * for one task. This class has the arithmetic, and knows nothing of Spark.
 */
final class CoreAccount {
  /** Spark's {@code FairSchedulingAlgorithm}, but between equals the weight decides first. */
  private static final Comparator<CoreAccount> NEXT_CORE =
      Comparator.<CoreAccount, Boolean>comparing(it -> it.share >= it.minShare)
          .thenComparingDouble(
              it -> (double) it.share / (it.share < it.minShare ? it.minShare : it.weight))
          .thenComparingInt(it -> -it.weight);

  private final int weight;
  private final int minShare;

  /** The pool's {@code reservedCores}. */
  int configuredReserve;

  /** The reserve on this server, which is smaller if the server is small. */
  int reserve;

  int runningTasks;
  int waitingTasks;

  /** The running tasks of young statements. Only these use up the reserve. */
  int youngTasks;

  /** The cores that the pool would have if all were handed out anew. */
  int share;

  /** The cores that preemption has won for the pool. It keeps them between its stages. */
  int held;

  /** No core is kept for the pool beyond this number of running tasks. */
  private int reserveLimit = Integer.MAX_VALUE;

  CoreAccount(int weight, int minShare) {
    this.weight = weight;
    this.minShare = minShare;
  }

  /** Sets the reserve and the share of each pool. The first one wins between equal pools. */
  static void divide(int cores, List<CoreAccount> pools) {
    shrinkReserves(cores / 2, pools);
    int left = cores;
    for (CoreAccount pool : pools) {
      pool.share = pool.reserve;
      left -= pool.reserve;
    }
    List<CoreAccount> busy = pools.stream().filter(it -> it.share < it.demand()).toList();
    for (; left > 0 && !busy.isEmpty(); left--) {
      busy.stream().filter(it -> it.share < it.demand()).min(NEXT_CORE).ifPresent(it -> it.share++);
    }
    long waitingPools = pools.stream().filter(it -> it.waitingTasks > 0).count();
    for (CoreAccount pool : pools) {
      pool.held = Math.min(pool.held, pool.share);
      boolean othersWait = waitingPools > (pool.waitingTasks > 0 ? 1 : 0);
      // Otherwise long statements in a pool with a reserve could push all other pools out.
      pool.reserveLimit =
          othersWait
              ? Math.max(pool.share, Math.min(2 * pool.reserve, cores - 1))
              : Integer.MAX_VALUE;
    }
  }

  /** Shrinks the reserves in proportion, by the largest remainder method. */
  private static void shrinkReserves(int max, List<CoreAccount> pools) {
    long total = Math.max(1, pools.stream().mapToLong(it -> it.configuredReserve).sum());
    long granted = Math.min(max, total);
    pools.forEach(it -> it.reserve = (int) (it.configuredReserve * granted / total));
    pools.stream()
        .filter(it -> it.reserve < it.configuredReserve)
        .sorted(Comparator.comparingLong(it -> -(it.configuredReserve * granted % total)))
        .limit(granted - pools.stream().mapToLong(it -> it.reserve).sum())
        .forEach(it -> it.reserve++);
  }

  private int demand() {
    return Math.max(held, runningTasks + waitingTasks + Math.max(0, reserve - youngTasks));
  }

  /** Returns the cores that preemption fetches: of its share, the minShare or at least half. */
  int owed() {
    int usable = Math.min(share, runningTasks + waitingTasks);
    return Math.min(usable, Math.max(Math.max(minShare, reserve), (share + 1) / 2));
  }

  /** Returns how many cores are kept free for this pool. */
  int kept() {
    return Math.max(unusedReserve(0, false), held - runningTasks);
  }

  /** Returns what is left of the reserve after some more tasks have started. */
  private int unusedReserve(int tasks, boolean areYoung) {
    int unused = reserve - youngTasks - (areYoung ? tasks : 0);
    return Math.max(0, Math.min(unused, reserveLimit - runningTasks - tasks));
  }

  /**
   * Returns whether tasks of this pool may start now. Reserves come first, then the cores that
   * preemption has won, then all others.
   *
   * @param pools all pools, with this one
   */
  boolean mayStart(int tasks, boolean areYoung, int freeCores, List<CoreAccount> pools) {
    int needed = tasks;
    int ownReserve = unusedReserve(tasks, areYoung);
    if (!areYoung || unusedReserve(0, false) < tasks) {
      boolean isHeld = runningTasks + tasks <= held;
      needed += ownReserve;
      for (CoreAccount other : pools) {
        needed += other == this ? 0 : isHeld ? other.unusedReserve(0, false) : other.kept();
      }
    }
    return needed <= freeCores;
  }
}
