package org.libra.spark.scheduling.diagnostics;

import java.lang.Thread.UncaughtExceptionHandler;
import java.time.Duration;
import java.util.concurrent.locks.LockSupport;
import org.apache.commons.lang3.exception.ExceptionUtils;
import org.apache.spark.SparkContext;
import org.apache.spark.memory.SparkOutOfMemoryError;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.compat.tasks.LocalExecutor;

/**
 * Decides when a task's fatal error ends the driver. In local mode, Spark exits at once, before the
 * task's statement has got its error. That statement would look like all others that die with the
 * driver, and would run again.
 *
 * <p>After an {@link OutOfMemoryError}, the exit waits until the statement's client has the error.
 * A {@link StackOverflowError} has harmed no other thread, so it only fails its task.
 */
public final class FatalTaskErrors {
  private static final Duration MAX_DELAY = Duration.ofSeconds(10);
  private static final Duration POLL = Duration.ofMillis(20);

  private static volatile boolean isExitPending;

  /** The last operation that was told that it has exhausted the heap. */
  private static volatile Operation.Key culprit;

  private FatalTaskErrors() {}

  /** Call this once for each SparkContext. */
  public static void install(SparkContext context) {
    LocalExecutor.wrapFatalErrorHandler(
        context, exit -> (thread, error) -> handle(thread, error, exit));
  }

  private static void handle(Thread thread, Throwable error, UncaughtExceptionHandler exit) {
    boolean exits = true;
    try {
      if (isOutOfMemory(error)) {
        isExitPending = true;
        awaitReleaseOfCulprit();
      } else {
        exits = ExceptionUtils.indexOfType(error, StackOverflowError.class) < 0;
      }
    } finally {
      // The heap can still be full, so each step above can fail.
      if (exits) {
        exit.uncaughtException(thread, error);
      }
    }
  }

  /** A coordinator releases an operation after it has committed the statement's end. */
  private static void awaitReleaseOfCulprit() {
    long end = System.nanoTime() + MAX_DELAY.toNanos();
    while (System.nanoTime() - end < 0) {
      Operation.Key told = culprit;
      if (told != null
          && DriverContext.connectExecution(told.sessionUser(), told.session(), told.id())
              == null) {
        return;
      }
      // Spark interrupts the tasks of a failed job, and an interrupted thread does not park.
      Thread.interrupted();
      LockSupport.parkNanos(POLL.toNanos());
    }
  }

  /** Returns whether the JVM has run out of memory. Spark's own subclass is only a refusal. */
  static boolean isOutOfMemory(Throwable error) {
    return ExceptionUtils.getThrowableList(error).stream()
        .anyMatch(it -> it instanceof OutOfMemoryError && !(it instanceof SparkOutOfMemoryError));
  }

  /** Returns whether a task has run out of memory, so that the process ends within seconds. */
  static boolean isExitPending() {
    return isExitPending;
  }

  /**
   * Returns whether an operation that has run out of memory is to blame, and if so, records it. The
   * JVM throws the error at any thread that allocates. The failed operation holds no memory any
   * more, so if the heap is still more than half full, others have filled it.
   */
  static boolean blame(Operation.Key failed) {
    Runtime jvm = Runtime.getRuntime();
    jvm.gc();
    boolean isCulprit = jvm.totalMemory() - jvm.freeMemory() <= jvm.maxMemory() / 2;
    if (isCulprit) {
      culprit = failed;
    }
    return isCulprit;
  }
}
