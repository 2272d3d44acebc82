package org.libra.spark.tables;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.function.Supplier;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.Path;
import org.libra.spark.cancel.LockWaits;
import org.libra.spark.locks.LockPlace;
import org.libra.spark.locks.RegistryClient;
import org.libra.spark.usage.OperationTracker;

/**
 * A lock among all Spark servers and batches. It is taken in this process first, then in Libra's
 * registry, and then in files if the {@link LockPlace} has some.
 *
 * <p>A process that stands still loses the lock, unless it has called {@link #beginPublishing}.
 */
public final class ClusterLock implements AutoCloseable {
  private static final TableLocks IN_PROCESS = new TableLocks();

  /** Coordinators refuse the report of a batch with a longer name, so it would wait for ever. */
  private static final int MAX_NAME_BYTES = 8 << 10;

  private final LockPlace place;
  private TableLocks.Handle inProcess;
  private FileSystemLock inFiles;
  private RegistryClient.Lock inRegistry;

  private ClusterLock(LockPlace place) {
    this.place = place;
  }

  /**
   * Waits for a lock, or until the statement is cancelled. The same thread must close the lock.
   *
   * @param lockFolder gives the folder for the lock's files; null if no older plug-in takes this
   *     lock
   */
  public static ClusterLock take(
      String name, boolean isExclusive, Supplier<Path> lockFolder, Configuration conf)
      throws IOException {
    return take(name, isExclusive, lockFolder, conf, LockPlace.current());
  }

  /**
   * Takes a lock on something that only this process knows, such as a table of its in-memory
   * catalog.
   */
  static ClusterLock takeInProcess(String name, boolean isExclusive) throws IOException {
    return take(name, isExclusive, null, null, new LockPlace(null, false));
  }

  private static ClusterLock take(
      String name,
      boolean isExclusive,
      Supplier<Path> lockFolder,
      Configuration conf,
      LockPlace place)
      throws IOException {
    if (place.registry() != null && name.getBytes(StandardCharsets.UTF_8).length > MAX_NAME_BYTES) {
      throw new IOException("cannot lock a name of more than " + MAX_NAME_BYTES + " bytes");
    }
    ClusterLock lock = new ClusterLock(place);
    try {
      LockWaits.await(() -> lock.acquire(name, isExclusive, lockFolder, conf));
      return lock;
    } catch (Throwable error) {
      lock.close();
      throw error;
    }
  }

  @SuppressWarnings("try")
  private void acquire(
      String name, boolean isExclusive, Supplier<Path> lockFolder, Configuration conf)
      throws IOException, InterruptedException {
    TableLocks.Handle handle = IN_PROCESS.newHandle(name, isExclusive);
    handle.take();
    inProcess = handle;
    if (place.registry() != null) {
      inRegistry = place.registry().request(name, isExclusive);
      try (OperationTracker.LockWaitScope wait =
          OperationTracker.beginLockWait(name, inRegistry::waitsFor)) {
        inRegistry.awaitGrant();
      }
    }
    // Files come last. A waiter there would take a paused owner's lock away, even in its commit.
    if (place.hasFiles() && lockFolder != null) {
      Path folder = lockFolder.get();
      inFiles = FileSystemLock.take(name, folder.getFileSystem(conf), folder, isExclusive);
    }
  }

  /**
   * Call this before the first delete or rename. From then on the registry frees the lock only if
   * this process has died, or an operator says so.
   *
   * @throws IOException if the lock is lost
   */
  public void beginPublishing() throws IOException {
    if (inRegistry != null) {
      LockWaits.await(inRegistry::beginPublishing);
    }
    checkStillHeld();
  }

  /** Throws if the lock is known to be lost. */
  public void checkStillHeld() throws IOException {
    if (inFiles != null) {
      inFiles.checkStillHeld();
    }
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
    if (inFiles != null) {
      inFiles.release();
    }
  }
}
