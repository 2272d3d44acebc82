package org.libra.spark.compat;

import java.lang.management.ManagementFactory;
import java.lang.management.ThreadInfo;
import java.util.OptionalLong;
import java.util.concurrent.locks.AbstractOwnableSynchronizer;
import java.util.concurrent.locks.LockSupport;

/** Asks the JVM who holds a monitor or lock. This reads no stack, and stops no thread. */
public final class LockOwners {
  private LockOwners() {}

  /** Returns the id of the thread that holds the monitor or lock for which a thread waits. */
  public static OptionalLong blockerOf(Thread thread) {
    if (thread.getState() != Thread.State.BLOCKED
        && !(LockSupport.getBlocker(thread) instanceof AbstractOwnableSynchronizer)) {
      return OptionalLong.empty();
    }
    long id = idOf(thread);
    ThreadInfo info = ManagementFactory.getThreadMXBean().getThreadInfo(id, 0);
    return info == null || info.getLockOwnerId() < 0
        ? OptionalLong.empty()
        : OptionalLong.of(info.getLockOwnerId());
  }

  /** Returns the id by which {@link #blockerOf} names a thread. */
  @SuppressWarnings("deprecation") // Java 17 has no threadId().
  public static long idOf(Thread thread) {
    return thread.getId();
  }
}
