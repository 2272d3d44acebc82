package org.libra.spark.registry;

import java.io.IOException;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.spark.errors.SparkCoreErrors;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;

/** Makes waiting for a lock cancellable. A thread is interrupted only while it is waiting. */
public final class LockWaits {
  /** The threads that wait for a lock, each with the id of its operation. */
  private static final Map<Thread, String> WAITING = new ConcurrentHashMap<>();

  private static final ThreadLocal<Long> ENDED = ThreadLocal.withInitial(() -> 0L);

  private LockWaits() {}

  /** Returns how often this thread has asked for a lock, a turn or a grant. */
  public static long countOfThread() {
    return ENDED.get();
  }

  /** Runs the action. If the operation is cancelled meanwhile, this fails like a cancelled job. */
  public static void awaitCancellably(Errors.Action action) throws IOException {
    Thread thread = Thread.currentThread();
    WAITING.put(thread, DriverContext.operationId());
    Exception failure = null;
    try {
      action.run();
    } catch (Exception error) {
      failure = error;
    }
    ENDED.set(ENDED.get() + 1);
    if (WAITING.remove(thread) == null) {
      // The interrupt flag is still set if the cancellation came just after the wait had ended.
      Thread.interrupted();
      throw failAsCancelled();
    }
    if (failure != null) {
      throw Errors.throwUnchecked(failure);
    }
  }

  /** Interrupts each of the operation's threads that is waiting for a lock. */
  public static void cancel(String operation) {
    for (Thread thread : WAITING.keySet()) {
      WAITING.computeIfPresent(
          thread,
          (it, waits) -> {
            if (!waits.equals(operation)) {
              return waits;
            }
            it.interrupt();
            return null;
          });
    }
  }

  /** Throws Spark's error for a cancelled job, because clients and coordinators recognize it. */
  public static RuntimeException failAsCancelled() {
    return Errors.throwUnchecked(
        SparkCoreErrors.sparkJobCancelledAsPartOfJobGroupError(-1, DriverContext.operationId()));
  }
}
