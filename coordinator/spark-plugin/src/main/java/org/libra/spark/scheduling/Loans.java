package org.libra.spark.scheduling;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import org.libra.spark.scheduling.Turns.Contender;

/**
 * Decides which small jobs borrow the spare reserved cores. Their users take turns: first the user
 * with the fewest loans, and then the one who has waited longest without a loan.
 *
 * <p>A small job of a pool that has a reservation goes first, unless its user has had the last
 * loan. So one user cannot keep the others out by sending a flood to such a pool.
 */
final class Loans {
  private final Turns turns = new Turns();
  private Requester lastBorrower;
  private Function<Claim<?>, Object> partyOf;

  /** Begins a scheduling round. Returns how many cores each claim may borrow, in their order. */
  <S> Map<Claim<S>, Integer> allot(List<Claim<S>> claims, int cores, long nowNanos) {
    turns.beginCount(nowNanos);
    List<Claim<S>> small = claims.stream().filter(it -> it.isSmall).toList();
    partyOf = Claim.partiesOf(new ArrayList<Claim<?>>(small), it -> it.requester);
    for (Claim<S> claim : small) {
      contenderOf(claim).runningTasks += claim.borrowedCores;
      contenderOf(claim).waitingTasks += claim.waitingTasks;
    }
    Map<Claim<S>, Integer> loans = new LinkedHashMap<>();
    Map<Contender, Integer> allotted = new HashMap<>();
    Comparator<Claim<S>> order =
        Comparator.<Claim<S>, Boolean>comparing(
                it -> it.pool.reservation == 0 || hasHadLastLoan(it))
            .thenComparingInt(
                it -> contenderOf(it).runningTasks + allotted.getOrDefault(contenderOf(it), 0))
            .thenComparingLong(it -> contenderOf(it).waitsSince)
            .thenComparing(it -> it.pool.reservation == 0)
            .thenComparing(
                it -> it.requester.startNanos(), Comparator.nullsLast(Comparator.naturalOrder()));
    for (int core = 0; core < cores; core++) {
      Claim<S> next =
          small.stream()
              .filter(it -> loans.getOrDefault(it, 0) < it.waitingTasks)
              .min(order)
              .orElse(null);
      if (next == null) {
        break;
      }
      loans.merge(next, 1, Integer::sum);
      allotted.merge(contenderOf(next), 1, Integer::sum);
    }
    return loans;
  }

  /** Records that a claim of this round has taken a core that it was allotted. */
  void onTaskStart(Claim<?> claim) {
    contenderOf(claim).runningTasks++;
    contenderOf(claim).waitingTasks--;
    lastBorrower = claim.requester;
  }

  private boolean hasHadLastLoan(Claim<?> claim) {
    Object party = partyOf.apply(claim);
    return lastBorrower != null
        && (party.equals(lastBorrower.user()) || party.equals(lastBorrower.session()));
  }

  private Contender contenderOf(Claim<?> claim) {
    return turns.of(partyOf.apply(claim));
  }
}
