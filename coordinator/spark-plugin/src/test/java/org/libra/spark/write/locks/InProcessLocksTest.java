package org.libra.spark.write.locks;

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
class InProcessLocksTest {
  private final InProcessLocks locks = new InProcessLocks();
  private final ExecutorService statement = Executors.newSingleThreadExecutor();

  @AfterEach
  void stopStatement() {
    statement.shutdownNow();
  }

  /** Takes and releases a lock in another thread. */
  private Future<?> use(String table, boolean isExclusive) {
    return statement.submit(
        () -> {
          InProcessLocks.Handle handle = locks.newHandle(table, isExclusive);
          handle.take();
          handle.release();
          return null;
        });
  }

  @Test
  void nonConflictingLocksDoNotBlockEachOther() throws Exception {
    InProcessLocks.Handle exclusive = locks.newHandle("orders", true);
    exclusive.take();
    use("customers", true).get();
    exclusive.release();
    use("orders", true).get();

    InProcessLocks.Handle shared = locks.newHandle("orders", false);
    shared.take();
    use("orders", false).get();
    shared.release();
  }

  @Test
  void aThreadWaitingForALockCanBeInterrupted() throws Exception {
    InProcessLocks.Handle exclusive = locks.newHandle("orders", true);
    exclusive.take();
    Future<?> waits = use("orders", false);
    statement.shutdownNow();
    ExecutionException failure = assertThrows(ExecutionException.class, waits::get);
    assertEquals(InterruptedException.class, failure.getCause().getClass());
    exclusive.release();
  }
}
