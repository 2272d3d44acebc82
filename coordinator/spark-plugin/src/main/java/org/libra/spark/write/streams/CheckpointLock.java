package org.libra.spark.write.streams;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.concurrent.ConcurrentMap;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import org.apache.hadoop.fs.Path;
import org.libra.spark.common.Errors;
import org.libra.spark.registry.LockRegistries;
import org.libra.spark.registry.LockRegistryClient;
import org.libra.spark.registry.LockWaits;
import org.libra.spark.storage.Directories;
import org.libra.spark.write.locks.ClusterLock;
import org.sparkproject.guava.collect.MapMaker;

/**
 * Keeps all other streaming queries from a checkpoint directory. As for a commit, no timeout frees
 * the lock. Unlike a {@link ClusterLock}, it refuses a second user, and any thread can release it.
 */
final class CheckpointLock {
  /** Coordinators know the lock of a checkpoint by this prefix. */
  private static final String PREFIX = "checkpoint ";

  /**
   * How long to wait for the holder. A query that has just ended releases its lock a moment later.
   */
  private static final long GRACE_NANOS = TimeUnit.SECONDS.toNanos(5);

  private static final ConcurrentMap<String, Semaphore> IN_PROCESS =
      new MapMaker().weakValues().makeMap();

  private Semaphore inProcess;
  private LockRegistryClient.Lock inRegistry;

  /**
   * Takes the lock, or fails with {@code LIBRA_CHECKPOINT_IN_USE}. Waits while no coordinator
   * answers. Call {@link #release} also after a failure.
   *
   * @param directory the qualified path of the checkpoint
   */
  void take(String directory) throws IOException {
    // With its last slash, the name would also lock the checkpoints of others below the directory.
    String name = PREFIX + Directories.nameInRegistry(new Path(directory)).replaceFirst("/+$", "");
    if (name.getBytes(StandardCharsets.UTF_8).length > ClusterLock.MAX_NAME_BYTES) {
      throw new IOException(
          "cannot lock a checkpointLocation of more than "
              + (ClusterLock.MAX_NAME_BYTES - PREFIX.length())
              + " bytes");
    }
    LockRegistryClient registry = LockRegistries.OF_PROCESS.forWrite();
    LockWaits.awaitCancellably(
        () -> {
          Semaphore permit = IN_PROCESS.computeIfAbsent(name, it -> new Semaphore(1));
          if (!permit.tryAcquire(GRACE_NANOS, TimeUnit.NANOSECONDS)) {
            throw inUse(directory);
          }
          inProcess = permit;
          if (registry != null) {
            inRegistry = registry.requestLock(name, true);
            if (!inRegistry.tryAcquire(GRACE_NANOS)) {
              throw inUse(directory);
            }
            registry.awaitGrant(List.of(inRegistry), null);
          }
        });
  }

  /** The error names no holder, because that may be another user. */
  private static RuntimeException inUse(String directory) {
    return Errors.raise(
        "LIBRA_CHECKPOINT_IN_USE",
        "55006",
        "Another streaming query uses the checkpoint "
            + directory
            + ". Stop that query, or choose another checkpointLocation. If its Spark process has"
            + " died, an operator can help: libra admin locks list");
  }

  /** Throws if the lock is known to be lost. */
  void checkStillHeld() throws IOException {
    if (inRegistry != null) {
      inRegistry.checkStillHeld();
    }
  }

  /** Releases what was taken. Call this once. */
  void release() {
    if (inRegistry != null) {
      inRegistry.release();
    }
    if (inProcess != null) {
      inProcess.release();
    }
  }
}
