import java.io.File;
import java.io.IOException;
import java.util.concurrent.locks.LockSupport;
import java.util.regex.Pattern;
import org.apache.hadoop.fs.FSDataOutputStream;
import org.apache.hadoop.fs.LocalFileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.permission.FsPermission;
import org.apache.hadoop.util.Progressable;
import org.apache.spark.TaskContext;

/**
 * Holds the next task that creates a data file, if the file `hold` exists in the directory of the setting `hold.directory`.
 * The task renames that file to `held`, and continues when `main.py` has deleted it.
 *
 * <p>In the same way, `pause` and `paused` hold a commit of plain files after its next move of a visible file or directory.
 */
public final class HoldingFileSystem extends LocalFileSystem {
  private static final Pattern VISIBLE = Pattern.compile("/pairs[.]db(/[^/._][^/]*)+$");

  @Override
  public FSDataOutputStream create(
      Path path,
      FsPermission mode,
      boolean overwrite,
      int buffer,
      short copies,
      long block,
      Progressable progress)
      throws IOException {
    if (TaskContext.get() != null && !path.toString().contains("/_delta_log/")) {
      waitIfAsked("hold", "held");
    }
    return super.create(path, mode, overwrite, buffer, copies, block, progress);
  }

  @Override
  public boolean rename(Path from, Path to) throws IOException {
    if (!VISIBLE.matcher(from.toString()).find() && !VISIBLE.matcher(to.toString()).find()) {
      return super.rename(from, to);
    }
    // A commit moves its files on several threads.
    synchronized (HoldingFileSystem.class) {
      boolean isMoved = super.rename(from, to);
      waitIfAsked("pause", "paused");
      return isMoved;
    }
  }

  private void waitIfAsked(String request, String answer) {
    String directory = getConf().get("hold.directory");
    File waiting = new File(directory, answer);
    if (new File(directory, request).renameTo(waiting)) {
      while (waiting.exists()) {
        LockSupport.parkNanos(5_000_000);
      }
    }
  }
}
