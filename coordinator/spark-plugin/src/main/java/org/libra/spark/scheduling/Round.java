package org.libra.spark.scheduling;

import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Function;
import java.util.function.Predicate;
import org.libra.spark.scheduling.Turns.Contender;

/**
 * Makes the decisions of one scheduling round. This class depends neither on Spark nor on a clock.
 *
 * <p>Spark asks for a list of stages once in each round, and then lets each stage take as many
 * cores as it can. So a round first puts the stages into order. After the start of each task, it
 * says which stages must stop, because the remaining cores are reserved or belong to other users.
 *
 * <p>The small jobs that borrow reserved cores come first. The pools follow in Spark's order. In a
 * FAIR pool, users take {@link Turns}. A user's small jobs and other stages again take turns, which
 * the small jobs begin. Each of these two kinds keeps Spark's order.
 *
 * @param <S> the type of the stages
 */
final class Round<S> {
  /** A claim with its place in the round. Both contenders are null in a FIFO pool. */
  private final class Entry {
    private final Claim<S> claim;
    private Contender party;
    private Contender kind;
    private int loans;
    private boolean isStopped;

    private Entry(Claim<S> claim) {
      this.claim = claim;
    }
  }

  /** The listed claims of one pool. */
  private final class Listing {
    private final List<Entry> entries = new ArrayList<>();
    private final List<Contender> parties = new ArrayList<>();
    private final Map<Contender, Contender> lastKinds = new HashMap<>();
    private final List<Entry> barriers = new ArrayList<>();
    private boolean admitsYoung = true;
    private boolean admitsOld = true;
  }

  private final CoreLedger ledger;
  private final Loans loans;
  private final boolean keepsCores;
  private final Map<Claim<S>, Entry> entries = new IdentityHashMap<>();
  private final Map<CoreAccount, Listing> listings = new HashMap<>();
  private final Set<S> listedStages = Collections.newSetFromMap(new IdentityHashMap<>());
  private final List<Claim<S>> borrowers = new ArrayList<>();
  private boolean needsAnotherRound;

  /**
   * Begins a round.
   *
   * @param claims the claims that the ledger has counted
   * @param keepsCores whether any pool uses reserved cores or preemption. If none does, no stage
   *     waits for the ledger, whose number of cores can be out of date
   */
  Round(CoreLedger ledger, Loans loans, List<Claim<S>> claims, boolean keepsCores, long nowNanos) {
    this.ledger = ledger;
    this.loans = loans;
    this.keepsCores = keepsCores;
    Map<CoreAccount, List<Claim<S>>> byPool = new HashMap<>();
    for (Claim<S> claim : claims) {
      entries.put(claim, new Entry(claim));
      byPool.computeIfAbsent(claim.pool, pool -> new ArrayList<>()).add(claim);
    }
    for (CoreAccount pool : ledger.pools()) {
      if (pool.turns != null) {
        countParties(pool.turns, byPool.getOrDefault(pool, List.of()), nowNanos);
      }
    }
    for (var loan : loans.allot(claims, ledger.lendableCores(), nowNanos).entrySet()) {
      if (listedStages.add(loan.getKey().stage)) {
        entries.get(loan.getKey()).loans = loan.getValue();
        borrowers.add(loan.getKey());
      }
    }
  }

  private void countParties(Turns turns, List<Claim<S>> claims, long nowNanos) {
    turns.beginCount(nowNanos);
    Function<Claim<S>, Object> partyOf = Claim.partiesOf(claims, it -> it.requester);
    for (Claim<S> claim : claims) {
      Entry entry = entries.get(claim);
      entry.party = turns.of(partyOf.apply(claim));
      entry.kind = entry.party.parts.of(claim.isSmall);
      entry.kind.waitsSince = claim.isSmall ? 0 : 1;
      count(entry, claim.runningTasks, claim.waitingTasks);
    }
  }

  private void count(Entry entry, int running, int waiting) {
    if (entry.party != null) {
      entry.party.runningTasks += running;
      entry.party.waitingTasks += waiting;
      entry.kind.runningTasks += running;
      entry.kind.waitingTasks += waiting;
    }
  }

  /** Returns the claims that borrow reserved cores. They go before those of all pools. */
  List<Claim<S>> borrowers() {
    return borrowers;
  }

  /**
   * Returns the claims of a pool that may start a task, in their order. Call this once for each
   * pool, in the order of the pools. A stage is listed only for the first of its claims.
   */
  List<Claim<S>> list(CoreAccount pool, List<Claim<S>> inSparksOrder) {
    if (inSparksOrder.isEmpty()) {
      return List.of();
    }
    Listing listing = new Listing();
    listings.put(pool, listing);
    listing.admitsYoung = !keepsCores || ledger.mayStart(pool, 1, true);
    listing.admitsOld = !keepsCores || ledger.mayStart(pool, 1, false);
    List<Entry> admitted = new ArrayList<>();
    for (Claim<S> claim : inSparksOrder) {
      if (admits(listing, claim)) {
        admitted.add(entries.get(claim));
      }
    }
    if (pool.turns != null) {
      sortByTurns(admitted);
    }
    List<Claim<S>> listed = new ArrayList<>();
    for (Entry entry : admitted) {
      if (listedStages.add(entry.claim.stage)) {
        listed.add(entry.claim);
        listing.entries.add(entry);
        if (entry.claim.barrierTasks > 0) {
          listing.barriers.add(entry);
        }
        if (entry.party != null && listing.lastKinds.put(entry.party, entry.kind) == null) {
          listing.parties.add(entry.party);
        }
      }
    }
    return listed;
  }

  private boolean admits(Listing listing, Claim<S> claim) {
    if (claim.barrierTasks > 0) {
      return !keepsCores || ledger.hasCoreFor(claim);
    }
    return claim.isYoung ? listing.admitsYoung : listing.admitsOld;
  }

  /** The sort is stable, and keeps the claims of each party together also if two parties tie. */
  private void sortByTurns(List<Entry> admitted) {
    Map<Contender, Integer> firstPlaces = new HashMap<>();
    admitted.forEach(it -> firstPlaces.putIfAbsent(it.party, firstPlaces.size()));
    admitted.sort(
        Comparator.<Entry, Contender>comparing(it -> it.party, Turns.NEXT_CORE)
            .thenComparingInt(it -> firstPlaces.get(it.party))
            .thenComparing(it -> it.kind, Turns.NEXT_CORE));
  }

  boolean isListed(S stage) {
    return listedStages.contains(stage);
  }

  /** Returns whether the next task of a listed claim runs on a borrowed core. */
  boolean borrows(Claim<S> claim) {
    return entries.get(claim).loans > 0;
  }

  /** Records the start of a listed claim's task. Returns the stages that must now stop. */
  List<S> onTaskStart(Claim<S> claim) {
    Entry entry = entries.get(claim);
    boolean isLoan = entry.loans > 0;
    count(entry, isLoan ? 0 : 1, -Math.min(1, claim.waitingTasks));
    ledger.onTaskStart(claim, isLoan);
    List<S> stopped = new ArrayList<>();
    if (isLoan) {
      loans.onTaskStart(claim);
      if (--entry.loans == 0) {
        stopped.add(claim.stage);
        needsAnotherRound |= claim.waitingTasks > 0 && ledger.idleCores() > 0;
      }
    } else if (entry.party != null && claim.barrierTasks == 0) {
      stopIfTurnIsOver(entry, stopped);
    }
    if (keepsCores) {
      listings.forEach((pool, listing) -> stopWithoutCore(pool, listing, stopped));
    }
    return stopped;
  }

  /** Only later claims are rivals. The earlier ones have taken all cores that they could use. */
  private void stopIfTurnIsOver(Entry entry, List<S> stopped) {
    Listing listing = listings.get(entry.claim.pool);
    List<Contender> parties = listing.parties;
    List<Contender> laterParties =
        parties.subList(parties.indexOf(entry.party) + 1, parties.size());
    Contender lastKind = listing.lastKinds.get(entry.party);
    List<Contender> laterKinds = lastKind == entry.kind ? List.of() : List.of(lastKind);
    if (laterParties.isEmpty() && laterKinds.isEmpty()) {
      return;
    }
    int cores = ledger.coresFor(entry.claim);
    if (cores == 0) {
      // Spark has no further core, or stopWithoutCore keeps the stage from it.
      return;
    }
    int ofParty = Turns.allowance(entry.party, laterParties, cores);
    if (ofParty == 0) {
      needsAnotherRound |= stop(listing.entries, it -> it.party == entry.party, stopped);
    } else if (Turns.allowance(entry.kind, laterKinds, ofParty) == 0) {
      needsAnotherRound |= stop(listing.entries, it -> it.kind == entry.kind, stopped);
    }
  }

  private void stopWithoutCore(CoreAccount pool, Listing listing, List<S> stopped) {
    boolean admitsYoung = listing.admitsYoung && ledger.mayStart(pool, 1, true);
    boolean admitsOld = listing.admitsOld && ledger.mayStart(pool, 1, false);
    boolean hasChanged = admitsYoung != listing.admitsYoung || admitsOld != listing.admitsOld;
    listing.admitsYoung = admitsYoung;
    listing.admitsOld = admitsOld;
    stop(
        hasChanged ? listing.entries : listing.barriers, it -> !admits(listing, it.claim), stopped);
  }

  private boolean stop(List<Entry> candidates, Predicate<Entry> mustStop, List<S> stopped) {
    int before = stopped.size();
    for (Entry entry : candidates) {
      if (!entry.isStopped && mustStop.test(entry)) {
        entry.isStopped = true;
        stopped.add(entry.claim.stage);
      }
    }
    return stopped.size() > before;
  }

  /**
   * Returns whether a stage has left idle cores to later stages. These may decline the cores, for
   * example to wait for data locality. Another round then offers the cores to the first stage.
   */
  boolean needsAnotherRound() {
    return needsAnotherRound;
  }
}
