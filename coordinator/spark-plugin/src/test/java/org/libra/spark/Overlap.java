package org.libra.spark;

import static java.util.concurrent.TimeUnit.SECONDS;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.libra.spark.common.Errors.orThrow;

import java.util.Arrays;
import java.util.concurrent.Callable;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.FutureTask;
import org.apache.spark.sql.api.java.UDF1;
import org.apache.spark.sql.types.DataTypes;
import org.libra.spark.ServerWithAuthorization.Session;

/**
 * Runs one statement while another is held in its first task. Spark needs two cores for that.
 *
 * @param first the result of the statement that was held, or {@code ERROR} and its error
 * @param secondHasWaited whether the other statement had to wait for a lock of the first
 */
record Overlap(String first, String second, boolean secondHasWaited) {
  private static volatile CountDownLatch held = new CountDownLatch(0);
  private static volatile CountDownLatch released = new CountDownLatch(0);

  /** Work in a thread of its own. */
  static final class Background extends FutureTask<String> {
    private final Thread thread = new Thread(this);

    Background(Callable<String> work) {
      super(work);
      thread.setDaemon(true);
      thread.start();
    }

    /** Returns true when the work waits for a lock, and false if it ends first. */
    boolean waitsForLock() {
      while (!isDone()) {
        String frames = Arrays.toString(Arrays.copyOf(thread.getStackTrace(), 6));
        if (frames.contains("Object.wait") && frames.contains(".awaitAcquired(")) {
          return true;
        }
        orThrow(() -> thread.join(5));
      }
      return false;
    }

    String result() {
      try {
        return get(120, SECONDS);
      } catch (Exception error) {
        return "ERROR " + error;
      }
    }
  }

  static int hold(int value) throws InterruptedException {
    boolean isFirst;
    // Two held tasks would leave no core for the other statement.
    synchronized (Overlap.class) {
      isFirst = held.getCount() > 0;
      held.countDown();
    }
    if (isFirst) {
      released.await();
    }
    return value;
  }

  /** Gives a session the function {@code hold(INT)}, which returns its argument. */
  static Session withHold(Session session) {
    UDF1<Integer, Integer> hold = Overlap::hold;
    session.as(
        () -> {
          session.spark().udf().register("hold", hold, DataTypes.IntegerType);
          return null;
        });
    return session;
  }

  /** {@code first} must call {@code hold}. It continues when {@code second} has ended or waits. */
  static Overlap of(Callable<String> first, Callable<String> second) {
    held = new CountDownLatch(1);
    released = new CountDownLatch(1);
    Background one = new Background(first);
    Background other;
    boolean hasWaited;
    try {
      while (!orThrow(() -> held.await(1, SECONDS))) {
        assertFalse(one.isDone(), () -> "the first statement was not held: " + one.result());
      }
      other = new Background(second);
      hasWaited = other.waitsForLock();
    } finally {
      held.countDown();
      released.countDown();
    }
    return new Overlap(one.result(), other.result(), hasWaited);
  }
}
