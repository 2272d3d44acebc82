package org.libra.spark.launch;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.OutputStream;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.logging.log4j.Level;
import org.apache.logging.log4j.LogManager;
import org.apache.logging.log4j.core.Appender;
import org.apache.logging.log4j.core.LoggerContext;
import org.apache.logging.log4j.core.appender.OutputStreamAppender;
import org.apache.logging.log4j.core.layout.PatternLayout;
import org.apache.spark.api.plugin.PluginContext;

/**
 * Forwards an executor's stdout, stderr and logged warnings to the Spark driver, which prints them
 * into the batch's log. The executor's own log files still get everything.
 */
public final class ExecutorOutputForwarder {
  /** The prefix of each line that an executor sends. */
  static final String PREFIX = "[executor ";

  /**
   * The maximum number of bytes that one executor forwards. The batch's log has a size limit, and
   * must keep room for the program's own output.
   */
  private static final long MAX_BYTES = 1 << 20;

  private static final int MAX_LINE_BYTES = 8 << 10;

  private final PluginContext plugin;
  private final AtomicLong sentBytes = new AtomicLong();

  public ExecutorOutputForwarder(PluginContext plugin) {
    this.plugin = plugin;
  }

  public void install() {
    System.setOut(new PrintStream(new Lines(System.out), true, StandardCharsets.UTF_8));
    System.setErr(new PrintStream(new Lines(System.err), true, StandardCharsets.UTF_8));
    // Spark's logger keeps writing to the original System.err. So add an appender that forwards its
    // warnings too.
    if (LogManager.getContext(false) instanceof LoggerContext log) {
      PatternLayout layout = PatternLayout.newBuilder().withPattern("%p %c{1}: %m%n%ex").build();
      Appender appender =
          OutputStreamAppender.createAppender(
              layout, null, new Lines(OutputStream.nullOutputStream()), "libra", false, true);
      appender.start();
      log.getConfiguration().getRootLogger().addAppender(appender, Level.WARN, null);
      log.updateLoggers();
    }
  }

  private void send(ByteArrayOutputStream line) {
    long before = sentBytes.getAndAdd(line.size() + PREFIX.length());
    if (before > MAX_BYTES) {
      return;
    }
    boolean isLast = before + line.size() + PREFIX.length() > MAX_BYTES;
    String text =
        isLast
            ? "output limit reached; further output is only on the executor's machine"
            : line.toString(StandardCharsets.UTF_8);
    try {
      plugin.send(PREFIX + plugin.executorID() + "] " + text);
    } catch (IOException | RuntimeException programHasEnded) {
      sentBytes.set(MAX_BYTES + 1);
    }
  }

  /**
   * An output stream that writes through to another stream, and also sends each complete line to
   * the driver.
   */
  private final class Lines extends OutputStream {
    private final OutputStream next;
    private final ByteArrayOutputStream line = new ByteArrayOutputStream();

    Lines(OutputStream next) {
      this.next = next;
    }

    @Override
    public void write(int value) throws IOException {
      write(new byte[] {(byte) value}, 0, 1);
    }

    @Override
    public synchronized void write(byte[] bytes, int from, int length) throws IOException {
      next.write(bytes, from, length);
      for (int i = from; i < from + length && sentBytes.get() <= MAX_BYTES; i++) {
        if (bytes[i] == '\n') {
          send(line);
          line.reset();
        } else if (line.size() < MAX_LINE_BYTES) {
          line.write(bytes[i]);
        }
      }
    }

    @Override
    public void flush() throws IOException {
      next.flush();
    }
  }
}
