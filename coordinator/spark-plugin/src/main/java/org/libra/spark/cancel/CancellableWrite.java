package org.libra.spark.cancel;

import java.lang.ref.WeakReference;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import org.apache.spark.SparkContext$;
import org.libra.spark.common.BoundedMaps;
import org.libra.spark.common.DriverContext;
import org.libra.spark.protocol.CancelledWriteStatus;

/**
 * Decides the race between the commit of a write and its cancellation. If the cancellation is
 * first, the commit is refused. If the commit is first, the cancellation is ignored, and the
 * statement succeeds.
 *
 * <p>Only operations that consist of one write have such an object. A script must stay cancellable
 * after its first commit.
 */
public final class CancellableWrite {
  /** What a cancellation finds. */
  public enum Phase {
    /** Spark analyses the statement. */
    PLANNING,
    /** It runs, and will call {@link #beginCommit} before it changes anything. */
    CHECKS_CANCEL_BEFORE_COMMIT,
    /**
     * It runs, and commits once after its last job, but may not ask. Iceberg does not ask if it
     * only deletes whole files.
     */
    COMMITS_AFTER_JOBS,
    /** It runs, and the coordinator judges it by its text. */
    COMMIT_NOT_TRACKED,
    /** It may have changed something, even if one of its jobs fails. */
    MAY_HAVE_CHANGED_DATA,
    COMMITTING
  }

  /**
   * A write that still runs this long after its cancellation hangs outside of a job. Its thread is
   * then interrupted.
   */
  private static final long HANGS_AFTER_NANOS = TimeUnit.SECONDS.toNanos(60);

  /**
   * The writes by {@code SESSION/OPERATION}. A client can name any operation id, but only its own
   * session.
   */
  private static final Map<String, CancellableWrite> ALL = BoundedMaps.withMaxSize(100_000);

  private final WeakReference<Thread> thread = new WeakReference<>(Thread.currentThread());
  private final String session = DriverContext.localProperty(DriverContext.SESSION_ID_PROPERTY);
  private Phase phase = Phase.PLANNING;

  /** The {@link System#nanoTime} of the first cancellation; null if there was none. */
  private Long cancelledAt;

  private CancellableWrite() {}

  /** Notes that the operation of this thread is a single write. */
  public static CancellableWrite register() {
    return ALL.computeIfAbsent(currentKey(), id -> new CancellableWrite());
  }

  /** Returns the write of this thread's operation; null if it is no single write. */
  public static CancellableWrite current() {
    return ALL.get(currentKey());
  }

  private static String currentKey() {
    return DriverContext.localProperty(DriverContext.SESSION_ID_PROPERTY)
        + "/"
        + DriverContext.clientOperationId();
  }

  /**
   * Ends the planning. Later calls change nothing, because they come from commands inside the
   * write.
   */
  public synchronized void beginRunning(Phase next) {
    if (phase == Phase.PLANNING) {
      enter(next);
    }
  }

  /**
   * Call this just before a write becomes visible. It throws if the statement was cancelled.
   *
   * @return what makes the write cancellable again, if this attempt has certainly changed nothing
   */
  public static Runnable beginCommit() {
    CancellableWrite write = current();
    if (write == null) {
      return () -> {};
    }
    Phase before = write.enter(Phase.COMMITTING);
    return () -> {
      synchronized (write) {
        write.phase = before;
      }
    };
  }

  /**
   * Call this before a write changes its table ahead of its commit. It throws if the statement was
   * cancelled.
   */
  public static void beginChangeBeforeCommit() {
    CancellableWrite write = current();
    if (write != null) {
      write.enter(Phase.MAY_HAVE_CHANGED_DATA);
    }
  }

  /** Returns the phase before. */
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
   * Cancels any operation as far as that is safe.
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

  /** Returns false if it is too late. */
  private synchronized boolean markCancelled() {
    if (cancelledAt == null) {
      cancelledAt = System.nanoTime();
    }
    return phase != Phase.COMMITTING;
  }

  /** Returns whether a write of this Spark Connect session runs. */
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

  /** Says how far an interrupted operation had come; null if this class cannot tell. */
  public static CancelledWriteStatus markCancelledAndGetStatus(String sessionAndOperation) {
    CancellableWrite write = ALL.get(sessionAndOperation);
    if (write == null) {
      return null;
    }
    synchronized (write) {
      // The interrupt may have come another way. The answer must stay true.
      write.markCancelled();
      return switch (write.phase) {
        case PLANNING, CHECKS_CANCEL_BEFORE_COMMIT ->
            new CancelledWriteStatus("before-commit", write.isEnding());
        case COMMITS_AFTER_JOBS -> new CancelledWriteStatus("commits-after-jobs", write.isEnding());
        case MAY_HAVE_CHANGED_DATA, COMMITTING ->
            new CancelledWriteStatus("may-have-committed", write.isEnding());
        case COMMIT_NOT_TRACKED -> null;
      };
    }
  }
}
