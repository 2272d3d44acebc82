package org.libra.spark.calls;

import java.time.Duration;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.libra.spark.common.Errors;

/** Repeats the check of a remote service in a thread of its own, because the service may hang. */
final class BackgroundCheck {
  private static final long MAX_SILENCE_SECONDS = 30;

  private final Duration interval;
  private FutureTask<String> running;
  private long startedAtNanos;
  private String lastProblem = "";

  BackgroundCheck(Duration interval) {
    this.interval = interval;
  }

  /**
   * Starts the check if it is due, and returns the latest problem; an empty text if there is none.
   *
   * @param subject names the service in the text
   * @param check returns or throws the problem
   * @param waitMs how long to wait for a running check, before the previous result is returned
   */
  synchronized String problem(String subject, Callable<String> check, long waitMs)
      throws InterruptedException {
    if (running == null
        || (running.isDone() && System.nanoTime() - startedAtNanos > interval.toNanos())) {
      if (running != null) {
        awaitResult(subject, 0);
      }
      startedAtNanos = System.nanoTime();
      running = new FutureTask<>(check);
      Thread thread = new Thread(running, "libra-catalog-probe");
      thread.setDaemon(true);
      thread.start();
    }
    awaitResult(subject, waitMs);
    return lastProblem;
  }

  private void awaitResult(String subject, long waitMs) throws InterruptedException {
    try {
      lastProblem = running.get(waitMs, TimeUnit.MILLISECONDS);
    } catch (ExecutionException failed) {
      lastProblem = subject + " fails a request (" + Errors.firstLine(failed.getCause()) + ")";
    } catch (TimeoutException stillRunning) {
      if (System.nanoTime() - startedAtNanos > TimeUnit.SECONDS.toNanos(MAX_SILENCE_SECONDS)) {
        lastProblem = subject + " has not answered for more than " + MAX_SILENCE_SECONDS + " s";
      }
    }
  }
}
