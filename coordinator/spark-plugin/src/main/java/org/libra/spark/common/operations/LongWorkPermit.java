package org.libra.spark.common.operations;

import java.time.Duration;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

/**
 * Holds back a statement that has passed the queue as a small one, when it needs more work than a
 * small query. The leader learns of that from {@link #waitingOperations}, and grants the permit
 * when the statement has a slot for long work. Other statements need no permit.
 */
public final class LongWorkPermit {
  /**
   * How long the jobs of a statement wait at most. A thread that submits a job can hold a lock,
   * such as that of a Delta log. If the statements on all slots waited for that lock, no slot would
   * ever become free.
   */
  static final Duration MAX_WAIT_OF_JOBS = Duration.ofSeconds(10);

  private static final Attachment<LongWorkPermit> PERMIT = Attachment.whileRunning();

  private final CountDownLatch granted = new CountDownLatch(1);

  /** The value of {@link System#nanoTime} at the first request; null before it. */
  private Long requestedAt;

  private LongWorkPermit() {}

  /** Makes the operation ask for a permit. A repeated request keeps a permit that was granted. */
  public static void require(Operation operation) {
    operation.getOrAttach(PERMIT, LongWorkPermit::new);
  }

  /** Lets the operation do any work from now on. */
  public static void grant(Operation operation) {
    LongWorkPermit permit = operation.get(PERMIT);
    if (permit != null) {
      permit.granted.countDown();
    }
  }

  /** Returns the operations that have asked for a permit, and have none yet. */
  public static List<Operation> waitingOperations() {
    return Operations.allWith(PERMIT).stream().filter(LongWorkPermit::isWaiting).toList();
  }

  private static boolean isWaiting(Operation operation) {
    LongWorkPermit permit = operation.get(PERMIT);
    return permit != null && permit.isRequested() && permit.granted.getCount() > 0;
  }

  /**
   * Waits until the operation may do any work, which can take as long as another statement runs.
   * The thread must hold nothing that other statements need.
   *
   * @throws InterruptedException if the statement is cancelled
   */
  public static void await(Operation operation) throws InterruptedException {
    LongWorkPermit permit = operation.get(PERMIT);
    if (permit != null) {
      permit.request();
      permit.granted.await();
    }
  }

  /** Like {@link #await}, but only until {@code limit} has passed since the first request. */
  static void awaitAtMost(Operation operation, Duration limit) throws InterruptedException {
    LongWorkPermit permit = operation.get(PERMIT);
    if (permit != null && permit.granted.getCount() > 0) {
      long deadline = permit.request() + limit.toNanos();
      permit.granted.await(deadline - System.nanoTime(), TimeUnit.NANOSECONDS);
    }
  }

  private synchronized long request() {
    if (requestedAt == null) {
      requestedAt = System.nanoTime();
    }
    return requestedAt;
  }

  private synchronized boolean isRequested() {
    return requestedAt != null;
  }
}
