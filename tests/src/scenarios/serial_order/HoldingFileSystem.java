import java.io.File;
import java.io.IOException;
import java.util.concurrent.locks.LockSupport;
import org.apache.hadoop.fs.FSDataOutputStream;
import org.apache.hadoop.fs.LocalFileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.permission.FsPermission;
import org.apache.hadoop.util.Progressable;
import org.apache.spark.TaskContext;

/**
 * Holds the next task that creates a data file, if the file `hold` exists in the directory of the setting `hold.directory`.
 * The task renames that file to `held`, and continues when `main.py` has deleted it.
 */
public final class HoldingFileSystem extends LocalFileSystem {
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
      String directory = getConf().get("hold.directory");
      File held = new File(directory, "held");
      if (new File(directory, "hold").renameTo(held)) {
        while (held.exists()) {
          LockSupport.parkNanos(5_000_000);
        }
      }
    }
    return super.create(path, mode, overwrite, buffer, copies, block, progress);
  }
}
