package org.libra.spark.launch;

import java.io.IOException;
import java.io.OutputStream;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Runs a shell script that restarts the batch's driver if the driver is killed. The new driver gets
 * the id of the old one, so Libra treats them as the same driver.
 */
public final class BatchWatchdog {
  private static final Logger LOG = LoggerFactory.getLogger(BatchWatchdog.class);

  /**
   * The watchdog script. It blocks on a pipe from the driver. If it reads a line, the driver has
   * finished normally. If it reads EOF, the driver was killed, and the script starts a new one.
   */
  private static final String SCRIPT =
      """
      read -r _ && exit
      exec </dev/null
      for _ in 1 2 3 4 5 6 7 8 9 10; do
        "$SPARK_LIBRA_JAVA" -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp "$SPARK_LIBRA_CLASS_PATH" "$@" && exit
        sleep 1
      done
      """;

  private final OutputStream pipe;

  private BatchWatchdog(OutputStream pipe) {
    this.pipe = pipe;
  }

  /** Starts the watchdog script. If that fails, the batch runs without a watchdog. */
  public static BatchWatchdog start(
      Path directory, String classPath, Class<?> driver, List<String> driverArguments) {
    ProcessBuilder builder =
        new ProcessBuilder("sh", "-c", SCRIPT, "libra-guard", driver.getName());
    builder.command().addAll(driverArguments);
    builder.directory(directory.toFile());
    builder.redirectErrorStream(true).redirectOutput(directory.resolve("driver.log").toFile());
    Map<String, String> environment = builder.environment();
    environment.put(
        "SPARK_LIBRA_JAVA", Path.of(System.getProperty("java.home"), "bin", "java").toString());
    environment.put("SPARK_LIBRA_CLASS_PATH", classPath);
    try {
      return new BatchWatchdog(builder.start().getOutputStream());
    } catch (IOException error) {
      LOG.warn("cannot start the watchdog that replaces this driver if it is killed", error);
      return noOp();
    }
  }

  /**
   * Returns a watchdog that does nothing. A restarted driver needs no watchdog of its own, because
   * the script that restarted it is still watching.
   */
  public static BatchWatchdog noOp() {
    return new BatchWatchdog(OutputStream.nullOutputStream());
  }

  /** Ends the script, so that it starts no further driver. */
  public void stop() {
    try {
      pipe.write('\n');
      pipe.close();
    } catch (IOException scriptWasKilled) {
      LOG.debug("the watchdog of this driver has already exited", scriptWasKilled);
    }
  }
}
