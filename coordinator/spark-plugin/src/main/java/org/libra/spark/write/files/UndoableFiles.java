package org.libra.spark.write.files;

import java.io.File;
import java.io.IOException;
import java.io.OutputStream;
import java.nio.file.AtomicMoveNotSupportedException;
import java.nio.file.Files;
import java.nio.file.StandardCopyOption;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import org.apache.hadoop.fs.FSDataOutputStream;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.FilterFileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.permission.FsPermission;
import org.apache.hadoop.security.AccessControlException;
import org.apache.hadoop.util.Progressable;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The file system through which a job commits. It remembers each visible change, so that a failed
 * commit can leave the table as it was.
 *
 * <p>A delete only moves the old files into a directory of the job. {@link #finish} deletes that
 * directory in one call, which HDFS allows or refuses as a whole. Object stores would have to copy
 * each file. So there, and outside of the table's directory, a delete is final.
 */
public final class UndoableFiles extends FilterFileSystem {
  private static final Logger LOG = LoggerFactory.getLogger(UndoableFiles.class);

  private interface Undo {
    void run() throws IOException;
  }

  /** Removes a new directory. An empty directory has no rows, so a failure does no harm. */
  private interface EmptyDirectory extends Undo {}

  private final Path table;
  private final List<Path> jobDirectories;
  private final Path replacedFiles;
  private final Runnable checkLocks;

  /** What takes each change back, the last change first. */
  private final Deque<Undo> undos = new ArrayDeque<>();

  private int replacedCount;
  private boolean isFinal;
  private boolean isOnlyWriter = true;

  /**
   * Begins a commit. All paths must be qualified.
   *
   * @param jobDirectories the directories that readers do not see, and that end with the job
   * @param replacedFiles a new directory for the old files, on the table's file system
   * @param checkLocks runs before each change, and throws if the job has lost a lock
   */
  public UndoableFiles(
      FileSystem fs,
      Path table,
      List<Path> jobDirectories,
      Path replacedFiles,
      Runnable checkLocks) {
    super(fs);
    this.table = table;
    this.jobDirectories = jobDirectories;
    this.replacedFiles = replacedFiles;
    this.checkLocks = checkLocks;
  }

  /**
   * Call this if other jobs can append to the table at the same time. An undo then deletes no
   * directory that has files, because they could be another job's.
   */
  public void expectOtherWriters() {
    isOnlyWriter = false;
  }

  private boolean isVisible(Path path) {
    Path qualified = fs.makeQualified(path);
    return jobDirectories.stream()
        .noneMatch(directory -> Directories.isSameOrAncestor(directory, qualified));
  }

  @Override
  public boolean rename(Path from, Path to) throws IOException {
    checkLocks.run();
    if (!isVisible(to)) {
      return fs.rename(from, to);
    }
    // A call that fails may have had its effect.
    undos.push(
        () -> {
          if (fs.exists(to)) {
            require(!fs.exists(from) && fs.delete(to, isOnlyWriter), "remove " + to);
          }
        });
    boolean isRenamed;
    try {
      isRenamed = fs.rename(from, to);
    } catch (AccessControlException refused) {
      undos.pop();
      throw refused;
    }
    if (isRenamed) {
      undos.pop();
      undos.push(() -> require(fs.delete(to, isOnlyWriter), "remove " + to));
    }
    return isRenamed;
  }

  @Override
  public boolean delete(Path path, boolean recursive) throws IOException {
    checkLocks.run();
    if (!isVisible(path)) {
      return fs.delete(path, recursive);
    }
    if (Directories.hasAtomicRename(fs)) {
      if (!fs.exists(path)) {
        return false;
      }
      if (Directories.isSameOrAncestor(table, fs.makeQualified(path).getParent())
          && moveAside(path)) {
        return true;
      }
    }
    boolean wasFinal = isFinal;
    isFinal = true;
    try {
      return fs.delete(path, recursive);
    } catch (AccessControlException refused) {
      isFinal = wasFinal;
      throw refused;
    }
  }

  /** Returns false if the path is on another local disk. */
  private boolean moveAside(Path path) throws IOException {
    if (replacedCount == 0) {
      Directories.create(fs, replacedFiles);
    }
    Path aside = new Path(replacedFiles, String.valueOf(replacedCount++));
    boolean isLocalDirectory = "file".equals(fs.getUri().getScheme()) && local(path).isDirectory();
    undos.push(
        () -> {
          if (!fs.exists(path)) {
            require(fs.rename(aside, path), "restore " + path);
          }
        });
    if (!isLocalDirectory) {
      require(fs.rename(path, aside), "replace " + path);
    } else {
      // If a local rename fails, Hadoop copies the directory and deletes as much of it as it can.
      try {
        Files.move(local(path).toPath(), local(aside).toPath(), StandardCopyOption.ATOMIC_MOVE);
      } catch (AtomicMoveNotSupportedException otherDisk) {
        return false;
      }
    }
    undos.pop();
    undos.push(() -> require(!fs.exists(path) && fs.rename(aside, path), "restore " + path));
    return true;
  }

  private static File local(Path path) {
    return new File(path.toUri().getPath());
  }

  @Override
  public boolean mkdirs(Path directory) throws IOException {
    if (Directories.hasAtomicRename(fs) && isVisible(directory)) {
      noteMissing(directory);
    }
    return fs.mkdirs(directory);
  }

  private void noteMissing(Path directory) throws IOException {
    if (directory != null && !fs.exists(directory)) {
      noteMissing(directory.getParent());
      undos.push((EmptyDirectory) () -> Directories.removeIfEmpty(fs, directory));
    }
  }

  /** Hadoop calls this for the marker {@code _SUCCESS}. */
  @Override
  public FSDataOutputStream create(
      Path file,
      FsPermission permission,
      boolean overwrite,
      int bufferSize,
      short replication,
      long blockSize,
      Progressable progress)
      throws IOException {
    boolean exists = Directories.hasAtomicRename(fs) && fs.exists(file);
    if (!Directories.hasAtomicRename(fs)) {
      isFinal |= isVisible(file);
    } else if (isVisible(file) && !exists) {
      undos.push(() -> require(fs.delete(file, false) || !fs.exists(file), "remove " + file));
    }
    try {
      return fs.create(file, permission, overwrite, bufferSize, replication, blockSize, progress);
    } catch (AccessControlException refused) {
      if (!exists || !file.getName().equals(JobDirectory.SUCCESS)) {
        throw refused;
      }
      // The marker belongs to the user of an earlier write. It is empty, so it can stay.
      return new FSDataOutputStream(OutputStream.nullOutputStream(), null);
    }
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
      if (error instanceof AccessControlException refused && !isFinal) {
        throw refused;
      }
      // The table is complete, and a later write removes the directory.
      LOG.warn("cannot remove the replaced files of {}", table, error);
    }
  }

  /** Takes back as many changes as it can. Returns whether the table is as before the commit. */
  public boolean undo() {
    if (isFinal) {
      return false;
    }
    boolean isUndone = true;
    for (Undo undo : undos) {
      try {
        // Without its locks, the job could harm the files of another writer.
        checkLocks.run();
        undo.run();
      } catch (IOException | RuntimeException error) {
        LOG.warn("cannot undo a step of a commit to {}", table, error);
        isUndone &= undo instanceof EmptyDirectory;
      }
    }
    try {
      if (replacedCount > 0) {
        Directories.removeIfEmpty(fs, replacedFiles);
      }
    } catch (IOException error) {
      LOG.warn("cannot remove an empty directory in {}", table, error);
    }
    return isUndone;
  }

  /** Returns the directory with the files that the commit has replaced; null if there are none. */
  public Path replacedFiles() {
    return replacedCount > 0 ? replacedFiles : null;
  }

  private static void require(boolean hasSucceeded, String action) throws IOException {
    if (!hasSucceeded) {
      throw new IOException("the file system refuses to " + action);
    }
  }
}
