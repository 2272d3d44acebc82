import java.io.IOException;
import java.io.InterruptedIOException;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.hadoop.fs.LocalFileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.mapreduce.TaskAttemptContext;
import org.apache.parquet.hadoop.ParquetOutputCommitter;

/** Local files that behave like those of an object store: times cannot be set, and some renames take long. */
public final class SlowFileSystem extends LocalFileSystem {
  /** A commit renames in parallel. With one monitor for each directory, it still takes a second for each file. */
  private static final Map<Path, Object> MONITORS = new ConcurrentHashMap<>();

  /** A committer that Libra's plug-in does not know. */
  public static final class OwnCommitter extends ParquetOutputCommitter {
    public OwnCommitter(Path directory, TaskAttemptContext context) throws IOException {
      super(directory, context);
    }
  }

  @Override
  public void setTimes(Path path, long modified, long accessed) {}

  /** It takes a second to publish a file or partition whose name begins with {@code slow}. */
  @Override
  public boolean rename(Path from, Path to) throws IOException {
    boolean publishes = !to.toString().contains("/_temporary/") && !to.toString().contains("/.spark-staging");
    if (publishes && to.getName().startsWith("slow")) {
      try {
        synchronized (MONITORS.computeIfAbsent(to.getParent(), it -> new Object())) {
          Thread.sleep(1_000);
        }
      } catch (InterruptedException error) {
        throw new InterruptedIOException("the rename of " + from + " was interrupted");
      }
    }
    return super.rename(from, to);
  }
}
