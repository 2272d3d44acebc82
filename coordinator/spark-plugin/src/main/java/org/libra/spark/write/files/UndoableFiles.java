package org.libra.spark.write.files;

import java.io.File;
import java.io.FileNotFoundException;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.file.AtomicMoveNotSupportedException;
import java.nio.file.Files;
import java.nio.file.StandardCopyOption;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Collectors;
import org.apache.commons.lang3.function.FailableBooleanSupplier;
import org.apache.commons.lang3.function.FailableConsumer;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.security.AccessControlException;
import org.libra.spark.common.ParallelCalls;
import org.libra.spark.storage.Directories;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Makes the visible changes of a commit, and remembers them, so that a failed commit can leave the
 * table as it was. Several threads can change different paths at once.
 *
 * <p>A delete only moves the old files into a directory of the job. {@link #finish} deletes that
 * directory in one call, which HDFS allows or refuses as a whole. Object stores would have to copy
 * each file. So there, and outside of the table's directory, a delete is final.
 */
public final class UndoableFiles {
  private static final Logger LOG = LoggerFactory.getLogger(UndoableFiles.class);

  /** The directory with a job's replaced files has this prefix, followed by the job's id. */
  static final String REPLACED = "replaced-";

  /** One rename. If it is not confirmed, the call has failed, but may still have taken effect. */
  private record Rename(Path hidden, boolean isConfirmed) {}

  private final FileSystem fs;
  private final Path table;
  private volatile Path replacedFiles;
  private final Set<Path> exclusive;
  private final Runnable checkLocks;

  // The changes, by their visible path. Each is recorded before it begins.
  private final Map<Path, Rename> published = new ConcurrentHashMap<>();
  private final Map<Path, Rename> movedAside = new ConcurrentHashMap<>();
  private final Set<Path> newDirectories = ConcurrentHashMap.newKeySet();
  private Set<Path> newMarkers = Set.of();

  /** The number of changes that cannot be undone. */
  private final AtomicInteger finalChanges = new AtomicInteger();

  /** Whether a rename has timed out or was interrupted. It could take effect after the undo. */
  private volatile boolean hasAbandonedCall;

  private int replacedCount;

  /**
   * Begins a commit. All paths must be qualified.
   *
   * @param exclusive the directories that no other job commits to meanwhile
   * @param checkLocks runs before each change, in any thread, and throws if the job has lost a lock
   */
  public UndoableFiles(
      FileSystem fs, Path table, String jobId, Set<Path> exclusive, Runnable checkLocks) {
    this.fs = fs;
    this.table = table;
    this.replacedFiles = new Path(table, JobDirectory.TEMPORARY_DIRECTORY + "/" + REPLACED + jobId);
    this.exclusive = exclusive;
    this.checkLocks = checkLocks;
  }

  /** Returns whether no other job commits to this path, or below it. */
  boolean isExclusive(Path path) {
    return Directories.isInAny(exclusive, path);
  }

  /** Moves a staged file or directory to a path that does not exist. */
  void publish(Path staged, Path target) throws IOException {
    FailableBooleanSupplier<IOException> call = () -> fs.rename(staged, target);
    // The undo of another job can remove a shared parent while it is empty.
    if (!rename(published, target, staged, call)) {
      String action = "rename " + staged + " to " + target;
      require(!fs.exists(target), action);
      require(fs.mkdirs(target.getParent()) && rename(published, target, staged, call), action);
    }
  }

  private boolean rename(
      Map<Path, Rename> log, Path visible, Path hidden, FailableBooleanSupplier<IOException> call)
      throws IOException {
    checkLocks.run();
    log.put(visible, new Rename(hidden, false));
    try {
      boolean isRenamed = call.getAsBoolean();
      log.put(visible, new Rename(hidden, isRenamed));
      return isRenamed;
    } catch (FileNotFoundException missing) {
      return false;
    } catch (AccessControlException refused) {
      log.remove(visible);
      throw refused;
    } catch (InterruptedIOException abandoned) {
      hasAbandonedCall = true;
      throw abandoned;
    }
  }

  /** Deletes a file or a whole directory of the file system {@code owner}, if it exists. */
  public void delete(FileSystem owner, Path path) throws IOException {
    if (Directories.hasAtomicRename(fs)
        && Directories.isSameOrAncestor(table, path.getParent())
        && moveAside(path)) {
      return;
    }
    checkLocks.run();
    finalChanges.incrementAndGet();
    try {
      if (!owner.delete(path, true)) {
        require(!owner.exists(path), "delete " + path);
        finalChanges.decrementAndGet();
      }
    } catch (AccessControlException refused) {
      finalChanges.decrementAndGet();
      throw refused;
    }
  }

  /**
   * Replaces the table's path, which is a file or a symbolic link, with an empty directory. This
   * must be the first change.
   *
   * @param aside a new directory outside of the table, for all that the commit replaces
   */
  public void replaceTableWithDirectory(Path aside) throws IOException {
    replacedFiles = aside;
    if (!Directories.hasAtomicRename(fs) || !moveAside(table)) {
      delete(fs, table);
    }
    createDirectory(table);
  }

  /** Returns false if the path is on another local disk. */
  private boolean moveAside(Path path) throws IOException {
    // The custom location of one partition can be the default location of another.
    if (movedAside.containsKey(path)) {
      return true;
    }
    Path aside = nextAside();
    try {
      if (!rename(movedAside, path, aside, () -> renameAtomically(path, aside))) {
        require(!fs.exists(path), "replace " + path);
      }
      return true;
    } catch (AtomicMoveNotSupportedException otherDisk) {
      movedAside.remove(path);
      return false;
    }
  }

  private synchronized Path nextAside() throws IOException {
    if (replacedCount == 0) {
      JobDirectory.createInTemporaryDirectory(
          fs, replacedFiles, () -> Directories.create(fs, replacedFiles));
    }
    return new Path(replacedFiles, String.valueOf(replacedCount++));
  }

  private boolean renameAtomically(Path from, Path to) throws IOException {
    if (!"file".equals(fs.getUri().getScheme()) || !local(from).isDirectory()) {
      return fs.rename(from, to);
    }
    // If a local rename fails, Hadoop copies the directory and deletes as much of it as it can.
    Files.move(local(from).toPath(), local(to).toPath(), StandardCopyOption.ATOMIC_MOVE);
    return true;
  }

  private static File local(Path path) {
    return new File(path.toUri().getPath());
  }

  /** Creates a directory that the caller has found missing. */
  void createDirectory(Path directory) throws IOException {
    checkLocks.run();
    // An object store cannot check that a directory is empty and remove it in one step.
    if (Directories.hasAtomicRename(fs) || isExclusive(directory)) {
      newDirectories.add(directory);
    }
    require(fs.mkdirs(directory), "create " + directory);
  }

  /** Creates the marker {@code _SUCCESS}, or renews it. */
  public void markSuccess() throws IOException {
    checkLocks.run();
    Path marker = new Path(table, JobDirectory.SUCCESS);
    if (!Directories.hasAtomicRename(fs)) {
      finalChanges.incrementAndGet();
    } else if (!fs.exists(marker)) {
      newMarkers = Set.of(marker);
    }
    try {
      fs.create(marker).close();
    } catch (IOException error) {
      // Another job is creating the marker, or it belongs to another user. It is empty, so it can
      // stay.
      if (!fs.exists(marker)) {
        throw error;
      }
    }
  }

  /** Call this before a change that bypasses this class. */
  public void beginFinalChange() {
    checkLocks.run();
    finalChanges.incrementAndGet();
  }

  /**
   * Ends a commit whose new files are all in place, and deletes the old ones.
   *
   * @throws AccessControlException if the user may not delete them all. Call {@link #undo} then
   */
  public void finish() throws AccessControlException {
    try {
      if (replacedCount > 0) {
        require(fs.delete(replacedFiles, true), "delete " + replacedFiles);
      }
    } catch (IOException error) {
      if (error instanceof AccessControlException refused && finalChanges.get() == 0) {
        throw refused;
      }
      // The table is complete, and a later write removes the directory.
      LOG.warn("cannot remove the replaced files of {}", table, error);
    }
  }

  /**
   * Takes back as many changes as it can. No call may be in flight. Returns whether the table is as
   * before the commit.
   */
  public boolean undo() {
    if (finalChanges.get() > 0) {
      return false;
    }
    boolean wasInterrupted = Thread.interrupted();
    Comparator<Integer> upwards = Comparator.reverseOrder();
    boolean isUndone =
        undoAll(
            newMarkers,
            upwards,
            it -> require(fs.delete(it, false) || !fs.exists(it), "remove " + it));
    isUndone &= undoAll(published.keySet(), upwards, this::unpublish);
    // An empty directory has no rows, so a failure to remove it does no harm.
    undoAll(newDirectories, upwards, it -> Directories.removeIfEmpty(fs, it));
    isUndone &= undoAll(movedAside.keySet(), upwards.reversed(), this::restore);
    if (replacedCount > 0) {
      undoAll(Set.of(replacedFiles), upwards, it -> Directories.removeIfEmpty(fs, it));
    }
    if (wasInterrupted) {
      Thread.currentThread().interrupt();
    }
    return isUndone && !hasAbandonedCall;
  }

  private void unpublish(Path target) throws IOException {
    Rename rename = published.get(target);
    if (rename.isConfirmed() || fs.exists(target)) {
      boolean isOurs = rename.isConfirmed() || !fs.exists(rename.hidden());
      // A TRUNCATE or DROP can have removed the file already.
      require(isOurs && (fs.delete(target, true) || !fs.exists(target)), "remove " + target);
    }
  }

  private void restore(Path path) throws IOException {
    Rename rename = movedAside.get(path);
    if (rename.isConfirmed() || (!fs.exists(path) && fs.exists(rename.hidden()))) {
      require(!fs.exists(path), "restore " + path);
      // The undo of another job can remove a shared parent while it is empty.
      require(
          fs.rename(rename.hidden(), path)
              || (fs.mkdirs(path.getParent()) && fs.rename(rename.hidden(), path)),
          "restore " + path);
    }
  }

  /**
   * Applies a step to each path, one depth at a time. Paths of equal depth are handled in parallel.
   * A failed step does not stop the others, and makes this method return false.
   */
  private boolean undoAll(
      Set<Path> paths, Comparator<Integer> depthOrder, FailableConsumer<Path, IOException> step) {
    Map<Integer, List<Path>> byDepth = paths.stream().collect(Collectors.groupingBy(Path::depth));
    AtomicBoolean isUndone = new AtomicBoolean(true);
    try {
      for (int depth : byDepth.keySet().stream().sorted(depthOrder).toList()) {
        ParallelCalls.forEach(
            byDepth.get(depth),
            path -> {
              // Without its locks, the job could harm the files of another writer.
              checkLocks.run();
              try {
                step.accept(path);
              } catch (IOException | RuntimeException error) {
                if (isUndone.getAndSet(false)) {
                  LOG.warn("cannot undo a step of a commit to {}", table, error);
                }
              }
            });
      }
      return isUndone.get();
    } catch (IOException | RuntimeException error) {
      LOG.warn("the undo of a commit to {} has stopped", table, error);
      return false;
    }
  }

  /** Returns the directory with the files that the commit has replaced; null if there are none. */
  public Path replacedFiles() {
    return replacedCount > 0 ? replacedFiles : null;
  }

  static void require(boolean hasSucceeded, String action) throws IOException {
    if (!hasSucceeded) {
      throw new IOException("the file system refuses to " + action);
    }
  }
}
