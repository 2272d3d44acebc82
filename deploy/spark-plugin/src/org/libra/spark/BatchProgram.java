package org.libra.spark;

import com.fasterxml.jackson.databind.JsonNode;
import java.io.File;
import java.io.IOException;
import java.io.OutputStream;
import java.io.UncheckedIOException;
import java.lang.ProcessBuilder.Redirect;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The program of a batch, which runs as a process of its own beside the driver.
 *
 * <p>A shell script is its parent, and keeps the exit code in a file. So the end of the program is known even if the driver
 * is killed. All files are in the folder of the batch: the program's working directory, its output and its exit code.
 */
final class BatchProgram {
  private static final Logger LOG = LoggerFactory.getLogger(BatchProgram.class);
  /** Runs the program, whose command line is in the arguments. */
  private static final String SCRIPT =
      """
      echo $$ >pid.new && mv pid.new pid
      cd program && "$@" >>../log 2>&1
      echo $? >../exit.new && mv ../exit.new ../exit
      """;

  /** Variables that belong to the driver. */
  private static final List<String> HIDDEN = List.of(Coordinators.SECRET, Coordinators.CERTIFICATES);
  private static final long POLL_MS = 50;
  /** After this time without the script's process, it will not write an exit code any more. */
  private static final long EXIT_CODE_WITHIN_MS = 2_000;
  /** On a busy machine, the script can take this long until it has written its process id. */
  private static final long PROCESS_ID_WITHIN_MS = 60_000;
  /** How long the program may take to end after SIGTERM. */
  private static final long END_WITHIN_MS = 10_000;

  /** The exit code of a program whose end nobody has seen. */
  static final int LOST = -1;

  private final Path folder;
  /** The script's process; null if an earlier driver has started it. */
  private final Process started;

  private BatchProgram(Path folder, Process started) {
    this.folder = folder;
    this.started = started;
  }

  /** The program's working directory. */
  static Path workFolder(Path folder) {
    return folder.resolve("program");
  }

  /** Standard output and standard error of the program. */
  static Path log(Path folder) {
    return folder.resolve("log");
  }

  /** Writes Spark's settings into a file that only this user can read. Some are secrets, and arguments are public. */
  static Path conf(Path folder, JsonNode settings) throws IOException {
    Properties conf = new Properties();
    settings.properties().forEach(setting -> conf.setProperty(setting.getKey(), setting.getValue().asText()));
    Path file = folder.resolve("conf");
    Files.deleteIfExists(file);
    Files.createFile(file, PosixFilePermissions.asFileAttribute(PosixFilePermissions.fromString("rw-------")));
    try (OutputStream out = Files.newOutputStream(file)) {
      conf.store(out, null);
    }
    return file;
  }

  /** The program that an earlier driver in this folder has started; null if it has started none. */
  static BatchProgram ofKilledDriver(Path folder) {
    return Files.exists(mark(folder)) ? new BatchProgram(folder, null) : null;
  }

  /** Exists from the moment before the program starts. With it, nobody starts the program again. */
  private static Path mark(Path folder) {
    return folder.resolve("started");
  }

  /** @param environment what the program gets in addition to this process's own variables */
  static BatchProgram start(Path folder, List<String> command, Map<String, String> environment)
      throws IOException {
    ProcessBuilder builder = new ProcessBuilder("sh", "-c", SCRIPT, "libra-batch");
    builder.command().addAll(command);
    builder.directory(folder.toFile());
    builder.redirectInput(new File("/dev/null"));
    builder.redirectOutput(Redirect.DISCARD).redirectError(Redirect.DISCARD);
    builder.environment().keySet().removeAll(HIDDEN);
    builder.environment().putAll(environment);
    Files.createFile(mark(folder));
    return new BatchProgram(folder, builder.start());
  }

  /** Waits for the end. Returns the exit code; 128 + n if signal n has ended the program; {@link #LOST}. */
  int await() throws IOException {
    int exitCode = awaitExitCode();
    // Python can outlive its JVM. So if end() is at work, this waits until all processes have ended.
    synchronized (this) {
      return exitCode;
    }
  }

  private int awaitExitCode() throws IOException {
    long goneSince = 0;
    while (true) {
      Path exit = folder.resolve("exit");
      if (Files.exists(exit)) {
        return Integer.parseInt(Files.readString(exit).trim());
      }
      if (process() != null) {
        goneSince = 0;
      } else if (goneSince == 0) {
        goneSince = Clock.now();
      } else if (Clock.now() - goneSince > (hasBegun() ? EXIT_CODE_WITHIN_MS : PROCESS_ID_WITHIN_MS)) {
        return LOST;
      }
      Clock.sleep(POLL_MS);
    }
  }

  private Path processIdFile() {
    return folder.resolve("pid");
  }

  /** Whether the script's process is known. */
  private boolean hasBegun() {
    return started != null || Files.exists(processIdFile());
  }

  /** The script's process, which waits for the program; null if it has ended, or is not known yet. */
  private ProcessHandle process() {
    if (started != null) {
      return started.isAlive() ? started.toHandle() : null;
    }
    try {
      long id = Long.parseLong(Files.readString(processIdFile()).trim());
      return ProcessHandle.of(id).filter(ProcessHandle::isAlive).orElse(null);
    } catch (IOException notStarted) {
      return null;
    }
  }

  /** Ends all processes of the program: asks them first, and then kills them. */
  synchronized void end() {
    ProcessHandle script = process();
    if (script == null) {
      return;
    }
    List<ProcessHandle> all = processes(script);
    LOG.info("ending {} processes of the batch", all.size());
    // Spark does not pass the signal on to Python.
    all.forEach(ProcessHandle::destroy);
    long until = Clock.now() + END_WITHIN_MS;
    while (all.stream().anyMatch(ProcessHandle::isAlive) && Clock.now() < until) {
      Clock.sleep(POLL_MS);
    }
    Stream.concat(all.stream(), processes(script).stream()).forEach(ProcessHandle::destroyForcibly);
  }

  private static List<ProcessHandle> processes(ProcessHandle script) {
    return script.descendants().toList();
  }

  /** Deletes the files of a program that has ended, and the folder if it is empty then. */
  static void clean(Path folder) {
    for (String name : List.of("program", "conf", "log", "pid", "exit", "application", "driver.log", "driver.out", "started")) {
      try (Stream<Path> all = Files.walk(folder.resolve(name))) {
        all.sorted(Comparator.reverseOrder()).map(Path::toFile).forEach(File::delete);
      } catch (IOException | UncheckedIOException noSuchFile) {
        LOG.debug("nothing to delete", noSuchFile);
      }
    }
    // This fails in a folder of Spark's worker, which has files of its own.
    folder.toFile().delete();
  }

  /** The time for measuring intervals, and pauses. */
  static final class Clock {
    private Clock() {}

    /** Milliseconds. */
    static long now() {
      return TimeUnit.NANOSECONDS.toMillis(System.nanoTime());
    }

    static void sleep(long ms) {
      try {
        Thread.sleep(ms);
      } catch (InterruptedException stopped) {
        Thread.currentThread().interrupt();
      }
    }
  }
}
