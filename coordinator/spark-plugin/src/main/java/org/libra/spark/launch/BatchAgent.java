package org.libra.spark.launch;

import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.jar.Attributes;
import java.util.jar.JarEntry;
import java.util.jar.JarOutputStream;
import java.util.jar.Manifest;
import org.apache.spark.sql.catalyst.CurrentUserContext;
import org.libra.spark.common.HadoopLogin;

/**
 * A Java agent that prepares the main thread of a batch's program. It runs before {@code
 * spark-submit}, so it also works for programs without a SparkContext.
 *
 * <p>The agent's jar contains only this class and {@link HadoopLogin}, so this class must not use
 * other classes of the plug-in.
 */
public final class BatchAgent implements Thread.UncaughtExceptionHandler {
  /** The environment variable with the name of the batch's user. */
  public static final String USER_ENV_VAR = "SPARK_LIBRA_USER";

  private static final long TOKEN_POLL_MS = 2_000;

  private BatchAgent() {}

  /** The JVM calls this in the main thread. */
  public static void premain(String arguments) throws IOException {
    Thread.currentThread().setUncaughtExceptionHandler(new BatchAgent());
    // All threads inherit the user from the main thread, including those that handle calls from
    // Python.
    CurrentUserContext.CURRENT_USER().set(System.getenv(USER_ENV_VAR));
    if (HadoopLogin.USER != null) {
      Path tokens = Path.of(System.getenv(HadoopLogin.TOKEN_FILE));
      HadoopLogin.logIn();
      HadoopLogin.useTokens(Files.readAllBytes(tokens));
      Thread renewal = new Thread(() -> followTokens(tokens), "libra-tokens");
      renewal.setDaemon(true);
      renewal.start();
    }
  }

  /** The batch's driver replaces the file before its tokens expire. */
  private static void followTokens(Path file) {
    try {
      while (true) {
        Thread.sleep(TOKEN_POLL_MS);
        HadoopLogin.useTokens(Files.readAllBytes(file));
      }
    } catch (IOException | InterruptedException error) {
      System.err.println("[Libra] cannot refresh the program's Hadoop tokens: " + error);
    }
  }

  /**
   * Exits the JVM when the main thread fails. Otherwise the program's other threads could keep the
   * batch running.
   */
  @Override
  public void uncaughtException(Thread main, Throwable error) {
    try {
      main.getThreadGroup().uncaughtException(main, error);
    } finally {
      System.exit(1);
    }
  }

  /** Writes the agent's jar. Returns the option for the JVM, quoted for {@code spark-submit}. */
  public static String writeJar(Path jar) throws IOException {
    Manifest manifest = new Manifest();
    manifest.getMainAttributes().put(Attributes.Name.MANIFEST_VERSION, "1.0");
    manifest.getMainAttributes().putValue("Premain-Class", BatchAgent.class.getName());
    try (JarOutputStream out = new JarOutputStream(Files.newOutputStream(jar), manifest)) {
      for (Class<?> part : List.of(BatchAgent.class, HadoopLogin.class)) {
        String entry = part.getName().replace('.', '/') + ".class";
        try (InputStream in = part.getResourceAsStream("/" + entry)) {
          out.putNextEntry(new JarEntry(entry));
          in.transferTo(out);
        }
      }
    }
    return "\"-javaagent:" + jar.toString().replace("\\", "\\\\").replace("\"", "\\\"") + "\"";
  }
}
