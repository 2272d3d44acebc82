package org.libra.spark.write.locks;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.TreeSet;
import java.util.function.IntFunction;
import org.libra.spark.registry.LockRegistries;
import org.libra.spark.registry.LockRegistryClient;
import org.libra.spark.registry.LockWaits;
import org.libra.spark.usage.OperationTracker;

/**
 * A lock shared by all Spark servers and batches. It is taken in this process first, and then in
 * Libra's registry.
 *
 * <p>A process that stops responding loses the lock in the registry, unless it has a commit grant
 * for it.
 */
public final class ClusterLock implements AutoCloseable {
  static final InProcessLocks IN_PROCESS = new InProcessLocks();

  /**
   * The maximum length of a lock name. Coordinators reject a batch's request for a longer name, so
   * the batch would wait for the lock forever.
   */
  public static final int MAX_NAME_BYTES = 8 << 10;

  /** The most directories that one commit locks. With more, it locks their parents. */
  static final int MAX_DIRECTORIES = 32;

  /**
   * Once this process has this many locks, each commit takes only one. A batch may report at most
   * 1,000.
   */
  private static final int MANY_LOCKS = 400;

  private InProcessLocks.Request inProcess;
  private List<LockRegistryClient.Lock> inRegistry = List.of();

  private ClusterLock() {}

  /** Waits for a lock, or until the statement is cancelled. */
  public static ClusterLock take(String name, boolean isExclusive) throws IOException {
    return take(limit -> List.of(name), isExclusive, LockRegistries.OF_PROCESS.forWrite());
  }

  /**
   * Waits for a lock that covers these directories of a table. All are requested in one step, so
   * two such locks cannot deadlock. Each name ends with a slash.
   */
  public static ClusterLock takeDirectories(
      String table, Collection<String> directories, boolean isExclusive) throws IOException {
    return take(
        limit -> cover(table, directories, limit),
        isExclusive,
        LockRegistries.OF_PROCESS.forWrite());
  }

  /**
   * Returns at most {@code limit} directories that contain the given ones, and not each other. The
   * table's directory stands for those outside of it.
   */
  static List<String> cover(String table, Collection<String> directories, int limit) {
    if (directories.isEmpty()
        || directories.stream().anyMatch(it -> !it.startsWith(table) || isTooLong(it))) {
      return List.of(table);
    }
    List<String> names = new ArrayList<>();
    for (String name : new TreeSet<>(directories)) {
      if (names.isEmpty() || !name.startsWith(names.get(names.size() - 1))) {
        names.add(name);
      }
    }
    if (names.size() <= limit) {
      return names;
    }
    names.replaceAll(it -> it.substring(0, it.lastIndexOf('/', it.length() - 2) + 1));
    return cover(table, names, limit);
  }

  static boolean isTooLong(String name) {
    return name.getBytes(StandardCharsets.UTF_8).length > MAX_NAME_BYTES;
  }

  /**
   * Takes a lock on something that exists only in this process, such as a table of its in-memory
   * catalog.
   */
  static ClusterLock takeInProcess(String name, boolean isExclusive) throws IOException {
    return take(limit -> List.of(name), isExclusive, null);
  }

  private static ClusterLock take(
      IntFunction<List<String>> namesUpTo, boolean isExclusive, LockRegistryClient registry)
      throws IOException {
    ClusterLock lock = new ClusterLock();
    List<String> names;
    synchronized (IN_PROCESS) {
      names = namesUpTo.apply(IN_PROCESS.size() < MANY_LOCKS ? MAX_DIRECTORIES : 1);
      if (registry != null && names.stream().anyMatch(ClusterLock::isTooLong)) {
        throw new IOException(
            "cannot take the lock: its name is longer than " + MAX_NAME_BYTES + " bytes");
      }
      lock.inProcess = IN_PROCESS.request(names, isExclusive);
    }
    try {
      LockWaits.awaitCancellably(() -> lock.acquire(names, isExclusive, registry));
      return lock;
    } catch (Throwable error) {
      lock.close();
      throw error;
    }
  }

  @SuppressWarnings("try")
  private void acquire(List<String> names, boolean isExclusive, LockRegistryClient registry)
      throws IOException, InterruptedException {
    inProcess.awaitAcquired(Long.MAX_VALUE);
    if (registry != null) {
      inRegistry = registry.requestLocks(names, isExclusive);
    }
    for (int i = 0; i < inRegistry.size(); i++) {
      try (OperationTracker.LockWaitScope wait =
          OperationTracker.beginLockWait(names.get(i), inRegistry.get(i)::waitsFor)) {
        inRegistry.get(i).awaitAcquired();
      }
    }
  }

  /** Returns the parts of these locks that are in the registry, to ask for a commit grant. */
  public static List<LockRegistryClient.Lock> inRegistry(Collection<ClusterLock> locks) {
    return locks.stream().flatMap(it -> it.inRegistry.stream()).toList();
  }

  /** Throws if the lock is known to be lost. */
  public void checkStillHeld() throws IOException {
    for (LockRegistryClient.Lock lock : inRegistry) {
      lock.checkStillHeld();
    }
  }

  @Override
  public void close() {
    if (!inRegistry.isEmpty()) {
      inRegistry.get(0).client().release(inRegistry);
    }
    inProcess.release();
  }
}
