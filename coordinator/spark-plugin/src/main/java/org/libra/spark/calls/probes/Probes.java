package org.libra.spark.calls.probes;

import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicLong;
import org.libra.spark.calls.probes.ProbeMessages.Request;
import org.libra.spark.calls.probes.ProbeMessages.Verdict;
import org.libra.spark.calls.probes.ProbeTurns.Turn;
import org.libra.spark.protocol.Protocol;
import org.sparkproject.connect.grpc.Metadata;

/**
 * Runs the probes of a server, in their turns and within their time. Each probe has a thread of its
 * own, so that its call can be answered even if that thread is stuck.
 */
public final class Probes {
  // The coordinators wait for the sum of these three times, and a little longer.
  private static final Duration MAX_WAIT = Duration.ofSeconds(2);
  private static final Duration SLOW_AFTER = Duration.ofMillis(250);

  /** The first replay of a Delta log in a JVM can take most of this time. */
  private static final Duration MAX_TIME_WHEN_SLOW = Duration.ofSeconds(15);

  private final AtomicLong lastThread = new AtomicLong();

  /** Guarded by this object. */
  private final ProbeTurns turns = new ProbeTurns();

  /** Probes a statement, whose user and pool are in the headers. */
  public Verdict answer(Request request, Metadata headers)
      throws InterruptedException, ExecutionException {
    Probe probe = new Probe(request, headers);
    Turn turn = awaitTurn(Objects.toString(headers.get(Protocol.USER_HEADER), ""));
    if (turn == null) {
      return Verdict.UNKNOWN;
    }
    CompletableFuture<Verdict> verdict = new CompletableFuture<>();
    Thread thread = start(probe, turn, verdict);
    if (!isDoneWithin(SLOW_AFTER, verdict)) {
      markSlow(turn);
      if (!isDoneWithin(MAX_TIME_WHEN_SLOW, verdict)) {
        probe.stop();
        thread.interrupt();
        return Verdict.UNKNOWN;
      }
    }
    return verdict.get();
  }

  private Thread start(Probe probe, Turn turn, CompletableFuture<Verdict> verdict) {
    Runnable work =
        () -> {
          try {
            probe.run(verdict::complete);
          } finally {
            remove(turn);
            verdict.complete(Verdict.UNKNOWN);
          }
        };
    try {
      Thread thread = new Thread(work, "libra-probe-" + lastThread.incrementAndGet());
      thread.setDaemon(true);
      thread.start();
      return thread;
    } catch (OutOfMemoryError noThread) {
      remove(turn);
      throw noThread;
    }
  }

  private static boolean isDoneWithin(Duration limit, CompletableFuture<Verdict> verdict)
      throws InterruptedException, ExecutionException {
    try {
      verdict.get(limit.toNanos(), TimeUnit.NANOSECONDS);
      return true;
    } catch (TimeoutException stillRunning) {
      return false;
    }
  }

  /** Returns null if the probe gets no turn in time. */
  private synchronized Turn awaitTurn(String user) throws InterruptedException {
    Turn turn = turns.add(user).orElse(null);
    long end = System.nanoTime() + MAX_WAIT.toNanos();
    try {
      while (turn != null && !turn.hasStarted()) {
        if (System.nanoTime() - end >= 0) {
          remove(turn);
          return null;
        }
        TimeUnit.NANOSECONDS.timedWait(this, end - System.nanoTime());
      }
    } catch (InterruptedException interrupt) {
      remove(turn);
      throw interrupt;
    }
    return turn;
  }

  private synchronized void markSlow(Turn turn) {
    turns.markSlow(turn);
    notifyAll();
  }

  private synchronized void remove(Turn turn) {
    turns.remove(turn);
    notifyAll();
  }
}
