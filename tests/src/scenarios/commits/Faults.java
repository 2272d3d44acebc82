import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import org.apache.hadoop.fs.FSDataOutputStream;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.LocalFileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.permission.FsPermission;
import org.apache.hadoop.hdfs.DistributedFileSystem;
import org.apache.hadoop.security.AccessControlException;
import org.apache.hadoop.util.Progressable;
import org.apache.spark.TaskContext;

/** The real file systems, which ask `faults.py` whether a call of the driver is to fail. */
public final class Faults {
  private static final ThreadLocal<Boolean> IS_IN_STEP = ThreadLocal.withInitial(() -> false);
  private static Socket socket;
  private static BufferedReader answers;

  private interface Call<T> {
    T run() throws IOException;
  }

  private static synchronized String ask(int port, String step) throws IOException {
    if (socket == null) {
      socket = new Socket(InetAddress.getLoopbackAddress(), port);
      socket.setTcpNoDelay(true);
      answers =
          new BufferedReader(
              new InputStreamReader(socket.getInputStream(), StandardCharsets.UTF_8));
    }
    socket.getOutputStream().write((step + "\n").getBytes(StandardCharsets.UTF_8));
    return answers.readLine();
  }

  private static <T> T step(FileSystem fs, String name, Object paths, Call<T> call)
      throws IOException {
    if (IS_IN_STEP.get() || TaskContext.get() != null || !paths.toString().contains("/tables/")) {
      return call.run();
    }
    String fault = ask(fs.getConf().getInt("faults.port", 0), name + "\t" + paths);
    if ("refused".equals(fault)) {
      throw new AccessControlException("injected fault");
    }
    if ("before".equals(fault)) {
      throw new IOException("injected fault");
    }
    IS_IN_STEP.set(true);
    try {
      T result = call.run();
      if ("after".equals(fault)) {
        if (result instanceof FSDataOutputStream file) {
          file.close();
        }
        throw new IOException("injected fault: the answer is lost");
      }
      return result;
    } finally {
      IS_IN_STEP.set(false);
    }
  }

  public static final class Local extends LocalFileSystem {
    @Override
    public boolean rename(Path from, Path to) throws IOException {
      return step(this, "rename", from + "\t" + to, () -> super.rename(from, to));
    }

    @Override
    public boolean delete(Path path, boolean recursive) throws IOException {
      return step(this, "delete", path, () -> super.delete(path, recursive));
    }

    @Override
    public boolean mkdirs(Path path) throws IOException {
      return step(this, "mkdirs", path, () -> super.mkdirs(path));
    }

    @Override
    public FileStatus[] listStatus(Path path) throws IOException {
      return step(this, "list", path, () -> super.listStatus(path));
    }

    @Override
    public FileStatus getFileStatus(Path path) throws IOException {
      return step(this, "status", path, () -> super.getFileStatus(path));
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
      return step(
          this,
          "create",
          path,
          () -> super.create(path, mode, overwrite, buffer, copies, block, progress));
    }
  }

  public static final class Hdfs extends DistributedFileSystem {
    @Override
    public boolean rename(Path from, Path to) throws IOException {
      return step(this, "rename", from + "\t" + to, () -> super.rename(from, to));
    }

    @Override
    public boolean delete(Path path, boolean recursive) throws IOException {
      return step(this, "delete", path, () -> super.delete(path, recursive));
    }

    @Override
    public boolean mkdirs(Path path) throws IOException {
      return step(this, "mkdirs", path, () -> super.mkdirs(path));
    }

    @Override
    public FileStatus[] listStatus(Path path) throws IOException {
      return step(this, "list", path, () -> super.listStatus(path));
    }

    @Override
    public FileStatus getFileStatus(Path path) throws IOException {
      return step(this, "status", path, () -> super.getFileStatus(path));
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
      return step(
          this,
          "create",
          path,
          () -> super.create(path, mode, overwrite, buffer, copies, block, progress));
    }
  }
}
