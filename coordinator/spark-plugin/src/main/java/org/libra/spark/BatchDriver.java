package org.libra.spark;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.net.URISyntaxException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.DigestInputStream;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.libra.spark.launch.BatchAgent;
import org.libra.spark.launch.BatchFiles;
import org.libra.spark.launch.BatchListener;
import org.libra.spark.launch.BatchLog;
import org.libra.spark.launch.BatchProgram;
import org.libra.spark.launch.BatchProgram.Clock;
import org.libra.spark.launch.BatchWatchdog;
import org.libra.spark.launch.Coordinators;
import org.libra.spark.launch.FailureLines;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The driver of a batch that Libra has launched.
 *
 * <p>Launches are repeated when their outcome is unknown. So this process first asks a coordinator
 * whether it may run the batch. Only one process ever may, and every other one ends. Then it runs
 * the user's program with {@code spark-submit} as a {@linkplain BatchProgram process of its own},
 * copies its {@linkplain BatchLog output} to Libra, and reports its end. If all coordinators are
 * away, the program runs on, and the report waits for them.
 *
 * <p>Arguments: the batch's id, and the REST addresses of the coordinators, separated by commas. A
 * driver that replaces a killed one also gets that driver's name. The secret in {@code
 * SPARK_LIBRA_SECRET} proves that Libra has launched it.
 */
public final class BatchDriver {
  private static final Logger LOG = LoggerFactory.getLogger(BatchDriver.class);
  private static final ObjectMapper JSON = new ObjectMapper();

  /** The process without which this one has no purpose. {@code libra dev} sets it. */
  private static final String PARENT = "SPARK_LIBRA_PARENT";

  /** The file name of this plug-in in the program's working directory. */
  private static final String PLUGIN = "libra-spark-pools.jar";

  /** The environment variable with options for the JVM of {@code spark-submit}. */
  private static final String JAVA_OPTIONS = "SPARK_SUBMIT_OPTS";

  /**
   * Without an answer for this long, a driver that may not run the batch yet ends. Libra then
   * launches another one.
   */
  private static final long ADMISSION_WITHIN_MS = TimeUnit.MINUTES.toMillis(10);

  /** How long the end of a program waits for a coordinator. */
  private static final long REPORT_WITHIN_MS = TimeUnit.DAYS.toMillis(7);

  /**
   * How long the end of a program waits until all nodes that should have its log do have it. After
   * that, one node suffices: Libra then makes the other copies itself.
   */
  private static final long COPY_WITHIN_MS = TimeUnit.MINUTES.toMillis(1);

  /** A download from a coordinator that sends nothing for this long is given up. */
  private static final Duration MAX_SILENCE = Duration.ofSeconds(60);

  private static final int MAX_DOWNLOADS = 10;
  private static final long PAUSE_MS = 500;
  private static final long LOG_PAUSE_MS = 200;

  /** Spark's worker kills a driver that has not ended this long after SIGTERM. */
  private static final long STOP_WITHIN_MS = 9_000;

  private static final int MAX_LAST_BYTES = 64 << 10;

  /** The exit code of a program that was ended by SIGTERM. */
  private static final int STOPPED = 128 + 15;

  private final Path folder = Path.of("").toAbsolutePath();
  private final String path;
  private final String name;
  private final Coordinators coordinators;
  private final BatchLog log;
  private final CountDownLatch isDone = new CountDownLatch(1);
  private final BatchWatchdog watchdog;
  private volatile BatchProgram program;
  private volatile boolean isStopped;
  private volatile boolean hasEnded;

  private BatchDriver(String id, List<String> addresses, String earlier) throws Exception {
    path = "/spark/batches/" + id;
    name = earlier == null ? UUID.randomUUID().toString() : earlier;
    boolean isReplacement = earlier != null;
    List<String> next = List.of(id, String.join(",", addresses), name);
    watchdog =
        isReplacement
            ? BatchWatchdog.none()
            : BatchWatchdog.start(
                folder, plugin() + ":" + sparkHome() + "/jars/*", BatchDriver.class, next);
    coordinators =
        new Coordinators(addresses, System.getenv().getOrDefault(Coordinators.SECRET, ""));
    log = new BatchLog(BatchProgram.log(folder), path, coordinators);
  }

  public static void main(String[] args) throws Exception {
    boolean isReplacement = args.length > 2;
    BatchDriver driver =
        new BatchDriver(args[0], List.of(args[1].split(",")), isReplacement ? args[2] : null);
    driver.program = BatchProgram.ofKilledDriver(driver.folder);
    driver.inBackground("libra-parent", driver::endWithParent);
    // The killed driver may have been admitted. Then nobody else can report the end of its program.
    long withinMs = isReplacement ? REPORT_WITHIN_MS : ADMISSION_WITHIN_MS;
    JsonNode admission = driver.untilAnswered(driver.report("starting"), withinMs);
    if (admission == null) {
      LOG.warn("no coordinator has answered");
      driver.stop();
      driver.watchdog.release();
      System.exit(0);
    }
    if (!admission.path("wanted").asBoolean()) {
      LOG.info(
          "Libra does not want this driver: another one runs the batch, or the batch has ended");
      driver.stop();
      driver.leave();
      System.exit(0);
    }
    driver.log.follow(admission);
    Runtime.getRuntime().addShutdownHook(new Thread(driver::stopOnSignal, "libra-stop"));
    driver.inBackground("libra-log", driver::copyLog);
    driver.inBackground("libra-reports", driver::reportUntilEnd);
    driver.run(admission.path("submit"));
    driver.isDone.countDown();
    System.exit(0);
  }

  /**
   * @param submit what to run, unless an earlier driver has started it
   */
  private void run(JsonNode submit) throws InterruptedException {
    Map<String, Object> end;
    try {
      if (program == null) {
        start(submit);
      }
      end = endOf(program == null ? STOPPED : program.await());
    } catch (IOException | IllegalArgumentException error) {
      // The second one means a path, a URL or a variable that this machine cannot have.
      LOG.error("the program did not start", error);
      end = report("ended");
      end.put("exitCode", 1);
      end.put("error", List.of("the program did not start: " + error.getMessage()));
    }
    boolean isWanted = true;
    long since = Clock.now();
    while (isWanted && Clock.now() - since < REPORT_WITHIN_MS) {
      boolean isCopied = log.length() == 0 || log.send();
      if (!isCopied && Clock.now() - since < COPY_WITHIN_MS) {
        // The answer to this report names the nodes that can take the log now.
        JsonNode answer = coordinators.post(path, report("running"));
        if (answer != null && answer.path("wanted").asBoolean()) {
          log.follow(answer);
          Clock.sleep(LOG_PAUSE_MS);
          continue;
        }
      }
      end.putAll(logState());
      JsonNode answer = coordinators.post(path, end);
      isWanted = answer == null || answer.path("wanted").asBoolean();
      if (isWanted) {
        log.follow(answer == null ? JSON.createObjectNode() : answer);
        Clock.sleep(PAUSE_MS);
      }
    }
    hasEnded = true;
    if (isWanted) {
      watchdog.release();
    } else {
      leave();
    }
  }

  /**
   * Deletes the batch's files. Call this only when Libra no longer wants this driver. Without the
   * files, a replacement would start the program again.
   */
  private void leave() {
    watchdog.release();
    BatchProgram.clean(folder);
  }

  /** Starts the program, unless it must stop before that. */
  private void start(JsonNode submit) throws IOException, InterruptedException {
    Path work = BatchProgram.newWorkFolder(folder);
    Path plugin = work.resolve(PLUGIN);
    Files.createSymbolicLink(plugin, Path.of(plugin()));
    for (JsonNode file : submit.path("files")) {
      download(file, work.resolve(file.path("name").asText()));
    }
    Path conf = BatchProgram.conf(folder, submit.path("conf"));
    for (JsonNode note : submit.path("notes")) {
      BatchProgram.note(folder, note.asText());
    }
    Map<String, String> environment = new TreeMap<>();
    submit
        .path("environment")
        .properties()
        .forEach(it -> environment.put(it.getKey(), it.getValue().asText()));
    environment.put("SPARK_HOME", sparkHome());
    List<String> arguments = new ArrayList<>();
    submit.path("command").forEach(argument -> arguments.add(argument.asText()));
    BatchFiles files = new BatchFiles(work, arguments);
    List<String> missing = isStopped ? List.of() : files.placeLocalFiles();
    if (!missing.isEmpty()) {
      List<String> fetch =
          sparkSubmit(
              conf, List.of("--master", "local", "--class", BatchFiles.class.getName(), PLUGIN));
      fetch.addAll(missing);
      BatchProgram.prepare(folder, fetch, environment, () -> isStopped);
    }
    List<String> command = sparkSubmit(conf, files.arguments());
    environment.put(BatchAgent.USER, submit.path("conf").path(BatchExtensions.USER).asText());
    String options =
        environment.getOrDefault(JAVA_OPTIONS, System.getenv().getOrDefault(JAVA_OPTIONS, ""));
    environment.put(JAVA_OPTIONS, options + " " + BatchAgent.write(folder.resolve("agent.jar")));
    synchronized (isDone) {
      // A batch that was cancelled while its files came must not start any more.
      if (!isStopped) {
        program = BatchProgram.start(folder, command, environment);
      }
    }
  }

  private static List<String> sparkSubmit(Path conf, List<String> arguments) {
    List<String> command = new ArrayList<>(List.of(sparkHome() + "/bin/spark-submit"));
    command.addAll(List.of("--load-spark-defaults", "--properties-file", conf.toString()));
    command.addAll(arguments);
    return command;
  }

  /** Returns without the file if the batch must stop. */
  private void download(JsonNode file, Path to) throws IOException, InterruptedException {
    int failures = 0;
    while (!isStopped) {
      try {
        coordinators.download(file.path("url").asText(), to, MAX_SILENCE, () -> isStopped);
        if (!sha256(to).equalsIgnoreCase(file.path("sha256").asText())) {
          throw new IOException("its SHA-256 is not that of the uploaded file");
        }
        return;
      } catch (IOException error) {
        // Failures do not count while all coordinators are away: the admission is final, so nobody
        // else can run the batch.
        boolean isLibraUp = coordinators.post(path, report("running")) != null;
        if (isLibraUp && ++failures == MAX_DOWNLOADS) {
          throw new IOException(
              "cannot get " + to.getFileName() + ": " + error.getMessage(), error);
        }
        Clock.sleep(PAUSE_MS * (failures + 1));
      }
    }
  }

  private static String sha256(Path file) throws IOException {
    try {
      MessageDigest digest = MessageDigest.getInstance("SHA-256");
      try (DigestInputStream in = new DigestInputStream(Files.newInputStream(file), digest)) {
        in.transferTo(java.io.OutputStream.nullOutputStream());
      }
      return HexFormat.of().formatHex(digest.digest());
    } catch (NoSuchAlgorithmException impossible) {
      throw new IllegalStateException(impossible);
    }
  }

  private Map<String, Object> endOf(int exitCode) {
    Map<String, Object> end = report("ended");
    if (exitCode == BatchProgram.LOST) {
      end.put(
          "error",
          List.of("its process has vanished. Look at what it has written before you run it again"));
      return end;
    }
    end.put("exitCode", exitCode);
    if (exitCode != 0) {
      end.put("error", FailureLines.of(log.lastLines(MAX_LAST_BYTES)));
    }
    return end;
  }

  /** Tells Libra that the program runs, and ends it when Libra does not want it any more. */
  private void reportUntilEnd() {
    while (!hasEnded) {
      // The answer takes up to two seconds, so this is no busy loop.
      JsonNode answer = untilAnswered(report("running"), Long.MAX_VALUE);
      log.follow(answer);
      if (answer.path("stop").asBoolean() || !answer.path("wanted").asBoolean()) {
        stop();
      }
      Clock.sleep(LOG_PAUSE_MS);
    }
  }

  private void copyLog() {
    while (!hasEnded) {
      log.send();
      log.keepShort();
      Clock.sleep(LOG_PAUSE_MS);
    }
  }

  /** {@code libra dev} leaves nothing behind, however it ends. */
  private void endWithParent() {
    String parent = System.getenv(PARENT);
    while (parent == null || ProcessHandle.of(Long.parseLong(parent)).isPresent()) {
      Clock.sleep(PAUSE_MS * 2);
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
      program.end();
    }
  }

  /**
   * The cluster manager wants this process to end. If the time does not suffice for the report, the
   * next driver sends it.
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

  private Map<String, Object> report(String phase) {
    Map<String, Object> report = new TreeMap<>();
    report.put("driver", name);
    report.put("phase", phase);
    report.putAll(BatchListener.read(folder));
    report.putAll(logState());
    return report;
  }

  private Map<String, Object> logState() {
    return Map.of("logLength", log.written(), "logCopies", log.copies());
  }

  /** Sends a report until a coordinator answers; null if none has answered in time. */
  private JsonNode untilAnswered(Map<String, Object> report, long withinMs) {
    long since = Clock.now();
    while (Clock.now() - since < withinMs) {
      JsonNode answer = coordinators.post(path, report);
      if (answer != null) {
        return answer;
      }
      Clock.sleep(PAUSE_MS);
    }
    return null;
  }

  private void inBackground(String thread, Runnable work) {
    Thread started = new Thread(work, thread);
    started.setDaemon(true);
    started.start();
  }

  /** The path of this plug-in's jar. */
  static String plugin() {
    return jarOf(BatchDriver.class).toString();
  }

  /** The folder of the Spark installation on this machine. */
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
