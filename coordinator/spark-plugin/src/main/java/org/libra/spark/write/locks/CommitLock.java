package org.libra.spark.write.locks;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.Locale;
import org.apache.spark.SparkException;
import org.libra.spark.common.Errors;

/**
 * The lock under which Libra's writers commit to an Iceberg table. It can time out, so a dead
 * server cannot keep the table locked.
 *
 * <p>A thread that has the lock gets it again at once. So a write can hold it around its checks and
 * its commit, although each commit takes it too.
 */
public final class CommitLock implements AutoCloseable {
  private static final ThreadLocal<CommitLock> OF_THREAD = new ThreadLocal<>();

  private final String name;

  /** Null after the release, and if the thread had the lock already. */
  private volatile ClusterLock lock;

  private CommitLock(String name, ClusterLock lock) {
    this.name = name;
    this.lock = lock;
  }

  /** Returns the name of the lock, for Iceberg's full name of a table. */
  public static String nameOf(String table) {
    return "commit of " + table.toLowerCase(Locale.ROOT);
  }

  public static boolean isHeld(String name) {
    CommitLock last = OF_THREAD.get();
    return last != null && last.lock != null && last.name.equals(name);
  }

  /**
   * Waits for the lock, or until the statement is cancelled. Throws no checked exception, because a
   * proxy would wrap that and hide its error class.
   */
  public static CommitLock take(String name) {
    if (isHeld(name)) {
      return new CommitLock(name, null);
    }
    try {
      CommitLock taken = new CommitLock(name, ClusterLock.take(name, true));
      OF_THREAD.set(taken);
      return taken;
    } catch (IOException error) {
      throw new UncheckedIOException(error.getMessage(), error);
    } catch (Exception error) {
      throw error instanceof SparkException refused
          ? Errors.asUnchecked(refused)
          : Errors.throwUnchecked(error);
    }
  }

  @Override
  public void close() {
    ClusterLock held = lock;
    lock = null;
    if (held != null) {
      held.close();
    }
  }
}
