package org.libra.spark;

import java.util.List;
import java.util.UUID;
import org.apache.spark.SparkContext;
import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.connect.service.ExecuteInfo;
import org.apache.spark.sql.connect.service.ExecuteStatus;
import org.apache.spark.sql.connect.service.SparkConnectService;
import org.apache.spark.sql.connect.service.SparkConnectService$;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.HadoopLogin;
import org.libra.spark.compat.JdkInternals;
import org.libra.spark.compat.SparkVersion;
import org.libra.spark.launch.CoordinatorClient;
import org.libra.spark.launch.Threads;
import org.libra.spark.launch.TokenRenewal;
import org.libra.spark.protocol.Protocol;
import org.libra.spark.protocol.ServerMessages.Report;
import org.libra.spark.protocol.ServerMessages.Response;
import org.libra.spark.request.ConnectToken;
import org.libra.spark.scheduling.CoreScheduler;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;
import scala.util.Either;

/**
 * The driver of a Spark server that Libra has launched, for one session or for a server group. It
 * runs a Spark Connect server.
 *
 * <p>Before it creates a SparkContext, the driver asks a coordinator whether it may run. If Libra
 * launched several drivers for one server, only the first gets permission. The driver then reports
 * its address, and asks again every few seconds. It exits as soon as a coordinator refuses. If no
 * coordinator answers for a long time, the driver exits as soon as it is idle.
 *
 * <p>The arguments are: the server's id; the REST addresses of the coordinators, separated by
 * commas; and the number of seconds for which the driver waits for an answer. The secret in {@code
 * SPARK_LIBRA_SECRET} proves that Libra has launched the driver. The secret expires before the
 * first statement runs, because statements can read the environment.
 */
public final class ServerDriver {
  private static final Logger LOG = LoggerFactory.getLogger(ServerDriver.class);
  private static final List<ExecuteStatus> ENDED =
      List.of(
          ExecuteStatus.Finished$.MODULE$,
          ExecuteStatus.Failed$.MODULE$,
          ExecuteStatus.Canceled$.MODULE$,
          ExecuteStatus.Closed$.MODULE$);
  private static final String INTERCEPTORS = "spark.connect.grpc.interceptor.classes";

  /** For this long after Spark's start, a lack of executors is not reported as a problem. */
  private static final long EXECUTORS_WITHIN_MS = 30_000;

  /** How long Spark may take to stop. */
  private static final long STOP_WITHIN_MS = 20_000;

  private final String path;

  /** A random id of this process. Libra may launch several processes for one server. */
  private final String driver = UUID.randomUUID().toString();

  private final long patienceMs;
  private final CoordinatorClient coordinators;
  private volatile long lastAnswerMs = Threads.monotonicMillis();
  private volatile boolean hasStarted;

  private ServerDriver(String id, String coordinators, long patienceMs) throws Exception {
    this.path = "/spark/servers/" + id;
    this.coordinators = CoordinatorClient.ofDriver(coordinators);
    this.patienceMs = patienceMs;
  }

  public static void main(String[] args) throws Exception {
    long patienceMs = Long.parseLong(args[2]) * 1000;
    ServerDriver server = new ServerDriver(args[0], args[1], patienceMs);
    if (!server.isWanted(Report.starting(server.driver))) {
      LOG.info("this driver is not needed: another one runs, or the session has ended");
      System.exit(0);
    }
    Threads.startDaemon("libra-reports", server::reportDuringStart);
    SparkSession session = server.serve();
    server.hasStarted = true;
    SparkContext context = session.sparkContext();
    while (server.isWanted(server.running(context))) {
      // This loop needs no sleep, because the coordinator delays its answer to each report.
      if (context.isStopped()) {
        LOG.error("the SparkContext has stopped: this driver exits");
        Runtime.getRuntime().halt(1);
      }
    }
    server.stop(session);
  }

  /**
   * Sends heartbeats while Spark starts, which takes seconds. Exits if Libra answers that this
   * driver must end.
   */
  private void reportDuringStart() {
    while (!hasStarted) {
      if (!isWanted(Report.running(driver, 0, false))) {
        coordinators.post(path, Report.ended(driver), Response.class);
        Runtime.getRuntime().halt(0);
      }
    }
  }

  /**
   * Starts the Spark Connect server and reports its address to Libra. If the start fails, reports
   * the error and exits.
   */
  private SparkSession serve() throws Exception {
    String token = ConnectToken.random();
    System.setProperty("spark.connect.grpc.binding.port", "0");
    System.setProperty(INTERCEPTORS, LibraInterceptor.class.getName());
    System.getProperties().putIfAbsent(LoopbackUi.KEY, LoopbackUi.class.getName());
    String address = System.getenv("SPARK_LOCAL_IP");
    if (address != null) {
      System.setProperty("spark.connect.grpc.binding.address", address);
    }
    try {
      SparkVersion.checkCompatible();
      if (HadoopLogin.USER != null) {
        HadoopLogin.logIn();
        new TokenRenewal(coordinators, path, driver, HadoopLogin::useTokens).start(() -> false);
        // Keep the plug-ins of spark-defaults.conf.
        String others = System.getProperty("spark.plugins", "");
        System.setProperty(
            "spark.plugins",
            RunAsUserPlugin.class.getName() + (others.isBlank() ? "" : "," + others));
      }
      if (Boolean.getBoolean("spark.libra.sharedServer")) {
        // Spark's own Connect server keeps the uploads of sessions apart in this way.
        System.setProperty("spark.sql.artifact.isolation.enabled", "true");
        System.setProperty("spark.sql.artifact.isolation.alwaysApplyClassloader", "true");
      } else {
        System.setProperty("spark.libra.sharedServer", "false");
        CoreScheduler.disableReservations();
        DriverContext.setExclusive(true);
      }
      String python = System.getProperty("spark.pyspark.python");
      if (python != null) {
        // Spark Connect reads the Python executable for UDFs only from this environment variable.
        // Spark's standalone cluster manager does not pass the variable to drivers.
        JdkInternals.setEnvironmentVariable("PYSPARK_PYTHON", python);
      }
      SparkSession session = SparkSession.builder().getOrCreate();
      SparkContext context = session.sparkContext();
      ConnectToken.set(context.conf(), token);
      SparkConnectService.start(context);
      Report ready =
          new Report(
              driver,
              "ready",
              context.conf().get("spark.driver.host"),
              SparkConnectService$.MODULE$.localPort(),
              token,
              context.applicationId(),
              context.uiWebUrl().getOrElse(() -> ""),
              executors(context),
              false,
              null,
              Protocol.VERSION);
      if (!isWanted(ready)) {
        stop(session);
      }
      return session;
    } catch (Throwable error) {
      LOG.error("Spark did not start", error);
      isWanted(Report.failed(driver, reason(error)));
      System.exit(1);
      throw error;
    }
  }

  private static String reason(Throwable error) {
    Throwable cause = error;
    while (cause.getCause() != null && cause.getCause() != cause) {
      cause = cause.getCause();
    }
    boolean needsType = cause.getMessage() == null || cause instanceof ClassNotFoundException;
    return needsType ? cause.toString() : cause.getMessage();
  }

  private Report running(SparkContext context) {
    int executors = executors(context);
    boolean isDynamic = context.conf().getBoolean("spark.dynamicAllocation.enabled", false);
    boolean isNew = System.currentTimeMillis() - context.startTime() < EXECUTORS_WITHIN_MS;
    return Report.running(driver, executors, executors == 0 && !isDynamic && !isNew);
  }

  /**
   * Counts the executors. Spark's list includes the driver, which counts as an executor only in
   * local mode.
   */
  private static int executors(SparkContext context) {
    int listed = context.statusTracker().getExecutorInfos().length;
    return context.isLocal() ? listed : Math.max(0, listed - 1);
  }

  private void stop(SparkSession session) {
    Threads.startDaemon(
        "libra-stop",
        () -> {
          Threads.sleep(STOP_WITHIN_MS);
          Runtime.getRuntime().halt(1);
        });
    LOG.info("the session has ended, or Libra is unreachable: shutting down");
    session.stop();
    coordinators.post(path, Report.ended(driver), Response.class);
    System.exit(0);
  }

  /**
   * Sends a report, and returns whether this driver may continue. Gives up if the timeout has
   * passed and no statement is running.
   */
  private boolean isWanted(Report report) {
    Response answer =
        coordinators.postUntilAnswered(
            path,
            report,
            Response.class,
            () -> Threads.monotonicMillis() - lastAnswerMs > patienceMs && !isBusy());
    if (answer == null) {
      LOG.warn("no coordinator of Libra has answered for {} s", patienceMs / 1000);
      return false;
    }
    lastAnswerMs = Threads.monotonicMillis();
    return answer.mayContinue();
  }

  /**
   * Returns whether a statement is running. Checks the status of each statement, because Spark
   * lists a finished statement as active until a client has fetched its result.
   */
  private static boolean isBusy() {
    try {
      Either<Object, Seq<ExecuteInfo>> listed = SparkConnectService.listActiveExecutions();
      return listed.isRight()
          && CollectionConverters.asJava(listed.toOption().get()).stream()
              .anyMatch(statement -> !ENDED.contains(statement.status()));
    } catch (RuntimeException notStarted) {
      return false;
    }
  }
}
