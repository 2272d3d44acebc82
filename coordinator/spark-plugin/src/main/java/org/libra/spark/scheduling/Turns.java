package org.libra.spark.scheduling;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;

/**
 * Shares cores equally among contenders, such as the users of a pool. The contender with the fewest
 * running tasks gets the next core. The core time that each has used decides a tie, so that long
 * tasks give no advantage if the cores cannot be divided evenly.
 *
 * <p>This class only does the arithmetic. It depends neither on Spark nor on a clock.
 */
final class Turns {
  /** The limit for a contender's lead, and so for the time that it must let others go first. */
  static final Duration MAX_LEAD = Duration.ofMinutes(10);

  private static final Comparator<Contender> TIE =
      Comparator.<Contender>comparingLong(it -> it.leadNanos)
          .thenComparingLong(it -> it.waitsSince);

  /** Sorts the contender that gets the next core first. */
  static final Comparator<Contender> NEXT_CORE =
      Comparator.<Contender>comparingInt(it -> it.runningTasks).thenComparing(TIE);

  /** One of those who share the cores. */
  static final class Contender {
    /** How the kinds of this contender's own work share its cores. */
    final Turns parts = new Turns();

    int runningTasks;
    int waitingTasks;

    /** Orders the contenders by how long they have waited without a core. It is not a time. */
    long waitsSince;

    /** This contender's core time, minus the lowest core time of any waiting contender. */
    private long leadNanos;
  }

  private final Map<Object, Contender> contenders = new HashMap<>();
  private long lastCount;
  private long sequence;

  /**
   * Charges each contender for its tasks since the last call, and sets its counts to zero. The
   * caller must then count the present tasks. Nobody saves up time while it has no waiting task.
   */
  void beginCount(long nowNanos) {
    long elapsed = Math.min(nowNanos - lastCount, MAX_LEAD.toNanos());
    lastCount = nowNanos;
    sequence += 2;
    long least = Long.MAX_VALUE;
    for (Contender contender : contenders.values()) {
      contender.leadNanos += contender.runningTasks * elapsed;
      if (contender.waitingTasks > 0) {
        least = Math.min(least, contender.leadNanos);
      }
    }
    for (var all = contenders.values().iterator(); all.hasNext(); ) {
      Contender contender = all.next();
      contender.leadNanos = Math.max(0, Math.min(contender.leadNanos - least, MAX_LEAD.toNanos()));
      if (contender.runningTasks > 0) {
        // A contender that arrives in this count goes before one that has just had a core.
        contender.waitsSince = sequence + 1;
      } else if (contender.waitingTasks == 0) {
        contender.waitsSince = sequence;
        if (contender.leadNanos == 0) {
          all.remove();
        }
      }
      contender.runningTasks = contender.waitingTasks = 0;
      contender.parts.beginCount(nowNanos);
    }
  }

  /** Returns a contender, and adds it if it is new. */
  Contender of(Object key) {
    Contender contender = contenders.get(key);
    if (contender == null) {
      contender = new Contender();
      contender.waitsSince = sequence;
      contender.parts.lastCount = lastCount;
      contenders.put(key, contender);
    }
    return contender;
  }

  /** Returns how many of the cores a contender would get if they were given out one by one. */
  static int allowance(Contender contender, Collection<Contender> rivals, int cores) {
    int low = 0;
    int high = cores;
    while (low < high) {
      int tasks = (low + high + 1) / 2;
      long needed = tasks;
      for (Contender rival : rivals) {
        int behind = contender.runningTasks + tasks - 1 - rival.runningTasks;
        int earlier = behind + (TIE.compare(rival, contender) < 0 ? 1 : 0);
        needed += Math.max(0, Math.min(earlier, rival.waitingTasks));
      }
      if (needed <= cores) {
        low = tasks;
      } else {
        high = tasks - 1;
      }
    }
    return low;
  }

  /**
   * Returns tasks in the order in which they should lose their cores: always the newest task of the
   * contender that has most.
   */
  static <T> List<T> inOrderOfLoss(List<T> newestFirst, Function<T, Object> contenderOf) {
    Map<Object, Integer> counts = new HashMap<>();
    Map<T, Integer> ranks = new HashMap<>();
    for (int index = newestFirst.size() - 1; index >= 0; index--) {
      T task = newestFirst.get(index);
      ranks.put(task, counts.merge(contenderOf.apply(task), 1, Integer::sum));
    }
    List<T> sorted = new ArrayList<>(newestFirst);
    sorted.sort(Comparator.comparingInt(it -> -ranks.get(it)));
    return sorted;
  }
}
