package org.libra.spark.write.locks;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.Collection;
import java.util.List;
import java.util.Objects;
import org.libra.spark.scheduling.usage.OperationTracker;
import org.libra.spark.write.locks.registry.LockRegistries;
import org.libra.spark.write.locks.registry.LockRegistryClient;
import org.libra.spark.write.locks.registry.LockWaits;

/**
 * A lock shared by all Spark servers and batches. It is taken in this process first, and then in
 * Libra's registry.
 *
 * <p>A process that stops responding loses the lock in the registry, unless it has a commit grant
 * for it.
 */
public final class ClusterLock implements AutoCloseable {
  private static final InProcessLocks IN_PROCESS = new InProcessLocks();

  /**
   * The maximum length of a lock name. Coordinators reject a batch's request for a longer name, so
   * the batch would wait for the lock forever.
   */
  public static final int MAX_NAME_BYTES = 8 << 10;

  private InProcessLocks.Handle inProcess;
  private LockRegistryClient.Lock inRegistry;

  private ClusterLock() {}

  /** Waits for a lock, or until the statement is cancelled. The same thread must close the lock. */
  public static ClusterLock take(String name, boolean isExclusive) throws IOException {
    return take(name, isExclusive, LockRegistries.OF_PROCESS.forWrite());
  }

  /**
   * Takes a lock on something that exists only in this process, such as a table of its in-memory
   * catalog.
   */
  static ClusterLock takeInProcess(String name, boolean isExclusive) throws IOException {
    return take(name, isExclusive, null);
  }

  private static ClusterLock take(String name, boolean isExclusive, LockRegistryClient registry)
      throws IOException {
    if (registry != null && name.getBytes(StandardCharsets.UTF_8).length > MAX_NAME_BYTES) {
      throw new IOException(
          "cannot take the lock: its name is longer than " + MAX_NAME_BYTES + " bytes");
    }
    ClusterLock lock = new ClusterLock();
    try {
      LockWaits.awaitCancellably(() -> lock.acquire(name, isExclusive, registry));
      return lock;
    } catch (Throwable error) {
      lock.close();
      throw error;
    }
  }

  @SuppressWarnings("try")
  private void acquire(String name, boolean isExclusive, LockRegistryClient registry)
      throws IOException, InterruptedException {
    InProcessLocks.Handle handle = IN_PROCESS.newHandle(name, isExclusive);
    handle.take();
    inProcess = handle;
    if (registry != null) {
      inRegistry = registry.requestLock(name, isExclusive);
      try (OperationTracker.LockWaitScope wait =
          OperationTracker.beginLockWait(name, inRegistry::waitsFor)) {
        inRegistry.awaitAcquired();
      }
    }
  }

  /** Returns the parts of these locks that are in the registry, to ask for a commit grant. */
  public static List<LockRegistryClient.Lock> inRegistry(Collection<ClusterLock> locks) {
    return locks.stream().map(it -> it.inRegistry).filter(Objects::nonNull).toList();
  }

  /** Throws if the lock is known to be lost. */
  public void checkStillHeld() throws IOException {
    if (inRegistry != null) {
      inRegistry.checkStillHeld();
    }
  }

  @Override
  public void close() {
    if (inRegistry != null) {
      inRegistry.release();
    }
    if (inProcess != null) {
      inProcess.release();
    }
  }
}
