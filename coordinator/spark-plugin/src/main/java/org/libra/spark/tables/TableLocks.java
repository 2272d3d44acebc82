package org.libra.spark.tables;

import com.google.common.collect.MapMaker;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentMap;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReentrantReadWriteLock;
import org.libra.spark.common.Driver;
import org.libra.spark.usage.Operations;

/** Locks of this server, by name. One that nobody uses takes no memory. */
public final class TableLocks {
  /** A lock, and the operations that have it. */
  private static final class Table {
    private final ReentrantReadWriteLock lock = new ReentrantReadWriteLock(true);
    private final Set<String> holders = ConcurrentHashMap.newKeySet();
  }

  private final ConcurrentMap<String, Table> tables = new MapMaker().weakValues().makeMap();

  /** The exclusive or the shared side of the lock with that name; not taken yet. */
  public Side side(String name, boolean exclusive) {
    return new Side(name, tables.computeIfAbsent(name, it -> new Table()), exclusive);
  }

  /** One side of a lock. It keeps the whole lock in memory, which the side alone would not. */
  public static final class Side {
    private final String name;
    private final Table table;
    private final boolean exclusive;
    private final String operation = Driver.operation();

    private Side(String name, Table table, boolean exclusive) {
      this.name = name;
      this.table = table;
      this.exclusive = exclusive;
    }

    private Lock lock() {
      return exclusive ? table.lock.writeLock() : table.lock.readLock();
    }

    @SuppressWarnings("try")
    public void take() {
      try (Operations.Wait wait = Operations.waitFor(name, () -> table.holders)) {
        lock().lock();
      }
      table.holders.add(operation);
    }

    @SuppressWarnings("try")
    void takeUnlessInterrupted() throws InterruptedException {
      try (Operations.Wait wait = Operations.waitFor(name, () -> table.holders)) {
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
