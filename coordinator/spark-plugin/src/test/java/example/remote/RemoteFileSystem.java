package example.remote;

import java.io.File;
import java.io.FileNotFoundException;
import java.io.IOException;
import java.net.URI;
import java.nio.file.FileSystemException;
import java.nio.file.Files;
import java.nio.file.attribute.PosixFileAttributes;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.ArrayList;
import java.util.List;
import org.apache.commons.io.function.IOSupplier;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FSDataInputStream;
import org.apache.hadoop.fs.FSDataOutputStream;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.RawLocalFileSystem;
import org.apache.hadoop.fs.permission.FsAction;
import org.apache.hadoop.fs.permission.FsPermission;
import org.apache.hadoop.util.Progressable;

/**
 * Serves local files as {@code SCHEME://store/PATH}, and reports each call to {@link RemoteCalls}.
 * The plug-in treats the scheme {@code webhdfs} like HDFS, and {@code oss} like an object store.
 */
public class RemoteFileSystem extends RawLocalFileSystem {
  /** Hadoop's methods call each other. Only the outer call would reach a server. */
  private static final ThreadLocal<Boolean> IS_IN_CALL = ThreadLocal.withInitial(() -> false);

  private URI uri;

  private static <T> T remote(String name, Path path, IOSupplier<T> call) throws IOException {
    if (IS_IN_CALL.get()) {
      return call.get();
    }
    boolean isTask = Thread.currentThread().getName().startsWith("Executor task");
    RemoteCalls.record((isTask ? "task." : "file.") + name, path.toUri().getPath());
    IS_IN_CALL.set(true);
    try {
      T result = call.get();
      RemoteCalls.afterEffect.onCall((isTask ? "task." : "file.") + name, path.toUri().getPath());
      return result;
    } finally {
      IS_IN_CALL.remove();
    }
  }

  @Override
  public void initialize(URI name, Configuration conf) throws IOException {
    uri = URI.create(name.getScheme() + "://store");
    super.initialize(name, conf);
  }

  @Override
  public URI getUri() {
    return uri == null ? super.getUri() : uri;
  }

  @Override
  public String getScheme() {
    return getUri().getScheme();
  }

  @Override
  protected void checkPath(Path path) {}

  /** Does nothing, like {@link #setOwner}: Hadoop would start a process. */
  @Override
  public void setPermission(Path path, FsPermission permission) {}

  @Override
  public void setOwner(Path path, String user, String group) {}

  private FileStatus status(File file) throws IOException {
    try {
      var it = Files.readAttributes(file.toPath(), PosixFileAttributes.class);
      long time = it.lastModifiedTime().toMillis();
      Path path = new Path(getScheme(), "store", file.getPath());
      var mode = FsPermission.valueOf("-" + PosixFilePermissions.toString(it.permissions()));
      return new FileStatus(
          it.size(), it.isDirectory(), 1, 128 << 20, time, 0, mode, "spark", "spark", path);
    } catch (FileSystemException missing) {
      throw new FileNotFoundException(file.getPath());
    }
  }

  @Override
  public FileStatus getFileStatus(Path path) throws IOException {
    return remote("status", path, () -> status(pathToFile(path)));
  }

  @Override
  public boolean exists(Path path) throws IOException {
    return remote("status", path, () -> pathToFile(path).exists());
  }

  @Override
  public void access(Path path, FsAction action) throws IOException {
    remote("access", path, () -> status(pathToFile(path)));
  }

  @Override
  public FileStatus[] listStatus(Path path) throws IOException {
    return remote("list", path, () -> entriesOf(pathToFile(path)));
  }

  private FileStatus[] entriesOf(File directory) throws IOException {
    File[] files = directory.listFiles();
    if (files == null) {
      return new FileStatus[] {status(directory)};
    }
    List<FileStatus> entries = new ArrayList<>();
    for (File file : files) {
      try {
        entries.add(status(file));
      } catch (FileNotFoundException deleted) {
        // Another writer was faster.
      }
    }
    return entries.toArray(FileStatus[]::new);
  }

  @Override
  public FSDataInputStream open(Path path, int buffer) throws IOException {
    return remote("open", path, () -> super.open(path, buffer));
  }

  @Override
  public FSDataOutputStream create(
      Path path, boolean overwrite, int buffer, short replicas, long block, Progressable progress)
      throws IOException {
    return remote(
        "create", path, () -> super.create(path, overwrite, buffer, replicas, block, progress));
  }

  @Override
  public FSDataOutputStream create(
      Path path,
      FsPermission permission,
      boolean overwrite,
      int buffer,
      short replicas,
      long block,
      Progressable progress)
      throws IOException {
    return create(path, overwrite, buffer, replicas, block, progress);
  }

  /** Like HDFS, this fails without the parent directory. The superclass would copy the files. */
  @Override
  public boolean rename(Path from, Path to) throws IOException {
    File source = pathToFile(from);
    File given = pathToFile(to);
    return remote(
        "rename",
        to,
        () -> {
          File target = given.isDirectory() ? new File(given, source.getName()) : given;
          return !target.exists() && source.renameTo(target);
        });
  }

  @Override
  public boolean delete(Path path, boolean recursive) throws IOException {
    // Like HDFS, this removes an empty directory in one step.
    return remote(
        "delete",
        path,
        () ->
            recursive ? super.delete(path, true) : Files.deleteIfExists(pathToFile(path).toPath()));
  }

  @Override
  public boolean mkdirs(Path path) throws IOException {
    return remote("mkdirs", path, () -> super.mkdirs(path));
  }

  @Override
  public boolean mkdirs(Path path, FsPermission permission) throws IOException {
    return mkdirs(path);
  }
}
