package org.libra.spark.scheduling;

import java.util.List;

/**
 * Counts the tasks of all pools at one moment, and says for which claims a core is free. This class
 * only does the arithmetic, and does not depend on Spark.
 *
 * <p>A small job may borrow a reserved core that its pool does not need. The core comes back within
 * the job's budget, so it still counts as kept for that pool. A loan therefore takes no core from
 * the other work, and changes no pool's share.
 */
final class CoreLedger {
  private final List<CoreAccount> pools;
  private int idleCores;
  private int lentCores;

  /**
   * Counts the claims into the accounts of their pools.
   *
   * @param idleCores the number of cores that run no task
   */
  CoreLedger(int idleCores, List<CoreAccount> pools, List<? extends Claim<?>> claims) {
    this.idleCores = idleCores;
    this.pools = pools;
    pools.forEach(CoreAccount::clearCounts);
    for (Claim<?> claim : claims) {
      claim.pool.count(claim, claim.runningTasks, claim.waitingTasks);
      lentCores += claim.borrowedCores;
    }
  }

  List<CoreAccount> pools() {
    return pools;
  }

  int idleCores() {
    return idleCores;
  }

  /** Returns the number of cores that are idle, or will be idle when the loans have ended. */
  int freeCores() {
    return idleCores + lentCores;
  }

  /** Returns whether the claim's next task may start without a loan. */
  boolean hasCoreFor(Claim<?> claim) {
    // A barrier stage needs cores for all its tasks at once. That can take a long time, so the
    // stage may use reserved cores no matter how old its statement is.
    return claim.barrierTasks > 0
        ? mayStart(claim.pool, claim.barrierTasks, true)
        : mayStart(claim.pool, 1, claim.isYoung);
  }

  boolean mayStart(CoreAccount pool, int tasks, boolean areYoung) {
    return tasks <= idleCores && pool.mayStart(tasks, areYoung, freeCores(), pools);
  }

  /** Returns how many tasks like those of this claim may start without a loan. */
  int coresFor(Claim<?> claim) {
    int low = 0;
    int high = Math.max(0, idleCores);
    while (low < high) {
      int tasks = (low + high + 1) / 2;
      if (mayStart(claim.pool, tasks, claim.isYoung)) {
        low = tasks;
      } else {
        high = tasks - 1;
      }
    }
    return low;
  }

  /** Returns how many reserved cores small jobs may borrow now. */
  int lendableCores() {
    int needed = 0;
    int spare = 0;
    for (CoreAccount pool : pools) {
      needed += pool.neededReservation();
      spare += pool.spareReservation();
    }
    return Math.max(0, Math.min(idleCores - needed, spare - lentCores));
  }

  /** Records that a task of the claim has started. */
  void onTaskStart(Claim<?> claim, boolean isLoan) {
    // A speculative copy of a task was not counted as waiting.
    int waited = Math.min(1, claim.waitingTasks);
    claim.waitingTasks -= waited;
    claim.pool.count(claim, isLoan ? 0 : 1, -waited);
    idleCores--;
    if (isLoan) {
      claim.borrowedCores++;
      lentCores++;
    } else {
      claim.runningTasks++;
    }
  }
}
