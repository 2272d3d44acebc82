package org.libra.spark.launch;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.nio.file.StandardOpenOption.APPEND;
import static java.nio.file.StandardOpenOption.CREATE;

import java.io.File;
import java.io.IOException;
import java.io.OutputStream;
import java.io.UncheckedIOException;
import java.lang.ProcessBuilder.Redirect;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import java.util.stream.Stream;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Starts, watches and stops the user's batch program, which runs in a separate process.
 *
 * <p>A wrapper shell script starts the program and writes its exit code to a file. So if the
 * batch's driver is killed, a replacement driver can still read the exit code. The batch's
 * directory holds that file, the program's output and its working directory.
 */
public final class BatchProgram {
  private static final Logger LOG = LoggerFactory.getLogger(BatchProgram.class);

  /**
   * The wrapper script. It writes its own pid to a file, runs the program, and writes the exit code
   * to another file. It must start no other process, because {@link #terminate} treats every child
   * of the script as part of the program.
   */
  private static final String SCRIPT =
      """
      echo $$ >pid
      cd program && "$@" >>../log 2>&1
      echo $? >../exit
      """;

  /**
   * The files in a batch's directory, in the order of deletion. The marker file {@code started} is
   * deleted last, because it keeps a replacement driver from running the program again.
   */
  private static final List<String> FILES =
      List.of(
          "program",
          BatchFiles.STORE,
          "files.log",
          "agent.jar",
          "conf",
          "tokens",
          "tokens.new",
          "log",
          "pid",
          "exit",
          "application",
          "driver.log",
          "driver.out",
          "started");

  private static final long POLL_MS = 50;

  /** How long to wait for the exit code file after the wrapper script has exited. */
  private static final long EXIT_CODE_WITHIN_MS = 2_000;

  /** How long to wait for the wrapper script to write its pid file. A busy machine can be slow. */
  private static final long PROCESS_ID_WITHIN_MS = 60_000;

  /** How long the program may take to end after SIGTERM. */
  private static final long END_WITHIN_MS = 10_000;

  /**
   * The exit code that is reported if the program disappeared and its real exit code is not known.
   */
  public static final int UNKNOWN_EXIT_CODE = -1;

  private final Path directory;

  /** The wrapper script's process; null if an earlier driver started the script. */
  private final Process started;

  private BatchProgram(Path directory, Process started) {
    this.directory = directory;
    this.started = started;
  }

  /** Returns the program's working directory. */
  static Path workDirectory(Path directory) {
    return directory.resolve("program");
  }

  /**
   * Creates an empty working directory for the program. It first deletes any files that a killed
   * driver has left there.
   */
  public static Path createEmptyWorkDirectory(Path directory) throws IOException {
    delete(workDirectory(directory));
    return Files.createDirectories(workDirectory(directory));
  }

  /** Returns the file with the program's standard output and standard error. */
  public static Path logFile(Path directory) {
    return directory.resolve("log");
  }

  /**
   * Writes Spark's settings into a file that only this user can read. The settings can contain
   * secrets, which all users could see on a command line.
   */
  public static Path writeSparkConfFile(Path directory, Map<String, String> settings)
      throws IOException {
    Properties conf = new Properties();
    conf.putAll(settings);
    Path file = createPrivateFile(directory.resolve("conf"));
    try (OutputStream out = Files.newOutputStream(file)) {
      conf.store(out, null);
    }
    return file;
  }

  /** Returns the file with Hadoop's tokens. The program and its child processes read it. */
  public static Path tokenFile(Path directory) {
    return directory.resolve("tokens");
  }

  /** Replaces the {@link #tokenFile} in one step. */
  public static void writeTokens(Path directory, byte[] tokens) throws IOException {
    Path next = Files.write(createPrivateFile(directory.resolve("tokens.new")), tokens);
    Files.move(next, tokenFile(directory), StandardCopyOption.ATOMIC_MOVE);
  }

  private static Path createPrivateFile(Path file) throws IOException {
    Files.deleteIfExists(file);
    return Files.createFile(
        file, PosixFilePermissions.asFileAttribute(PosixFilePermissions.fromString("rw-------")));
  }

  /**
   * Returns the program that an earlier driver started in this directory, or null if there is none.
   */
  public static BatchProgram startedByEarlierDriver(Path directory) {
    return Files.exists(mark(directory)) ? new BatchProgram(directory, null) : null;
  }

  /**
   * Returns the marker file that is created just before the program starts. If it exists, no driver
   * starts the program again.
   */
  private static Path mark(Path directory) {
    return directory.resolve("started");
  }

  /**
   * Starts the program.
   *
   * @param environment the variables that the program gets in addition to those of this process
   */
  public static BatchProgram start(
      Path directory, List<String> command, Map<String, String> environment) throws IOException {
    ProcessBuilder builder = new ProcessBuilder("sh", "-c", SCRIPT, "libra-batch");
    builder.command().addAll(command);
    builder.directory(directory.toFile());
    builder.redirectOutput(Redirect.DISCARD).redirectError(Redirect.DISCARD);
    isolate(builder, directory, environment);
    Files.createFile(mark(directory));
    return new BatchProgram(directory, builder.start());
  }

  /**
   * Runs a setup command in the program's working directory. Waits until the command exits or the
   * batch is stopped. If the command fails, its output is appended to the batch's log.
   */
  public static void runSetupCommand(
      Path directory,
      List<String> command,
      Map<String, String> environment,
      BooleanSupplier isStopped)
      throws IOException, InterruptedException {
    Path output = directory.resolve("files.log");
    ProcessBuilder builder =
        new ProcessBuilder(command).directory(workDirectory(directory).toFile());
    builder.redirectErrorStream(true).redirectOutput(output.toFile());
    isolate(builder, directory, environment);
    Process process = builder.start();
    while (!process.waitFor(POLL_MS, TimeUnit.MILLISECONDS)) {
      if (isStopped.getAsBoolean()) {
        Stream.concat(process.descendants(), Stream.of(process.toHandle()))
            .toList()
            .forEach(ProcessHandle::destroyForcibly);
        return;
      }
    }
    if (process.exitValue() != 0) {
      try (OutputStream log = Files.newOutputStream(logFile(directory), CREATE, APPEND)) {
        Files.copy(output, log);
      }
    }
  }

  /** Appends a message to the batch's log, with the prefix {@code [Libra]}. */
  public static void appendToLog(Path directory, String line) throws IOException {
    Files.writeString(logFile(directory), BatchLog.LIBRA_PREFIX + line + "\n", CREATE, APPEND);
  }

  /**
   * Sets up a child process: adds the program's environment, removes the driver's secret, and
   * redirects stdin from /dev/null.
   */
  private static void isolate(
      ProcessBuilder builder, Path directory, Map<String, String> environment) {
    builder.redirectInput(new File("/dev/null"));
    builder.environment().remove(CoordinatorClient.SECRET_ENV_VAR);
    builder.environment().putAll(environment);
    builder.environment().put(BatchListener.DIRECTORY, directory.toString());
  }

  /**
   * Waits until all processes of the program have ended. Returns the exit code, which is 128 + n
   * after signal n, or {@link #UNKNOWN_EXIT_CODE}.
   */
  public int waitFor() {
    int exitCode = awaitExitCode();
    // Python processes can outlive the program's JVM, so they are ended here. Even SIGKILL takes
    // time, and Libra takes the driver's last report as proof that no process is left.
    while (!processes().isEmpty()) {
      terminate();
    }
    return exitCode;
  }

  private int awaitExitCode() {
    long goneSince = 0;
    while (true) {
      Optional<Long> exitCode = number("exit");
      if (exitCode.isPresent()) {
        return exitCode.get().intValue();
      }
      if (process() != null) {
        goneSince = 0;
      } else if (goneSince == 0) {
        goneSince = Threads.monotonicMillis();
      } else if (Threads.monotonicMillis() - goneSince
          > (hasBegun() ? EXIT_CODE_WITHIN_MS : PROCESS_ID_WITHIN_MS)) {
        return UNKNOWN_EXIT_CODE;
      }
      Threads.sleep(POLL_MS);
    }
  }

  /**
   * Reads the number in one of the wrapper script's files, such as its pid. Returns empty if the
   * script has not finished writing the file.
   */
  private Optional<Long> number(String file) {
    try {
      return Optional.of(Files.readString(directory.resolve(file)))
          .filter(it -> it.endsWith("\n"))
          .map(String::trim)
          .map(Long::valueOf);
    } catch (IOException notWritten) {
      return Optional.empty();
    }
  }

  /**
   * Returns whether the wrapper script's process is known: this driver started it, or its pid file
   * exists.
   */
  private boolean hasBegun() {
    return started != null || number("pid").isPresent();
  }

  /**
   * Returns the wrapper script's process; null if the script has exited or its pid is not known
   * yet.
   */
  private ProcessHandle process() {
    if (started != null) {
      return started.isAlive() ? started.toHandle() : null;
    }
    return number("pid").flatMap(ProcessHandle::of).filter(ProcessHandle::isAlive).orElse(null);
  }

  /** Ends all processes of the program, first with SIGTERM and then with SIGKILL. */
  public synchronized void terminate() {
    List<ProcessHandle> all = processes();
    if (all.isEmpty()) {
      return;
    }
    LOG.info("ending {} processes of the batch", all.size());
    // Signal every process, because Spark does not forward SIGTERM to Python.
    all.forEach(ProcessHandle::destroy);
    long until = Threads.monotonicMillis() + END_WITHIN_MS;
    while (all.stream().anyMatch(ProcessHandle::isAlive) && Threads.monotonicMillis() < until) {
      Threads.sleep(POLL_MS);
    }
    Stream.concat(all.stream(), processes().stream()).forEach(ProcessHandle::destroyForcibly);
  }

  /** Returns the program's processes, including orphans, but not the wrapper script. */
  private List<ProcessHandle> processes() {
    if (!hasBegun()) {
      // Return no processes until the wrapper script's pid is known. The script could otherwise be
      // mistaken for a process of the program.
      return List.of();
    }
    ProcessHandle script = process();
    // Use the wrapper script's descendants only while the script runs. After it has exited, an
    // unrelated process may have the same pid.
    boolean isRunning = script != null && number("exit").isEmpty();
    Stream<ProcessHandle> descendants = isRunning ? script.descendants() : Stream.empty();
    Stream<ProcessHandle> byEnvironment =
        ProcessHandle.allProcesses().filter(this::hasInheritedDirectory);
    return Stream.concat(descendants, byEnvironment)
        .filter(it -> !it.equals(script))
        .distinct()
        .toList();
  }

  /**
   * Returns whether a process belongs to this batch: it has inherited the environment variable that
   * contains the path of the batch's directory. This works only on Linux.
   */
  private boolean hasInheritedDirectory(ProcessHandle process) {
    try {
      byte[] environment =
          Files.readAllBytes(Path.of("/proc", Long.toString(process.pid()), "environ"));
      return List.of(new String(environment, UTF_8).split("\0"))
          .contains(BatchListener.DIRECTORY + "=" + directory);
    } catch (IOException notReadable) {
      return false;
    }
  }

  /** Deletes the files of a program that has ended, and the directory if it is empty then. */
  public static void deleteFiles(Path directory) {
    FILES.forEach(name -> delete(directory.resolve(name)));
    // Delete the batch's directory if it is empty. This fails harmlessly if a Spark worker keeps
    // its
    // own files there.
    directory.toFile().delete();
  }

  private static void delete(Path fileOrDirectory) {
    try (Stream<Path> all = Files.walk(fileOrDirectory)) {
      all.sorted(Comparator.reverseOrder()).map(Path::toFile).forEach(File::delete);
    } catch (IOException | UncheckedIOException noSuchFile) {
      LOG.debug("nothing to delete", noSuchFile);
    }
  }
}
