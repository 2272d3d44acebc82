package org.libra.spark.formats;

import java.nio.file.FileAlreadyExistsException;
import java.util.function.Consumer;
import java.util.regex.Pattern;
import org.apache.hadoop.fs.Path;
import org.libra.spark.cancel.CancellableWrite;
import org.libra.spark.common.Errors;
import org.libra.spark.tables.ClusterLock;
import org.libra.spark.tables.Folders;

/**
 * Keeps servers from overwriting each other's Delta commits, and tells {@link CancellableWrite}
 * when a commit begins.
 *
 * <p>Delta commits by creating the next numbered file in the table's log. On S3 and on local disks
 * it first checks that the file does not exist, and then writes it. Two servers can both pass the
 * check, and the second then overwrites the first one's commit. This class locks the file's name,
 * so the second server finds the file and tries the next number.
 */
public final class DeltaCommits {
  /**
   * Matches the name of a commit file: the commit number, followed by an id if a catalog
   * coordinates the commits.
   */
  private static final Pattern COMMIT_FILE = Pattern.compile("[0-9]{20}([.][^.]+)?[.]json");

  /** These file systems need no lock, because they let only one writer create a given file. */
  private static final Pattern SAFE_FILES = Pattern.compile("(hdfs|viewfs|abfss?|gs):.*");

  private DeltaCommits() {}

  /**
   * Called before Delta writes a file to a table's log. Returns a callback to run after the write.
   */
  public static Consumer<Throwable> beginLogFileWrite(Path file) {
    if (!COMMIT_FILE.matcher(file.getName()).matches()) {
      return afterWrite(() -> {}, () -> {});
    }
    Runnable release = () -> {};
    try {
      String name = Folders.nameInRegistry(file.getParent()) + file.getName();
      if (!SAFE_FILES.matcher(name).matches()) {
        ClusterLock lock = ClusterLock.take(name, true);
        release = lock::close;
        lock.beginPublishing();
      }
      return afterWrite(release, CancellableWrite.beginCommit());
    } catch (Exception error) {
      release.run();
      throw Errors.throwUnchecked(error);
    }
  }

  private static Consumer<Throwable> afterWrite(Runnable release, Runnable allowCancel) {
    return failure -> {
      release.run();
      // If the file exists, another writer committed first and this attempt changed nothing. Allow
      // cancellation again, because Delta's retry may have to wait for a lock.
      if (failure instanceof FileAlreadyExistsException) {
        allowCancel.run();
      }
      if (failure != null) {
        throw Errors.throwUnchecked(failure);
      }
    };
  }
}
