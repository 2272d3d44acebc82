import java.io.IOException;
import java.io.InterruptedIOException;
import org.apache.hadoop.fs.LocalFileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.mapreduce.TaskAttemptContext;
import org.apache.parquet.hadoop.ParquetOutputCommitter;

/** Local files that behave like those of an object store: times cannot be set, and some renames take long. */
public final class SlowFileSystem extends LocalFileSystem {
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
        Thread.sleep(1_000);
      } catch (InterruptedException error) {
        throw new InterruptedIOException("the rename of " + from + " was interrupted");
      }
    }
    return super.rename(from, to);
  }
}
