package org.libra.spark.cancel;

import java.lang.ref.WeakReference;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import org.apache.spark.SparkContext$;
import org.libra.spark.common.BoundedMaps;
import org.libra.spark.common.DriverContext;
import org.libra.spark.protocol.CommitMessages.CancelledWriteStatus;

/**
 * Decides the race between the commit of a write and its cancellation. If the cancellation is
 * first, the commit is refused. If the commit is first, the cancellation is ignored, and the
 * statement succeeds.
 *
 * <p>An instance exists only for an operation that consists of a single write. A SQL script gets
 * none, because it must stay cancellable after its first commit.
 */
public final class CancellableWrite {
  /** The progress of the write. It determines how the write can be cancelled safely. */
  public enum Phase {
    /** Spark is analyzing the statement. */
    PLANNING,
    /** The write is running, and will call {@link #beginCommit} before it changes anything. */
    CHECKS_CANCEL_BEFORE_COMMIT,
    /**
     * The write is running, and commits once, after its last job. It might not call {@link
     * #beginCommit} first: Iceberg bypasses that call if it only deletes whole files.
     */
    COMMITS_AFTER_JOBS,
    /**
     * The write is running, but the plug-in cannot see its commit. A cancellation interrupts its
     * thread.
     */
    COMMIT_NOT_TRACKED,
    /** The write may already have changed the table, even if one of its jobs fails. */
    MAY_HAVE_CHANGED_DATA,
    COMMITTING
  }

  /**
   * How long a write may keep running after its jobs were cancelled. After that, it is considered
   * stuck outside a job, and Spark may interrupt its thread.
   */
  private static final long HANGS_AFTER_NANOS = TimeUnit.SECONDS.toNanos(60);

  /**
   * All writes, keyed by {@code SESSION/OPERATION}. The key includes the session, so that a client
   * cannot cancel another session's write by sending its operation id.
   */
  private static final Map<String, CancellableWrite> ALL = BoundedMaps.withMaxSize(100_000);

  private final WeakReference<Thread> thread = new WeakReference<>(Thread.currentThread());
  private final String session = DriverContext.localProperty(DriverContext.SESSION_ID_PROPERTY);
  private Phase phase = Phase.PLANNING;

  /** The {@link System#nanoTime} of the first cancellation; null if there was none. */
  private Long cancelledAt;

  private CancellableWrite() {}

  /** Registers the current thread's operation as a single write. */
  public static CancellableWrite register() {
    return ALL.computeIfAbsent(currentKey(), id -> new CancellableWrite());
  }

  /** Returns the write of this thread's operation; null if the operation is not a single write. */
  public static CancellableWrite current() {
    return ALL.get(currentKey());
  }

  private static String currentKey() {
    return DriverContext.localProperty(DriverContext.SESSION_ID_PROPERTY)
        + "/"
        + DriverContext.clientOperationId();
  }

  /**
   * Moves from {@code PLANNING} to the given phase. Only the first call counts, because later calls
   * come from commands nested in the write.
   */
  public synchronized void beginRunning(Phase next) {
    if (phase == Phase.PLANNING) {
      enter(next);
    }
  }

  /**
   * Call this just before a write becomes visible. It throws if the statement was cancelled.
   *
   * @return an action that makes the write cancellable again. Run it only if the commit attempt has
   *     certainly changed nothing, or was undone
   */
  public static Runnable beginCommit() {
    CancellableWrite write = current();
    if (write == null) {
      return VisibleChanges.beginCommit();
    }
    Phase before = write.enter(Phase.COMMITTING);
    Runnable undo = VisibleChanges.beginCommit();
    return () -> {
      undo.run();
      synchronized (write) {
        write.phase = before;
      }
    };
  }

  /**
   * Call this before modifying a table in a step that precedes the commit. It throws if the
   * statement was cancelled.
   */
  public static void beginChangeBeforeCommit() {
    CancellableWrite write = current();
    if (write != null) {
      write.enter(Phase.MAY_HAVE_CHANGED_DATA);
    }
    VisibleChanges.beginChange();
  }

  /**
   * Enters the given phase and returns the previous one, or throws if the write was cancelled. Once
   * the commit has begun, this neither changes the phase nor throws.
   */
  private synchronized Phase enter(Phase next) {
    Phase before = phase;
    if (phase != Phase.COMMITTING) {
      if (cancelledAt != null) {
        throw LockWaits.failAsCancelled();
      }
      phase = next;
    }
    return before;
  }

  /**
   * Cancels an operation's jobs and stops it from waiting for locks. A single write is cancelled
   * unless its commit has begun. Any other operation is cancelled here only if {@code onlyJobs} is
   * set.
   *
   * @param onlyJobs whether the coordinator wants only the operation's jobs cancelled
   * @return whether Spark may also interrupt the operation's thread
   */
  public static boolean cancelOperation(String session, String operation, boolean onlyJobs) {
    CancellableWrite write = ALL.get(session + "/" + operation);
    if (write != null && !write.markCancelled()) {
      return !write.isEnding();
    }
    if (write != null || onlyJobs) {
      LockWaits.cancel(operation);
      SparkContext$.MODULE$
          .getActive()
          .foreach(
              context -> {
                context.cancelJobGroupAndFutureJobs(operation, "the statement was cancelled");
                return null;
              });
    }
    return !onlyJobs && (write == null || !write.isEnding());
  }

  /** Records the cancellation. Returns false if the commit has already begun. */
  private synchronized boolean markCancelled() {
    if (cancelledAt == null) {
      cancelledAt = System.nanoTime();
    }
    return phase != Phase.COMMITTING;
  }

  /** Returns whether the given Spark Connect session has a write in progress. */
  public static boolean isAnyRunningInSession(String session) {
    return List.copyOf(ALL.values()).stream()
        .anyMatch(write -> session.equals(write.session) && write.isRunning());
  }

  private boolean isRunning() {
    Thread running = thread.get();
    return running != null && running.isAlive();
  }

  private synchronized boolean isEnding() {
    return isRunning()
        && switch (phase) {
          case COMMITTING -> true;
          case CHECKS_CANCEL_BEFORE_COMMIT, COMMITS_AFTER_JOBS ->
              cancelledAt != null && System.nanoTime() - cancelledAt < HANGS_AFTER_NANOS;
          case PLANNING, COMMIT_NOT_TRACKED, MAY_HAVE_CHANGED_DATA -> false;
        };
  }

  /**
   * Returns how far an operation had progressed when it failed or was interrupted; null if the
   * operation is unknown. The operation cannot begin its first commit afterwards.
   */
  public static CancelledWriteStatus markCancelledAndGetStatus(String sessionAndOperation) {
    CancellableWrite write = ALL.get(sessionAndOperation);
    if (write != null) {
      // The interrupt may have bypassed cancelOperation.
      write.markCancelled();
    }
    String changes = VisibleChanges.sealAndDescribe(sessionAndOperation);
    return changes == null
        ? null
        : new CancelledWriteStatus(changes, write != null && write.isEnding());
  }
}
