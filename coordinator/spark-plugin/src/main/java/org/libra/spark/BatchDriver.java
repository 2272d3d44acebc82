package org.libra.spark;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.io.InputStream;
import java.net.URISyntaxException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.apache.commons.codec.digest.DigestUtils;
import org.libra.spark.common.HadoopLogin;
import org.libra.spark.compat.SparkVersion;
import org.libra.spark.launch.BatchAgent;
import org.libra.spark.launch.BatchFiles;
import org.libra.spark.launch.BatchListener;
import org.libra.spark.launch.BatchLog;
import org.libra.spark.launch.BatchProgram;
import org.libra.spark.launch.BatchWatchdog;
import org.libra.spark.launch.CoordinatorClient;
import org.libra.spark.launch.DefaultFileSystem;
import org.libra.spark.launch.ExceptionExtractor;
import org.libra.spark.launch.Threads;
import org.libra.spark.launch.TokenRenewal;
import org.libra.spark.protocol.BatchMessages.FileToDownload;
import org.libra.spark.protocol.BatchMessages.Report;
import org.libra.spark.protocol.BatchMessages.Response;
import org.libra.spark.protocol.BatchMessages.SubmitCommand;
import org.libra.spark.protocol.Protocol;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The driver of a batch that Libra has launched.
 *
 * <p>Libra repeats a launch whose outcome is unknown, so a batch can have several drivers. Each
 * first asks a coordinator for permission. Only one gets it, and the others exit. The permitted
 * driver runs the user's program with {@code spark-submit} as a {@linkplain BatchProgram process of
 * its own}, replicates its {@linkplain BatchLog output} to Libra, and reports its end. If no
 * coordinator is reachable, the program keeps running, and the driver reports later.
 *
 * <p>Arguments: the batch's id, and the REST addresses of the coordinators, separated by commas. A
 * driver that replaces a killed one also gets that driver's name. The secret in {@code
 * SPARK_LIBRA_SECRET} proves that Libra launched this driver.
 */
public final class BatchDriver {
  private static final Logger LOG = LoggerFactory.getLogger(BatchDriver.class);

  /**
   * The environment variable with the pid of a process to watch. The driver exits when that process
   * exits. {@code libra dev} sets the variable to its own pid.
   */
  private static final String PARENT = "SPARK_LIBRA_PARENT";

  /**
   * The file name of the plug-in's jar in the program's working directory. Do not change it:
   * coordinators use this name on the spark-submit command line.
   */
  private static final String PLUGIN = "libra-spark.jar";

  /** The environment variable with options for the JVM of {@code spark-submit}. */
  private static final String JAVA_OPTIONS = "SPARK_SUBMIT_OPTS";

  /**
   * How long a new driver waits for permission to run the batch. If no coordinator answers in time,
   * the driver exits and Libra launches another one.
   */
  private static final long ADMISSION_WITHIN_MS = TimeUnit.MINUTES.toMillis(10);

  /** How long the driver keeps trying to report that the program has ended. */
  private static final long REPORT_WITHIN_MS = TimeUnit.DAYS.toMillis(7);

  /**
   * How long the driver tries to replicate the log to all assigned coordinators before it reports
   * the program's end. After that, one replica is enough.
   */
  private static final long REPLICATE_WITHIN_MS = TimeUnit.MINUTES.toMillis(1);

  /** The idle timeout of a download from a coordinator. */
  private static final Duration MAX_SILENCE = Duration.ofSeconds(60);

  private static final int MAX_DOWNLOADS = 10;
  private static final long PAUSE_MS = 500;
  private static final long LOG_PAUSE_MS = 200;

  /** How long the driver may take to stop after SIGTERM, before Spark's worker kills it. */
  private static final long STOP_WITHIN_MS = 9_000;

  private static final int MAX_LAST_BYTES = 64 << 10;

  /** The exit code of a program that was ended by SIGTERM. */
  private static final int STOPPED = 128 + 15;

  private final Path directory = Path.of("").toAbsolutePath();
  private final String path;
  private final String name;
  private final CoordinatorClient coordinators;
  private final BatchLog log;
  private final CountDownLatch isDone = new CountDownLatch(1);
  private final BatchWatchdog watchdog;
  private volatile BatchProgram program;
  private volatile boolean isStopped;
  private volatile boolean hasEnded;

  private BatchDriver(String id, String addresses, String earlier) throws Exception {
    path = "/spark/batches/" + id;
    name = earlier == null ? UUID.randomUUID().toString() : earlier;
    boolean isReplacement = earlier != null;
    List<String> next = List.of(id, addresses, name);
    watchdog =
        isReplacement
            ? BatchWatchdog.noOp()
            : BatchWatchdog.start(
                directory, plugin() + ":" + sparkHome() + "/jars/*", BatchDriver.class, next);
    coordinators = CoordinatorClient.ofDriver(addresses);
    log = new BatchLog(BatchProgram.logFile(directory), path, coordinators);
  }

  public static void main(String[] args) throws Exception {
    boolean isReplacement = args.length > 2;
    BatchDriver driver = new BatchDriver(args[0], args[1], isReplacement ? args[2] : null);
    driver.program = BatchProgram.startedByEarlierDriver(driver.directory);
    Threads.startDaemon("libra-parent", driver::endWithParent);
    // A driver that replaces a killed one waits longer for permission. The program may already be
    // running, and no other process can report its result.
    long withinMs = isReplacement ? REPORT_WITHIN_MS : ADMISSION_WITHIN_MS;
    Response admission = driver.untilAnswered(driver.report("starting"), withinMs);
    if (admission == null) {
      LOG.warn("no coordinator has answered");
      driver.stop();
      driver.watchdog.stop();
      System.exit(0);
    }
    if (!admission.mayContinue()) {
      LOG.info("this driver is not needed: another one runs the batch, or the batch has ended");
      driver.stop();
      driver.leave();
      System.exit(0);
    }
    driver.log.updateReplicasAndSizeLimit(admission);
    Runtime.getRuntime().addShutdownHook(new Thread(driver::stopOnSignal, "libra-stop"));
    Threads.startDaemon("libra-log", driver::replicateLog);
    Threads.startDaemon("libra-reports", driver::reportUntilEnd);
    driver.run(admission.submitCommand());
    driver.isDone.countDown();
    System.exit(0);
  }

  /**
   * Runs the program and reports its end.
   *
   * @param submit what to run; ignored if an earlier driver has started the program
   */
  private void run(SubmitCommand submit) throws InterruptedException {
    Outcome end;
    try {
      if (HadoopLogin.USER != null) {
        // If an earlier driver has started the program, it already has tokens. Do not wait for new
        // ones then, because that could delay the report of its end.
        new TokenRenewal(
                coordinators, path, name, file -> BatchProgram.writeTokens(directory, file))
            .start(() -> isStopped || program != null);
      }
      if (program == null) {
        start(submit);
      }
      end = endOf(program == null ? STOPPED : program.waitFor());
    } catch (IOException | IllegalArgumentException | SparkVersion.MismatchException error) {
      // An IllegalArgumentException means that a path, URL or variable is not valid here.
      LOG.error("the program did not start", error);
      end = new Outcome(1, List.of("the program did not start: " + error.getMessage()));
    }
    boolean isWanted = true;
    long since = Threads.monotonicMillis();
    while (isWanted && Threads.monotonicMillis() - since < REPORT_WITHIN_MS) {
      boolean isReplicated = log.bytesToReplicate() == 0 || log.tryReplicateAll();
      if (!isReplicated && Threads.monotonicMillis() - since < REPLICATE_WITHIN_MS) {
        // Send a heartbeat to get the current list of coordinators that store the log.
        Response answer = send(report("running"));
        if (answer != null && answer.mayContinue()) {
          log.updateReplicasAndSizeLimit(answer);
          Threads.sleep(LOG_PAUSE_MS);
          continue;
        }
      }

      Response answer = send(report("ended", end));
      isWanted = answer == null || answer.mayContinue();
      if (isWanted) {
        if (answer != null) {
          log.updateReplicasAndSizeLimit(answer);
        }
        Threads.sleep(PAUSE_MS);
      }
    }
    hasEnded = true;
    if (isWanted) {
      watchdog.stop();
    } else {
      leave();
    }
  }

  /**
   * Stops the watchdog and deletes the batch's files. Call this only after Libra has told this
   * driver to exit. Until then, the files must stay to prevent a restarted driver from running the
   * program again.
   */
  private void leave() {
    watchdog.stop();
    BatchProgram.deleteFiles(directory);
  }

  /** Downloads the batch's files and starts the program, unless the batch is cancelled first. */
  private void start(SubmitCommand submit) throws IOException, InterruptedException {
    if (submit == null) {
      throw new IOException("the coordinator has sent no command");
    }
    SparkVersion.checkCompatible();
    Path work = BatchProgram.createEmptyWorkDirectory(directory);
    Path plugin = work.resolve(PLUGIN);
    Files.createSymbolicLink(plugin, Path.of(plugin()));
    for (FileToDownload file : submit.files()) {
      download(file, work.resolve(file.name()));
    }
    Path conf = BatchProgram.writeSparkConfFile(directory, submit.conf());
    for (String line : submit.initialLogLines()) {
      BatchProgram.appendToLog(directory, line);
    }
    Map<String, String> environment = new TreeMap<>(submit.environment());
    environment.put("SPARK_HOME", sparkHome());
    if (HadoopLogin.USER != null) {
      environment.put(HadoopLogin.TOKEN_FILE, BatchProgram.tokenFile(directory).toString());
    }
    List<String> arguments = submit.arguments();
    if (DefaultFileSystem.isNamedIn(arguments)) {
      runInSpark(DefaultFileSystem.class, List.of(), conf, environment);
      if (isStopped) {
        return;
      }
      arguments = DefaultFileSystem.resolve(arguments, work);
    }
    BatchFiles files = new BatchFiles(work, arguments);
    List<String> missing = isStopped ? List.of() : files.placeLocalFiles();
    if (!missing.isEmpty()) {
      runInSpark(BatchFiles.class, missing, conf, environment);
    }
    List<String> command = sparkSubmit(conf, files.submitArguments());
    environment.put(BatchAgent.USER_ENV_VAR, submit.conf().getOrDefault(BatchExtensions.USER, ""));
    String options =
        environment.getOrDefault(JAVA_OPTIONS, System.getenv().getOrDefault(JAVA_OPTIONS, ""));
    environment.put(
        JAVA_OPTIONS, options + " " + BatchAgent.writeJar(directory.resolve("agent.jar")));
    synchronized (isDone) {
      // The batch may have been cancelled during the downloads. Then the program must not start.
      if (!isStopped) {
        program = BatchProgram.start(directory, command, environment);
      }
    }
  }

  /** Runs a class of the plug-in with the program's settings, until it ends or the batch stops. */
  private void runInSpark(
      Class<?> main, List<String> arguments, Path conf, Map<String, String> environment)
      throws IOException, InterruptedException {
    List<String> command =
        sparkSubmit(conf, List.of("--master", "local", "--class", main.getName(), PLUGIN));
    command.addAll(arguments);
    BatchProgram.runSetupCommand(directory, command, environment, () -> isStopped);
  }

  private static List<String> sparkSubmit(Path conf, List<String> arguments) {
    List<String> command = new ArrayList<>(List.of(sparkHome() + "/bin/spark-submit"));
    command.addAll(List.of("--load-spark-defaults", "--properties-file", conf.toString()));
    command.addAll(arguments);
    return command;
  }

  /** Downloads a file, with retries. Returns without the file if the batch must stop. */
  private void download(FileToDownload file, Path to) throws IOException, InterruptedException {
    int failures = 0;
    while (!isStopped) {
      try {
        coordinators.download(file.url(), to, MAX_SILENCE, () -> isStopped);
        if (!sha256(to).equalsIgnoreCase(file.sha256())) {
          throw new IOException("its SHA-256 does not match the uploaded file");
        }
        return;
      } catch (IOException error) {
        // Count the failure only if a coordinator is reachable. A Libra outage must not fail the
        // batch, and no other driver can take the batch over.
        boolean isLibraUp = send(report("running")) != null;
        if (isLibraUp && ++failures == MAX_DOWNLOADS) {
          throw new IOException(
              "cannot get " + to.getFileName() + ": " + error.getMessage(), error);
        }
        Threads.sleep(PAUSE_MS * (failures + 1));
      }
    }
  }

  private static String sha256(Path file) throws IOException {
    try (InputStream in = Files.newInputStream(file)) {
      return DigestUtils.sha256Hex(in);
    }
  }

  /**
   * The result of the program.
   *
   * @param exitCode null if the process vanished without an exit code
   * @param error the error lines; null after a success
   */
  private record Outcome(Integer exitCode, List<String> error) {}

  private Outcome endOf(int exitCode) {
    if (exitCode == BatchProgram.UNKNOWN_EXIT_CODE) {
      return new Outcome(
          null,
          List.of("the program's process disappeared. Check what it wrote before you rerun it"));
    }
    return new Outcome(
        exitCode,
        exitCode == 0 ? null : ExceptionExtractor.extractFrom(log.lastLines(MAX_LAST_BYTES)));
  }

  /** Sends heartbeats while the program runs. Stops the program if a coordinator says so. */
  private void reportUntilEnd() {
    while (!hasEnded) {
      // The coordinator holds each report for up to two seconds before it answers (a long poll).
      Response answer = untilAnswered(report("running"), Long.MAX_VALUE);
      log.updateReplicasAndSizeLimit(answer);
      if (answer.mustStopProgram() || !answer.mayContinue()) {
        stop();
      }
      Threads.sleep(LOG_PAUSE_MS);
    }
  }

  private void replicateLog() {
    while (!hasEnded) {
      log.tryReplicateAll();
      log.truncateIfTooLong();
      Threads.sleep(LOG_PAUSE_MS);
    }
  }

  /**
   * Ends the batch when the parent process has ended, so that {@code libra dev} leaves no process
   * behind.
   */
  private void endWithParent() {
    String parent = System.getenv(PARENT);
    while (parent == null || ProcessHandle.of(Long.parseLong(parent)).isPresent()) {
      Threads.sleep(PAUSE_MS * 2);
    }
    stop();
    leave();
    Runtime.getRuntime().halt(0);
  }

  private void stop() {
    synchronized (isDone) {
      isStopped = true;
    }
    if (program != null) {
      program.terminate();
    }
  }

  /**
   * The shutdown hook. It stops the program, and waits until this driver has reported the result to
   * Libra. If the JVM is killed first, a replacement driver reports the result.
   */
  private void stopOnSignal() {
    if (isDone.getCount() == 0) {
      return;
    }
    stop();
    try {
      isDone.await(STOP_WITHIN_MS, TimeUnit.MILLISECONDS);
    } catch (InterruptedException stopped) {
      Thread.currentThread().interrupt();
    }
  }

  private Report report(String phase) {
    return report(phase, new Outcome(null, null));
  }

  private Report report(String phase, Outcome outcome) {
    BatchListener.Progress progress = BatchListener.readProgress(directory);
    return new Report(
        name,
        phase,
        progress.applicationId(),
        progress.uiUrl(),
        outcome.exitCode(),
        outcome.error(),
        log.bytesWritten(),
        log.replicasWithFullLog(),
        progress.usage(),
        progress.streams(),
        progress.reads(),
        progress.writes(),
        progress.lifecycleChanges(),
        Protocol.VERSION);
  }

  /** Sends a report once. Returns null if no coordinator answers. */
  private Response send(Report report) {
    return coordinators.post(path, report, Response.class);
  }

  /** Sends a report until a coordinator answers; null if none has answered in time. */
  private Response untilAnswered(Report report, long withinMs) {
    long since = Threads.monotonicMillis();
    return coordinators.postUntilAnswered(
        path, report, Response.class, () -> Threads.monotonicMillis() - since >= withinMs);
  }

  /** Returns the path of this plug-in's jar. */
  static String plugin() {
    return jarOf(BatchDriver.class).toString();
  }

  /** Returns the directory of the Spark installation on this machine. */
  static String sparkHome() {
    String home = System.getenv("SPARK_HOME");
    return home == null ? jarOf(ObjectMapper.class).getParent().getParent().toString() : home;
  }

  private static Path jarOf(Class<?> of) {
    try {
      return Path.of(of.getProtectionDomain().getCodeSource().getLocation().toURI());
    } catch (URISyntaxException impossible) {
      throw new IllegalStateException(impossible);
    }
  }
}
