package org.libra.spark.tables;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(60)
class TableLocksTest {
  private final TableLocks locks = new TableLocks();
  private final ExecutorService statement = Executors.newSingleThreadExecutor();

  @AfterEach
  void stopStatement() {
    statement.shutdownNow();
  }

  /** Takes and releases a lock in another thread. */
  private Future<?> use(String table, boolean isExclusive) {
    return statement.submit(
        () -> {
          TableLocks.Handle handle = locks.newHandle(table, isExclusive);
          handle.take();
          handle.release();
          return null;
        });
  }

  @Test
  void onlyTheSameTableIsLocked() throws Exception {
    TableLocks.Handle exclusive = locks.newHandle("orders", true);
    exclusive.take();
    use("customers", true).get();
    exclusive.release();
    use("orders", true).get();

    TableLocks.Handle shared = locks.newHandle("orders", false);
    shared.take();
    use("orders", false).get();
    shared.release();
  }

  @Test
  void whoeverWaitsCanBeInterrupted() throws Exception {
    TableLocks.Handle exclusive = locks.newHandle("orders", true);
    exclusive.take();
    Future<?> waits = use("orders", false);
    statement.shutdownNow();
    ExecutionException failure = assertThrows(ExecutionException.class, waits::get);
    assertEquals(InterruptedException.class, failure.getCause().getClass());
    exclusive.release();
  }
}
