package org.libra.spark.session.python;

import static org.libra.spark.common.Errors.orThrow;

import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import org.apache.spark.SparkEnv;
import org.apache.spark.SparkFiles;
import org.apache.spark.api.python.PythonWorkerFactory;
import org.apache.spark.util.Utils;
import org.libra.spark.common.Errors;
import org.libra.spark.common.StoreCredentials;
import org.libra.spark.compat.python.WorkerInternals.FactoryKey;
import org.libra.spark.protocol.Json;
import scala.jdk.javaapi.CollectionConverters;

/** Starts {@code libra_sandbox.py} on this machine: as a probe, or in place of PySpark's daemon. */
final class Launcher {
  private static final String MODULE = "libra_sandbox";
  private static final long PROBE_SECONDS = 60;

  /** The variables that a function or the JVM's environment may pass on to a worker. */
  private static final List<String> WORKER_VARIABLES =
      names(
          """
          LANG LC_ALL LC_CTYPE TZ MKL_NUM_THREADS OMP_NUM_THREADS OPENBLAS_NUM_THREADS
          PYARROW_IGNORE_TIMEZONE PYSPARK_EXECUTOR_MEMORY_MB PYSPARK_PLANNER_MEMORY_MB
          PYSPARK_SPARK_SESSION_UUID PYTHONHASHSEED PYTHON_DAEMON_KILL_WORKER_ON_FLUSH_FAILURE
          PYTHON_TRACEBACK_DUMP_INTERVAL_SECONDS PYTHON_UDF_BATCH_SIZE SPARK_AUTH_SOCKET_TIMEOUT
          SPARK_BUFFER_SIZE SPARK_HIDE_TRACEBACK SPARK_PIPELINED_UDF SPARK_PIPELINED_UDF_QUEUE_DEPTH
          SPARK_PYTHON_RUNTIME SPARK_REUSE_WORKER SPARK_SIMPLIFIED_TRACEBACK
          SPARK_TRACEBACK_WITH_LOCALS\
          """);

  /** The variables that control the unconfined daemon. No function may set them. */
  private static final List<String> DAEMON_VARIABLES =
      names(
          """
          LD_LIBRARY_PATH PYTHONHOME PYTHONPATH PYTHONUNBUFFERED PYTHON_UNIX_DOMAIN_ENABLED
          PYTHON_WORKER_FACTORY_SECRET PYTHON_WORKER_FACTORY_SOCK_DIR SPARK_PREFER_IPV6\
          """);

  /**
   * What the script gets. Workers can read it, so it must hold no secret.
   *
   * @param dataPaths no readable directory may contain one of these, or be inside it
   * @param privatePaths no readable directory may contain one of these
   * @param hiddenPaths their files stay closed even inside a readable directory
   * @param uploads the session's directory, or ""
   * @param scratch the parent of the scratch directories
   */
  record Request(
      SandboxSettings settings,
      List<String> variables,
      Map<String, String> dataPaths,
      Map<String, String> privatePaths,
      List<String> hiddenPaths,
      String uploads,
      String scratch) {}

  private final SparkEnv env;
  private final SandboxSettings settings;
  private Path directory;
  private String problem;
  private long probedAtNanos;

  Launcher(SparkEnv env, SandboxSettings settings) {
    this.env = env;
    this.settings = settings;
  }

  private static List<String> names(String text) {
    return List.of(text.split("\\s+"));
  }

  /** Returns a new directory that Spark removes when the JVM exits. */
  static Path temporaryDirectory(SparkEnv env) {
    return Utils.createTempDir(Utils.getLocalDir(env.conf()), "libra-python").toPath();
  }

  /** Returns why this machine cannot confine Python, or "". A failed probe is repeated later. */
  synchronized String problem() {
    if (!settings.problem().isEmpty()) {
      return settings.problem();
    }
    boolean isOld = System.nanoTime() - probedAtNanos > TimeUnit.SECONDS.toNanos(PROBE_SECONDS);
    if (problem == null || (!problem.isEmpty() && isOld)) {
      try {
        problem = probe();
      } catch (IOException error) {
        problem = Errors.firstLine(error);
      }
      probedAtNanos = System.nanoTime();
    }
    return problem;
  }

  private String probe() throws IOException {
    ProcessBuilder command = new ProcessBuilder(settings.python(), "-m", MODULE, "--probe");
    command.environment().putAll(launchVariables(""));
    // An empty entry would mean the working directory.
    command
        .environment()
        .merge(
            "PYTHONPATH",
            System.getenv().getOrDefault("PYTHONPATH", ""),
            (own, more) -> more.isEmpty() ? own : own + ":" + more);
    Path output = directory.resolve("probe.log");
    Process process = command.redirectErrorStream(true).redirectOutput(output.toFile()).start();
    // Unlike waitFor, this ignores the cancellation of the statement that happens to ask first.
    if (process.onExit().completeOnTimeout(null, PROBE_SECONDS, TimeUnit.SECONDS).join() == null) {
      process.destroyForcibly();
      return settings.python() + " has not answered for " + PROBE_SECONDS + " s";
    }
    String lastLine =
        Files.readAllLines(output).stream()
            .filter(line -> !line.isBlank())
            .reduce(settings.python() + " has ended with " + process.exitValue(), (a, b) -> b);
    return lastLine.equals("confined") ? "" : lastLine;
  }

  /**
   * Returns a factory of confined workers. It does not get the session's id, because it would then
   * start the unconfined daemon among the session's uploads.
   *
   * @param artifactId the name of the session's directory, or ""
   */
  PythonWorkerFactory newFactory(FactoryKey key, String artifactId) {
    String uploads = "";
    if (!artifactId.isEmpty()) {
      Path path = Path.of(SparkFiles.getRootDirectory(), artifactId);
      uploads = orThrow(() -> Files.createDirectories(path).toRealPath().toString());
    }
    Map<String, String> variables = new HashMap<>(key.variables());
    variables.keySet().retainAll(WORKER_VARIABLES);
    try {
      variables.putAll(launchVariables(uploads));
    } catch (IOException error) {
      throw Errors.throwUnchecked(error);
    }
    return new PythonWorkerFactory(
        settings.python(),
        key.workerModule(),
        MODULE,
        scala.collection.immutable.Map.from(CollectionConverters.asScala(variables)),
        true);
  }

  private synchronized Map<String, String> launchVariables(String uploads) throws IOException {
    // A cleaner of temporary files may have removed the script.
    if (directory == null || Files.notExists(script(directory))) {
      Path created = temporaryDirectory(env);
      Files.createDirectories(script(created).getParent());
      try (InputStream source = Launcher.class.getResourceAsStream(MODULE + ".py")) {
        Files.copy(source, script(created));
      }
      directory = created;
    }
    return Map.of(
        "PYTHON_SANDBOX_REQUEST", Json.write(request(uploads)),
        "PYTHONPATH", script(directory).getParent().toString(),
        "PYTHONSAFEPATH", "1");
  }

  /**
   * Workers can read all of Python's path. So the scratch directories are not beside the script.
   */
  private static Path script(Path directory) {
    return directory.resolve("module").resolve(MODULE + ".py");
  }

  private Request request(String uploads) {
    List<String> variables = new ArrayList<>(WORKER_VARIABLES);
    variables.addAll(DAEMON_VARIABLES);
    Map<String, String> data = new HashMap<>(settings.dataPaths());
    data.put("/proc", "the state of other processes");
    for (File blocks : env.blockManager().diskBlockManager().localDirs()) {
      data.put(blocks.getPath(), "spark.local.dir");
    }
    Map<String, String> closed = new HashMap<>();
    closed.put(System.getProperty("user.home"), "the home directory of Spark's account");
    closed.put(SparkFiles.getRootDirectory(), "the uploads of all sessions");
    closed.put(".", "Spark's working directory");
    List<String> hidden = new ArrayList<>(StoreCredentials.files(env.conf(), System.getenv()));
    System.getenv()
        .forEach(
            (name, path) -> {
              if (name.equals("SPARK_HOME")) {
                hidden.addAll(List.of(path + "/conf", path + "/logs", path + "/work"));
              } else if (name.matches("(SPARK|HADOOP|HIVE|YARN)_(CONF|LOG)_DIR")) {
                hidden.add(path);
              }
            });
    return new Request(settings, variables, data, closed, hidden, uploads, directory.toString());
  }
}
