package org.libra.spark.session.python;

import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;
import java.util.regex.Pattern;
import org.apache.spark.SparkEnv;
import org.apache.spark.TaskContext;
import org.apache.spark.TaskContextImpl;
import org.apache.spark.api.python.PythonWorkerFactory;
import org.apache.spark.util.TaskCompletionListener;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.python.WorkerInternals;
import org.libra.spark.compat.python.WorkerInternals.FactoryKey;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The Python daemons of one JVM. Spark starts one for each session and environment, and never ends
 * it. This class confines their workers, and ends the daemons of closed sessions.
 *
 * <p>The monitor of the SparkEnv guards all state.
 */
final class Daemons implements WorkerInternals.FactorySource {
  private static final Logger LOG = LoggerFactory.getLogger(Daemons.class);
  private static final Pattern UUID = Pattern.compile("[0-9a-f-]{36}");
  private static final long POLL_MS = 1_000;

  /** How long an unused daemon stays if no statement has named its session. */
  private static final long OWNERLESS_NANOS = TimeUnit.MINUTES.toNanos(1);

  /** Some settings change the environment. A user must not fill the machine by changing them. */
  private static final int MAX_IDLE_PER_SESSION = 4;

  private static final class Daemon {
    final FactoryKey key;
    final PythonWorkerFactory factory;

    /** The sessions whose statements have used it. A stream has an artifact id of its own. */
    final Set<String> sessions = new HashSet<>();

    final AtomicInteger runningTasks = new AtomicInteger();
    long usedAtNanos;

    Daemon(FactoryKey key, PythonWorkerFactory factory) {
      this.key = key;
      this.factory = factory;
    }
  }

  private final SparkEnv env;

  /** Starts the daemons of confined workers. Null if the sandbox is off. */
  private final Launcher launcher;

  private final Map<FactoryKey, Daemon> daemons = new HashMap<>();
  private boolean isPolling;

  Daemons(SparkEnv env, Launcher launcher) {
    this.env = env;
    this.launcher = launcher;
  }

  @Override
  public PythonWorkerFactory factory(FactoryKey key, Supplier<PythonWorkerFactory> plain) {
    startPolling();
    TaskContext task = TaskContext.get();
    if (launcher != null) {
      prepareSandbox(key, task);
    }
    Daemon daemon =
        daemons.computeIfAbsent(
            key,
            it ->
                new Daemon(
                    it, launcher == null ? plain.get() : launcher.newFactory(it, artifactId(it))));
    daemon.usedAtNanos = System.nanoTime();
    UnaryOperator<String> properties =
        task == null ? DriverContext::localProperty : task::getLocalProperty;
    String session = properties.apply(DriverContext.SESSION_ID_PROPERTY);
    if (session != null) {
      String user = properties.apply(DriverContext.SESSION_USER_PROPERTY);
      daemon.sessions.add(DriverEndpoint.sessionName(user, session));
    }
    if (task != null) {
      daemon.runningTasks.incrementAndGet();
      task.addTaskCompletionListener(
          (TaskCompletionListener) ended -> daemon.runningTasks.decrementAndGet());
    }
    return daemon.factory;
  }

  private void prepareSandbox(FactoryKey key, TaskContext task) {
    String problem = launcher.problem();
    if (!problem.isEmpty()) {
      throw refuse(problem);
    }
    if (key.variables().containsKey(PythonSandbox.UNVALIDATED_VARIABLE)) {
      throw refuse("Spark has prepared it outside its task, so Libra cannot validate its results");
    }
    if (task == null && isForPlanning(key)) {
      return;
    }
    if (!(task instanceof TaskContextImpl ordinary)) {
      throw refuse("it runs in barrier mode, or outside the thread of its task");
    }
    if (artifactId(key).isEmpty()) {
      throw refuse("it belongs to no session, so other users would share its worker");
    }
    TaskProperties.restrict(ordinary);
  }

  private static RuntimeException refuse(String reason) {
    return Errors.raise(
        "LIBRA_PYTHON_SANDBOX_UNAVAILABLE", "55000", "Python code cannot be confined: " + reason);
  }

  /**
   * Returns whether the key is for planning workers, which run on the driver and get no task
   * properties.
   */
  private static boolean isForPlanning(FactoryKey key) {
    return key.workerModule().startsWith("pyspark.sql.worker.");
  }

  private static String artifactId(FactoryKey key) {
    String ofSpark = key.variables().getOrDefault("SPARK_JOB_ARTIFACT_UUID", "");
    String id = key.variables().getOrDefault(PythonSandbox.SESSION_VARIABLE, ofSpark);
    return UUID.matcher(id).matches() ? id : "";
  }

  private void startPolling() {
    if (!isPolling) {
      // The thread must keep neither the properties nor the class loader of this session.
      Thread thread = new Thread(null, this::poll, "libra-python-daemons", 0, false);
      thread.setContextClassLoader(Daemons.class.getClassLoader());
      thread.setDaemon(true);
      thread.start();
      isPolling = true;
    }
  }

  /** A message at a session's end could get lost, or arrive before the session's last task. */
  private void poll() {
    while (!env.isStopped()) {
      try {
        endUnused();
      } catch (Exception | LinkageError error) {
        LOG.warn("cannot end the Python daemons of closed sessions: {}", Errors.firstLine(error));
      }
      Errors.orThrow(() -> Thread.sleep(POLL_MS));
    }
  }

  private void endUnused() {
    String problem = launcher == null ? "" : launcher.problem();
    long askedAtNanos = System.nanoTime();
    Set<String> names = new HashSet<>();
    synchronized (env) {
      for (Daemon daemon : daemons.values()) {
        names.add(artifactId(daemon.key));
        names.addAll(daemon.sessions);
      }
    }
    if (!names.isEmpty() || !problem.isEmpty()) {
      removeUnused(DriverEndpoint.askOpen(env, problem, names), askedAtNanos).forEach(this::end);
    }
  }

  private List<PythonWorkerFactory> removeUnused(Set<String> open, long askedAtNanos) {
    List<PythonWorkerFactory> removed = new ArrayList<>();
    Map<Set<String>, Integer> idleCounts = new HashMap<>();
    synchronized (env) {
      List<Daemon> newestFirst = new ArrayList<>(daemons.values());
      newestFirst.sort(Comparator.comparingLong(it -> askedAtNanos - it.usedAtNanos));
      for (Daemon daemon : newestFirst) {
        long grace = daemon.sessions.isEmpty() ? OWNERLESS_NANOS : 0;
        if (daemon.runningTasks.get() > 0 || askedAtNanos - daemon.usedAtNanos <= grace) {
          continue;
        }
        boolean isClosed =
            !open.contains(artifactId(daemon.key)) && Collections.disjoint(open, daemon.sessions);
        boolean isSurplus =
            launcher != null
                && !isForPlanning(daemon.key)
                && idleCounts.merge(daemon.sessions, 1, Integer::sum) > MAX_IDLE_PER_SESSION;
        if (isClosed || isSurplus) {
          daemons.remove(daemon.key);
          WorkerInternals.removeFactory(env, daemon.key);
          removed.add(daemon.factory);
        }
      }
    }
    return removed;
  }

  private void end(PythonWorkerFactory factory) {
    // PySpark's own daemon only sends its workers a signal that they can ignore.
    WorkerInternals.daemonOf(factory)
        .ifPresent(daemon -> daemon.descendants().forEach(ProcessHandle::destroyForcibly));
    factory.stop();
    WorkerInternals.endMonitorThread(factory);
  }
}
