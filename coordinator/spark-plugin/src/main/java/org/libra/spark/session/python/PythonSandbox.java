package org.libra.spark.session.python;

import static org.libra.spark.common.Errors.orThrow;

import java.io.IOException;
import java.util.List;
import java.util.Map;
import org.apache.spark.SparkContext;
import org.apache.spark.SparkEnv;
import org.apache.spark.TaskContext$;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.JdkInternals;
import org.libra.spark.compat.python.ReaderProbe;
import org.libra.spark.compat.python.WorkerInternals;
import org.libra.spark.protocol.GuaranteeReport;
import org.libra.spark.protocol.Json;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** The driver's view of the Python sandbox: switches it on, and says whether it works. */
public final class PythonSandbox {
  /**
   * The executable of all Python functions on a server with the sandbox. It cannot exist. So Python
   * starts through the sandbox or not at all.
   */
  public static final String EXECUTABLE = "/dev/null/not-available-in-the-python-sandbox";

  /**
   * A function can name its session's artifact id in this variable. Spark's own variable has the id
   * of whichever thread has planned the function, or none.
   */
  public static final String SESSION_VARIABLE = "PYTHON_SANDBOX_SESSION";

  /**
   * Marks a function whose task would not validate the worker's output. No worker starts if this
   * variable is set.
   */
  public static final String UNVALIDATED_VARIABLE = "PYTHON_SANDBOX_UNVALIDATED";

  private static final Logger LOG = LoggerFactory.getLogger(PythonSandbox.class);
  private static final String GUARANTEE = "Python code is confined";
  private static final String PYTHON_VARIABLE = "PYSPARK_PYTHON";

  private static SparkContext installedIn;
  private static String operatorsPython = "python3";
  private static volatile Launcher launcher;
  private static volatile DriverEndpoint endpoint;

  private PythonSandbox() {}

  /**
   * Takes over the server's Python workers. Also without the sandbox, they then end with their
   * session. Call this before the first request.
   */
  public static synchronized void install(SparkContext context) {
    if (installedIn == context) {
      return;
    }
    SparkEnv env = context.env();
    boolean isOn = SandboxSettings.isOn(context.conf());
    setExecutable(isOn);
    String python = context.conf().get("spark.pyspark.python", operatorsPython);
    SandboxSettings settings = isOn ? settingsOf(context, python) : null;
    Launcher created = isOn ? new Launcher(env, settings) : null;
    try {
      endpoint = new DriverEndpoint(env.rpcEnv());
      WorkerInternals.setFactorySource(env, new Daemons(env, created));
      if (!context.isLocal()) {
        StageSerializer.install(context, isOn ? Json.write(settings) : "");
      }
    } catch (IOException | RuntimeException | LinkageError error) {
      LOG.warn("the plug-in cannot control Python workers", error);
      created = isOn ? new Launcher(env, SandboxSettings.refusing(Errors.firstLine(error))) : null;
    }
    launcher = created;
    installedIn = context;
    if (isOn) {
      new Thread(created::problem, "libra-python-probe").start();
    }
  }

  private static SandboxSettings settingsOf(SparkContext context, String python) {
    return ReaderProbe.problem(TaskContext$.MODULE$.empty())
        .map(SandboxSettings::refusing)
        .orElseGet(() -> SandboxSettings.of(context.conf(), python));
  }

  /** Spark Connect reads the executable only from the environment, which outlives a context. */
  private static void setExecutable(boolean isOn) {
    Map<String, String> variables = System.getenv();
    String present =
        variables.getOrDefault(
            PYTHON_VARIABLE, variables.getOrDefault("PYSPARK_DRIVER_PYTHON", "python3"));
    if (!present.equals(EXECUTABLE)) {
      operatorsPython = present;
    }
    String wanted = isOn ? EXECUTABLE : operatorsPython;
    if (!wanted.equals(present)) {
      orThrow(() -> JdkInternals.setEnvironmentVariable(PYTHON_VARIABLE, wanted));
    }
  }

  /** Returns whether the operator has asked for the sandbox. No Python then runs outside it. */
  public static boolean isOn() {
    return launcher != null;
  }

  /** Returns why this server does not confine Python, or "". Waits for a probe that is running. */
  public static String problem() {
    Launcher present = launcher;
    return present == null ? SandboxSettings.SANDBOX_KEY + " is not true" : present.problem();
  }

  /** Returns the reports for {@code doctor}. An executor is probed before its first Python task. */
  public static List<GuaranteeReport> guaranteeReports() {
    if (!isOn()) {
      return List.of();
    }
    String own = problem();
    List<String> problems = own.isEmpty() ? endpoint.problems() : List.of(own);
    if (problems.isEmpty()) {
      return List.of(new GuaranteeReport(GUARANTEE, "holds", "", ""));
    }
    return List.of(
        new GuaranteeReport(
            GUARANTEE,
            "off",
            "Python code is refused: " + String.join("; ", problems),
            "meet the requirements in deploy/docs/python-sandbox.md on the driver and all"
                + " executors"));
  }
}
