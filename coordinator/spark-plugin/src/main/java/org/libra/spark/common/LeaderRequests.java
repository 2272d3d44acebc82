package org.libra.spark.common;

import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Predicate;

/**
 * The requests of one kind that wait for an answer of Libra's leader.
 *
 * <p>Spark cannot call Libra. So the leader polls each server for requests, and answers them. The
 * leader can die before it answers, so an unanswered request is handed out again. Handling a
 * request twice must do no harm.
 *
 * @param <R> the type of the requests
 * @param <A> the type of the answers
 */
public final class LeaderRequests<R, A> {
  /** How long a request waits for its answer. This leaves time for the election of a leader. */
  public static final Duration ANSWER_WITHIN = Duration.ofSeconds(30);

  /** The duration of a long poll. It must be below the coordinator's request timeout of 3 s. */
  private static final Duration POLL = Duration.ofSeconds(2);

  private static final Duration REPEAT_AFTER = Duration.ofSeconds(3);

  private final class Open {
    final R request;
    final CompletableFuture<A> answer = new CompletableFuture<>();

    /** The earliest {@link System#nanoTime} at which a poll may deliver this request again. */
    long nextAt = System.nanoTime();

    Open(R request) {
      this.request = request;
    }
  }

  /** The unanswered requests by id, the oldest first. Guarded by this object. */
  private final Map<String, Open> open = new LinkedHashMap<>();

  /**
   * Offers a request to the leader, and waits for the answer. After an exception, no poll gets the
   * request.
   *
   * @throws TimeoutException after {@link #ANSWER_WITHIN}. A leader may have handled the request
   */
  public A send(String id, R request) throws InterruptedException, TimeoutException {
    Open waiting = new Open(request);
    synchronized (this) {
      open.put(id, waiting);
      notifyAll();
    }
    try {
      return waiting.answer.get(ANSWER_WITHIN.toMillis(), TimeUnit.MILLISECONDS);
    } catch (ExecutionException impossible) {
      throw new IllegalStateException(impossible);
    } finally {
      synchronized (this) {
        open.remove(id);
      }
    }
  }

  /** Waits up to two seconds for the next request that is for the polling leader. */
  public synchronized Optional<R> pollNext(Predicate<R> isForLeader) {
    long end = System.nanoTime() + POLL.toNanos();
    try {
      for (long now = System.nanoTime(); now < end; now = System.nanoTime()) {
        for (Open waiting : open.values()) {
          if (waiting.nextAt <= now && isForLeader.test(waiting.request)) {
            waiting.nextAt = now + REPEAT_AFTER.toNanos();
            return Optional.of(waiting.request);
          }
        }
        TimeUnit.NANOSECONDS.timedWait(this, end - now);
      }
    } catch (InterruptedException stopped) {
      Thread.currentThread().interrupt();
    }
    return Optional.empty();
  }

  /** Passes an answer to the thread that has sent the request, if that thread still waits. */
  public synchronized void deliver(String id, A answer) {
    Open waiting = open.remove(id);
    if (waiting != null) {
      waiting.answer.complete(answer);
    }
  }
}
