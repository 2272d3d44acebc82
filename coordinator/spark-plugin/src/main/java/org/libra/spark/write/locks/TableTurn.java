package org.libra.spark.write.locks;

import java.time.Duration;
import java.util.List;
import org.apache.hadoop.fs.Path;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.registry.LockRegistries;
import org.libra.spark.registry.LockRegistryClient;
import org.libra.spark.registry.LockWaits;
import org.libra.spark.usage.OperationTracker;
import org.libra.spark.write.WriteAttempt;
import org.libra.spark.write.WriteAttempts;
import org.libra.spark.write.WriteScope;

/**
 * A table's <i>turn</i> is a lock that keeps a write from losing a second conflict. A write that
 * has lost one holds the lock exclusively while it runs again. Each other commit takes it shared.
 *
 * <p>The turn only saves work, because each commit makes its own check for conflicts. So it gets no
 * commit grant, a dead server loses it by a timeout, and a commit may go on without it.
 *
 * <p>A statement takes its table locks first, then the turn, and then the locks of its commit.
 */
public final class TableTurn implements AutoCloseable {
  /** How long all commits of one statement together wait for turns. */
  static final Duration MAX_WAIT = Duration.ofSeconds(60);

  private InProcessLocks.Request inProcess;
  private LockRegistryClient.Lock inRegistry;

  private TableTurn() {}

  /** Waits for the commits in progress, and for the writes that have asked for the turn earlier. */
  public static TableTurn take(Path table) {
    // The statement's own commits must not wait for this turn.
    WriteAttempts.current().addTurnWait(MAX_WAIT);
    return await(table, true, Long.MAX_VALUE);
  }

  /**
   * Waits while other writes have or want the turn, but not beyond {@link #MAX_WAIT}. A streaming
   * query does not wait. Close the result after the commit.
   */
  public static TableTurn shareForCommit(Path table) {
    WriteAttempt attempt = WriteAttempts.current();
    long left = MAX_WAIT.minus(attempt.turnWait()).toNanos();
    if (left <= 0 || DriverContext.localProperty(DriverContext.STREAM_ID_PROPERTY) != null) {
      return new TableTurn();
    }
    long began = System.nanoTime();
    TableTurn turn = await(table, false, left);
    attempt.addTurnWait(Duration.ofNanos(System.nanoTime() - began));
    return turn;
  }

  private static TableTurn await(Path table, boolean isExclusive, long nanos) {
    TableTurn turn = new TableTurn();
    try {
      // With a final slash, the name would cover the directories below the table.
      String name = "turn of " + WriteScope.nameOf(table).replaceFirst("/+$", "");
      LockWaits.awaitCancellably(
          () -> {
            WriteAttempts.ofClient().stopIfCancelled();
            if (!turn.acquire(name, isExclusive, nanos)) {
              turn.close();
            }
          });
      return turn;
    } catch (Throwable error) {
      turn.close();
      throw Errors.throwUnchecked(error);
    }
  }

  @SuppressWarnings("try")
  private boolean acquire(String name, boolean isExclusive, long nanos)
      throws InterruptedException {
    long began = System.nanoTime();
    inProcess = ClusterLock.IN_PROCESS.request(List.of(name), isExclusive);
    if (!inProcess.awaitAcquired(nanos)) {
      return false;
    }
    LockRegistryClient registry = LockRegistries.OF_PROCESS.current();
    if (registry == null || ClusterLock.isTooLong(name)) {
      return true;
    }
    inRegistry = registry.requestAdvisoryLock(name, isExclusive);
    try (OperationTracker.LockWaitScope wait =
        OperationTracker.beginLockWait(name, inRegistry::waitsFor)) {
      return inRegistry.awaitAcquired(nanos - (System.nanoTime() - began));
    }
  }

  /** Releases the turn. A second call does nothing. */
  @Override
  public void close() {
    if (inRegistry != null) {
      inRegistry.releaseSoon();
    }
    if (inProcess != null) {
      inProcess.release();
    }
    inRegistry = null;
    inProcess = null;
  }
}
