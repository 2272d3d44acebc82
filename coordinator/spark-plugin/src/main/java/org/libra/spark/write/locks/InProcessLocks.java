package org.libra.spark.write.locks;

import com.google.common.collect.MapMaker;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentMap;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReentrantReadWriteLock;
import org.libra.spark.common.DriverContext;
import org.libra.spark.scheduling.usage.OperationTracker;

/** The read-write locks of this server, by name. An unused lock takes no memory. */
public final class InProcessLocks {
  /** A read-write lock, and the ids of the operations that hold it. */
  private static final class Table {
    private final ReentrantReadWriteLock lock = new ReentrantReadWriteLock(true);
    private final Set<String> holders = ConcurrentHashMap.newKeySet();
  }

  private final ConcurrentMap<String, Table> tables = new MapMaker().weakValues().makeMap();

  /**
   * Returns a handle for taking the named lock, exclusively or shared. The lock is not taken yet.
   */
  public Handle newHandle(String name, boolean exclusive) {
    return new Handle(name, tables.computeIfAbsent(name, it -> new Table()), exclusive);
  }

  /**
   * A handle for one use of a lock. It holds a strong reference, so that the lock is not
   * garbage-collected while in use.
   */
  public static final class Handle {
    private final String name;
    private final Table table;
    private final boolean exclusive;
    private final String operation = DriverContext.operationId();

    private Handle(String name, Table table, boolean exclusive) {
      this.name = name;
      this.table = table;
      this.exclusive = exclusive;
    }

    private Lock lock() {
      return exclusive ? table.lock.writeLock() : table.lock.readLock();
    }

    @SuppressWarnings("try")
    void take() throws InterruptedException {
      try (OperationTracker.LockWaitScope wait =
          OperationTracker.beginLockWait(name, () -> table.holders)) {
        lock().lockInterruptibly();
      }
      table.holders.add(operation);
    }

    public void release() {
      table.holders.remove(operation);
      lock().unlock();
    }
  }
}
