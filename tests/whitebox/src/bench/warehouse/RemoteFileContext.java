import example.remote.RemoteFileSystem;
import java.io.IOException;
import java.net.URI;
import java.net.URISyntaxException;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.DelegateToFileSystem;
import org.apache.hadoop.fs.FileAlreadyExistsException;
import org.apache.hadoop.fs.Path;

/** {@link RemoteFileSystem} for Hadoop's other API, with which Delta writes its log. */
public final class RemoteFileContext extends DelegateToFileSystem {
  public RemoteFileContext(URI uri, Configuration conf) throws IOException, URISyntaxException {
    super(uri, new RemoteFileSystem(), conf, uri.getScheme(), false);
  }

  /** The superclass would start processes to look for symbolic links. */
  @Override
  public void renameInternal(Path from, Path to, boolean overwrite) throws IOException {
    if (overwrite) {
      fsImpl.delete(to, false);
    }
    if (!fsImpl.rename(from, to)) {
      throw new FileAlreadyExistsException(to.toString());
    }
  }
}
