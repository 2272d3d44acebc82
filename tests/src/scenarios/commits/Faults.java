import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import org.apache.hadoop.fs.FSDataOutputStream;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.security.AccessControlException;
import org.apache.spark.TaskContext;

/** Asks `faults.py` whether a call of the driver to a file system is to fail. */
final class Faults {
  private static final ThreadLocal<Boolean> IS_IN_STEP = ThreadLocal.withInitial(() -> false);
  private static Socket socket;
  private static BufferedReader answers;

  interface Call<T> {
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

  static <T> T step(FileSystem fs, String name, Object paths, Call<T> call)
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
}
