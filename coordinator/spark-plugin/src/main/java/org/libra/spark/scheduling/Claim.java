package org.libra.spark.scheduling;

import java.util.List;
import java.util.function.Function;

/**
 * A stage's demand for cores in the name of one statement. Each stage has a claim for its own
 * statement. It inherits a further claim from each statement that waits for its work.
 *
 * @param <S> the type of the stages
 */
final class Claim<S> {
  final S stage;
  final Requester requester;
  final CoreAccount pool;

  /** Whether the stage's job ends within the budget of the small path. */
  boolean isSmall;

  /** Whether the stage may use the reserved cores of the claim's own pool. */
  boolean isYoung;

  /** For a barrier stage, the number of tasks that must start together. Otherwise 0. */
  int barrierTasks;

  /** The running tasks that count for the pool and the user. */
  int runningTasks;

  /** The running tasks that have borrowed a reserved core. They count for no pool. */
  int borrowedCores;

  int waitingTasks;

  Claim(S stage, Requester requester, CoreAccount pool) {
    this.stage = stage;
    this.requester = requester;
    this.pool = pool;
  }

  /** Returns who shares cores equally: the users, or the sessions if there is only one user. */
  static <T> Function<T, Object> partiesOf(List<T> work, Function<T, Requester> requesterOf) {
    for (T each : work) {
      if (!requesterOf.apply(each).user().equals(requesterOf.apply(work.get(0)).user())) {
        return it -> requesterOf.apply(it).user();
      }
    }
    return it -> requesterOf.apply(it).session();
  }
}
