package org.libra.spark.write.locks;

import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import org.libra.spark.common.DriverContext;
import org.libra.spark.usage.OperationTracker;

/**
 * The read-write locks of this server, with the rules of Libra's registry. Conflicting requests are
 * served in order. A name that ends with a slash is a directory, and covers the directories below
 * it.
 */
final class InProcessLocks {
  /**
   * The requests in order. Copy-on-write, because usage reports read it without this object's
   * monitor.
   */
  private final List<Request> queue = new CopyOnWriteArrayList<>();

  /** Asks for all these names at once, without waiting. The caller must release the request. */
  Request request(List<String> names, boolean isExclusive) {
    Request request = new Request(names, isExclusive);
    queue.add(request);
    return request;
  }

  /** Returns how many names are held or wanted. */
  int size() {
    return queue.stream().mapToInt(it -> it.names.size()).sum();
  }

  private static boolean overlap(String a, String b) {
    return a.equals(b)
        || (a.endsWith("/") && b.endsWith("/") && (a.startsWith(b) || b.startsWith(a)));
  }

  /** A place in the queue. */
  final class Request {
    private final List<String> names;
    private final boolean isExclusive;
    private final String operation = DriverContext.operationId();

    private Request(List<String> names, boolean isExclusive) {
      this.names = names;
      this.isExclusive = isExclusive;
    }

    /** Returns the operations of the earlier requests that conflict with this one. */
    List<String> waitsFor() {
      return queue.stream()
          .takeWhile(it -> it != this)
          .filter(it -> isExclusive || it.isExclusive)
          .filter(
              it -> it.names.stream().anyMatch(a -> names.stream().anyMatch(b -> overlap(a, b))))
          .map(it -> it.operation)
          .toList();
    }

    /** Returns false if the lock is not free within {@code nanos}. */
    @SuppressWarnings("try")
    boolean awaitAcquired(long nanos) throws InterruptedException {
      long began = System.nanoTime();
      try (OperationTracker.LockWaitScope wait =
          OperationTracker.beginLockWait(names.get(0), this::waitsFor)) {
        synchronized (InProcessLocks.this) {
          while (!waitsFor().isEmpty()) {
            long left = nanos - (System.nanoTime() - began);
            if (left <= 0) {
              return false;
            }
            TimeUnit.NANOSECONDS.timedWait(InProcessLocks.this, left);
          }
          return true;
        }
      }
    }

    void release() {
      synchronized (InProcessLocks.this) {
        queue.remove(this);
        InProcessLocks.this.notifyAll();
      }
    }
  }
}
