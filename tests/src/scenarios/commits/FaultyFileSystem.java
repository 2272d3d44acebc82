import java.io.IOException;
import org.apache.hadoop.fs.FSDataOutputStream;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.permission.FsPermission;
import org.apache.hadoop.util.Progressable;

/** A real file system with faults. `mod.rs` compiles a copy with another superclass for each scheme. */
public final class FaultyFileSystem extends org.apache.hadoop.fs.LocalFileSystem {
  @Override
  public boolean rename(Path from, Path to) throws IOException {
    return Faults.step(this, "rename", from + "\t" + to, () -> super.rename(from, to));
  }

  @Override
  public boolean delete(Path path, boolean recursive) throws IOException {
    return Faults.step(this, "delete", path, () -> super.delete(path, recursive));
  }

  @Override
  public boolean mkdirs(Path path) throws IOException {
    return Faults.step(this, "mkdirs", path, () -> super.mkdirs(path));
  }

  @Override
  public FileStatus[] listStatus(Path path) throws IOException {
    return Faults.step(this, "list", path, () -> super.listStatus(path));
  }

  @Override
  public FileStatus getFileStatus(Path path) throws IOException {
    return Faults.step(this, "status", path, () -> super.getFileStatus(path));
  }

  /** s3a answers this without {@link #getFileStatus}. */
  @Override
  public boolean exists(Path path) throws IOException {
    return Faults.step(this, "status", path, () -> super.exists(path));
  }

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
    return Faults.step(
        this,
        "create",
        path,
        () -> super.create(path, mode, overwrite, buffer, copies, block, progress));
  }
}
