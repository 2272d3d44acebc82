package org.libra.spark.calls.probes;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Predicate;

/**
 * Decides when each probe of a server starts. It has no clock, no thread and no lock.
 *
 * <p>A probe starts in one of a few <i>places</i> that all users share. Once it is slow, it leaves
 * its place, and counts only against its own user. So a slow listing or a stuck catalog delays
 * nobody else.
 */
final class ProbeTurns {
  static final int PLACES = 5;

  /** The limit on a user's started probes, including the slow ones. */
  static final int MAX_STARTED_PER_USER = 4;

  /** The limit on the threads of all probes. Without logins, a client can invent many users. */
  static final int MAX_STARTED = 128;

  /** Each waiting probe holds a thread of the gRPC server. */
  static final int MAX_WAITING_PER_USER = 32;

  static final int MAX_WAITING = 512;

  private enum State {
    WAITING,
    IN_PLACE,
    SLOW
  }

  /** One probe, from its arrival to its end. */
  static final class Turn {
    private final String user;
    private State state = State.WAITING;

    private Turn(String user) {
      this.user = user;
    }

    boolean hasStarted() {
      return state != State.WAITING;
    }
  }

  /** In the order of their arrival. */
  private final List<Turn> waiting = new ArrayList<>();

  private final List<Turn> started = new ArrayList<>();

  /** The number of the last start, for each user who has a probe. */
  private final Map<String, Long> lastStarts = new HashMap<>();

  private long starts;

  /** Adds a probe, which may start at once. Returns empty if too many probes wait. */
  Optional<Turn> add(String user) {
    if (waiting.size() >= MAX_WAITING || countOf(user, waiting) >= MAX_WAITING_PER_USER) {
      return Optional.empty();
    }
    Turn turn = new Turn(user);
    waiting.add(turn);
    startNext();
    return Optional.of(turn);
  }

  /** Gives the place of a started probe to another one. */
  void markSlow(Turn turn) {
    turn.state = State.SLOW;
    startNext();
  }

  /** Removes a probe whose thread has ended, or that no longer waits. */
  void remove(Turn turn) {
    waiting.remove(turn);
    started.remove(turn);
    if (countOf(turn.user, waiting) + countOf(turn.user, started) == 0) {
      lastStarts.remove(turn.user);
    }
    startNext();
  }

  private void startNext() {
    for (Optional<Turn> next = next(); next.isPresent(); next = next()) {
      Turn turn = next.get();
      waiting.remove(turn);
      started.add(turn);
      turn.state = State.IN_PLACE;
      lastStarts.put(turn.user, ++starts);
    }
  }

  /** Returns the oldest probe of the user whose last start was longest ago. */
  private Optional<Turn> next() {
    long free = PLACES - count(started, it -> it.state == State.IN_PLACE);
    if (free == 0 || started.size() >= MAX_STARTED) {
      return Optional.empty();
    }
    // Keep the last free place for a user who holds no place yet.
    return waiting.stream()
        .filter(it -> countOf(it.user, started) < MAX_STARTED_PER_USER)
        .filter(it -> free > 1 || !hasPlace(it.user))
        .min(Comparator.comparingLong(it -> lastStarts.getOrDefault(it.user, 0L)));
  }

  private boolean hasPlace(String user) {
    return count(started, it -> it.state == State.IN_PLACE && it.user.equals(user)) > 0;
  }

  private static long countOf(String user, List<Turn> turns) {
    return count(turns, it -> it.user.equals(user));
  }

  private static long count(List<Turn> turns, Predicate<Turn> test) {
    return turns.stream().filter(test).count();
  }
}
