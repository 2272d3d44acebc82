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
 * Makes the commits of Delta tables safe between servers, and their cancellation exact.
 *
 * <p>Delta commits by creating the next file of the table's log. On S3 and on local disks it first
 * looks whether that file exists, and then writes it. Two servers can both find none, and the
 * second then replaces the commit of the first. Under a lock on the file's name, the second finds
 * the file and tries the next number.
 */
public final class DeltaCommits {
  /** The number of a commit. An id follows it if a catalog coordinates the commits. */
  private static final Pattern COMMIT_FILE = Pattern.compile("[0-9]{20}([.][^.]+)?[.]json");

  /** These file systems refuse the second writer of a file by themselves. */
  private static final Pattern SAFE_FILES = Pattern.compile("(hdfs|viewfs|abfss?|gs):.*");

  private DeltaCommits() {}

  /** Runs before Delta writes a file of a table's log. Returns what must run afterwards. */
  public static Consumer<Throwable> beginLogFileWrite(Path file) {
    if (!COMMIT_FILE.matcher(file.getName()).matches()) {
      return afterWrite(() -> {}, () -> {});
    }
    Runnable release = () -> {};
    try {
      String name = Folders.nameInRegistry(file.getParent()) + file.getName();
      if (!SAFE_FILES.matcher(name).matches()) {
        ClusterLock lock = ClusterLock.take(name, true, null, null);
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
      // Another commit was first. The next attempt may have to wait for a lock.
      if (failure instanceof FileAlreadyExistsException) {
        allowCancel.run();
      }
      if (failure != null) {
        throw Errors.throwUnchecked(failure);
      }
    };
  }
}
