package org.libra.spark.write.files;

import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import org.apache.hadoop.fs.Path;
import org.libra.spark.common.Errors;
import org.libra.spark.protocol.LockMessages.AbandonedCommit;
import org.libra.spark.registry.LockRegistries;
import org.libra.spark.registry.LockRegistryClient;
import org.libra.spark.registry.LockWaits;
import org.libra.spark.storage.Directories;

/**
 * A change of plain files that takes several steps. If it begins and does not finish, Libra's
 * registry marks its table as incomplete, and queries of the table fail.
 *
 * <p><b>Invariant:</b> the registry knows the change before its first step. So the table also gets
 * the mark if this process dies.
 */
public final class FileChange implements AutoCloseable {
  /** With more directories, a change counts as one of the whole table. */
  private static final int MAX_DIRECTORIES = 4_096;

  /** Null without a registry. */
  private final LockRegistryClient.Lock lock;

  private final Set<String> replaced = new TreeSet<>();
  private boolean isIncomplete;
  private boolean isClosed;

  private FileChange(LockRegistryClient.Lock lock) {
    this.lock = lock;
  }

  /** Announces a change of some directories of a table, without waiting. All are qualified. */
  public static FileChange announce(Path table, Collection<Path> directories) {
    LockRegistryClient registry = Errors.orThrow(() -> LockRegistries.OF_PROCESS.forWrite());
    if (registry == null) {
      return new FileChange(null);
    }
    String root = nameOf(table);
    List<String> names = new ArrayList<>(directories.stream().map(FileChange::nameOf).toList());
    if (names.size() > MAX_DIRECTORIES) {
      names.removeIf(it -> it.startsWith(root));
      names.add(root);
    }
    return new FileChange(registry.announceCommit(root, names));
  }

  /**
   * Returns whether queries of a directory fail because of an unfinished commit, by the registry's
   * last answer. True if it has not answered yet.
   */
  static boolean isMarked(Path directory) {
    LockRegistryClient registry = LockRegistries.OF_PROCESS.current();
    List<AbandonedCommit> commits = registry == null ? List.of() : registry.lastAbandonedCommits();
    if (commits == null || commits.isEmpty()) {
      return commits == null;
    }
    String name = nameOf(directory);
    return commits.stream()
        .flatMap(it -> it.names().stream())
        .anyMatch(it -> it.endsWith("/") && (it.startsWith(name) || name.startsWith(it)));
  }

  /** Clears the marks in directories that have no old file left. */
  public static void clearMarks(Collection<Path> directories) {
    List<Path> marked = directories.stream().filter(FileChange::isMarked).toList();
    if (!marked.isEmpty()) {
      FileChange change = announce(marked.get(0), List.of());
      try {
        change.begin();
        change.replaces(marked);
      } finally {
        change.finish();
      }
    }
  }

  private static String nameOf(Path directory) {
    return Errors.orThrow(() -> Directories.nameInRegistry(directory));
  }

  /**
   * Waits until the registry knows the change. Call this before each step that becomes visible.
   *
   * @return an action to run if that step has changed nothing after all, or was rolled back
   */
  public synchronized Runnable begin() {
    if (lock != null) {
      Errors.orThrow(() -> LockWaits.awaitCancellably(lock::awaitAcquired));
    }
    boolean before = isIncomplete;
    isIncomplete = true;
    return () -> {
      synchronized (this) {
        isIncomplete = before;
      }
    };
  }

  /** Says that {@link #finish} leaves no old file in these directories. Call it after the begin. */
  public synchronized void replaces(Collection<Path> directories) {
    // Most overwrites find no mark, and then need not wait for the registry at their end.
    directories.stream().filter(FileChange::isMarked).forEach(it -> replaced.add(nameOf(it)));
  }

  /** Ends the change with a complete table, and clears the marks of what it has replaced. */
  public synchronized void finish() {
    end(false, List.copyOf(replaced));
  }

  /** Ends the change without a mark, and clears none. */
  public synchronized void dismiss() {
    end(false, List.of());
  }

  /** Marks the table if the change has begun, and was neither finished nor rolled back. */
  @Override
  public synchronized void close() {
    end(isIncomplete, List.of());
  }

  private void end(boolean hasFailed, List<String> cleared) {
    if (isClosed || lock == null) {
      return;
    }
    isClosed = true;
    if (hasFailed || !cleared.isEmpty()) {
      lock.releaseWithOutcome(hasFailed, cleared);
    } else {
      lock.releaseSoon();
    }
  }
}
