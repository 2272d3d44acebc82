package org.libra.spark.calls.probes;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.List;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.libra.spark.calls.probes.ProbeTurns.Turn;

class ProbeTurnsTest {
  private final ProbeTurns turns = new ProbeTurns();

  private Turn add(String user) {
    return turns.add(user).orElseThrow();
  }

  private List<Turn> add(String user, int count) {
    return IntStream.range(0, count).mapToObj(it -> add(user)).toList();
  }

  private static long started(List<Turn> all) {
    return all.stream().filter(Turn::hasStarted).count();
  }

  @Test
  void oneUsersFloodLeavesAPlaceForAnother() {
    assertEquals(ProbeTurns.PLACES - 1, started(add("ann", 30)));
    assertTrue(add("bob").hasStarted());
  }

  @Test
  void aNewUserWaitsForOneProbeIfAllPlacesAreTaken() {
    List<Turn> ofAnn = add("ann", 30);
    List<Turn> ofEve = add("eve", 30);
    Turn ofBob = add("bob");
    assertFalse(ofBob.hasStarted());
    turns.remove(ofEve.get(0));
    assertTrue(ofBob.hasStarted());
    assertEquals(List.of(4L, 1L), List.of(started(ofAnn), started(ofEve)));
  }

  @Test
  void usersTakeTurns() {
    List<Turn> blockers = IntStream.range(0, ProbeTurns.PLACES).mapToObj(n -> add("" + n)).toList();
    List<Turn> waiting = new ArrayList<>(add("ann", 3));
    waiting.addAll(add("bob", 3));
    List<Integer> order = new ArrayList<>();
    Turn running = blockers.get(0);
    while (order.size() < waiting.size()) {
      turns.remove(running);
      int next =
          IntStream.range(0, waiting.size())
              .filter(it -> waiting.get(it).hasStarted() && !order.contains(it))
              .findAny()
              .orElseThrow();
      order.add(next);
      running = waiting.get(next);
    }
    assertEquals(List.of(0, 3, 1, 4, 2, 5), order);
  }

  @Test
  void aSlowProbeCountsOnlyAgainstItsUser() {
    List<Turn> stuck = add("ann", ProbeTurns.MAX_STARTED_PER_USER);
    stuck.forEach(turns::markSlow);
    Turn next = add("ann");
    assertFalse(next.hasStarted());
    assertEquals(ProbeTurns.MAX_STARTED_PER_USER, started(add("bob", 10)));
    turns.remove(stuck.get(0));
    assertTrue(next.hasStarted());
  }

  @Test
  void inventedUsersCannotTakeAnyNumberOfThreads() {
    IntStream.range(0, ProbeTurns.MAX_STARTED).forEach(n -> turns.markSlow(add("stuck " + n)));
    assertEquals(0, started(add("ann", ProbeTurns.MAX_WAITING_PER_USER)));
    assertTrue(turns.add("ann").isEmpty());
    long accepted = IntStream.range(0, 1_000).filter(n -> turns.add("" + n).isPresent()).count();
    assertEquals(ProbeTurns.MAX_WAITING - ProbeTurns.MAX_WAITING_PER_USER, accepted);
  }
}
