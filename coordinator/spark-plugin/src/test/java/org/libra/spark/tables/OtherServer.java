package org.libra.spark.tables;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.Path;

/**
 * Another Spark server that has a lock, as a process of its own. So a test can suspend or kill it.
 */
final class OtherServer implements AutoCloseable {
  private final Process process;
  private final BufferedReader output;

  /** Starts it and waits until it has a shared lock. */
  OtherServer(Path folder) throws IOException {
    process =
        new ProcessBuilder(
                ProcessHandle.current().info().command().orElse("java"),
                "-XX:TieredStopAtLevel=1",
                "-cp",
                System.getProperty("java.class.path"),
                OtherServer.class.getName(),
                folder.toString())
            .redirectError(ProcessBuilder.Redirect.INHERIT)
            .start();
    output =
        new BufferedReader(new InputStreamReader(process.getInputStream(), StandardCharsets.UTF_8));
    output.readLine();
  }

  /** Sends a signal, such as {@code STOP}. */
  void signal(String name) throws IOException, InterruptedException {
    new ProcessBuilder("kill", "-" + name, String.valueOf(process.pid()))
        .inheritIO()
        .start()
        .waitFor();
  }

  /** Lets it check its lock. Returns the error; "none" if it still has the lock. */
  String check() throws IOException {
    process.getOutputStream().close();
    return output.readLine();
  }

  @Override
  public void close() {
    process.destroyForcibly();
  }

  public static void main(String[] arguments) throws Exception {
    Path folder = new Path(arguments[0]);
    FileSystemLock lock =
        FileSystemLock.take("orders", folder.getFileSystem(new Configuration()), folder, false);
    System.out.println("ready");
    System.in.read();
    try {
      lock.checkStillHeld();
      System.out.println("none");
    } catch (IOException error) {
      System.out.println(error.getMessage());
    }
    System.exit(0);
  }
}
