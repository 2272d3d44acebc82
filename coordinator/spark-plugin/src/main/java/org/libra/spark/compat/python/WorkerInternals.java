package org.libra.spark.compat.python;

import java.io.IOException;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Path;
import java.util.Collection;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.function.Predicate;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;
import org.apache.commons.lang3.ClassUtils;
import org.apache.commons.lang3.ThreadUtils;
import org.apache.spark.JobArtifactSet;
import org.apache.spark.SparkEnv;
import org.apache.spark.TaskContextImpl;
import org.apache.spark.api.python.PythonWorkerFactory;
import org.apache.spark.scheduler.DAGScheduler;
import org.apache.spark.serializer.SerializerInstance;
import org.apache.spark.sql.connect.service.SessionHolder;
import org.apache.spark.sql.connect.service.SparkConnectService$;
import org.libra.spark.compat.Reflection;
import scala.collection.mutable.HashMap;
import scala.jdk.javaapi.CollectionConverters;

/** Reads and replaces the private members of Spark that start Python workers. */
public final class WorkerInternals {
  private static final String FACTORIES = "pythonWorkers";

  /** Spark's key of a worker factory. Each factory has one daemon, which forks the workers. */
  public record FactoryKey(Object ofSpark) {
    /** Returns the Python module that the workers run. */
    public String workerModule() {
      return Reflection.callGetterChain(ofSpark, "workerModule");
    }

    /** Returns what Spark wants to add to the workers' environment. */
    public Map<String, String> variables() {
      scala.collection.Map<String, String> all = Reflection.callGetterChain(ofSpark, "envVars");
      return CollectionConverters.asJava(all);
    }
  }

  /** Selects the factory whenever a thread needs a worker. The thread holds SparkEnv's monitor. */
  public interface FactorySource {
    /** Returns the factory for a key. {@code plain} creates one as Spark does. */
    PythonWorkerFactory factory(FactoryKey key, Supplier<PythonWorkerFactory> plain);
  }

  private WorkerInternals() {}

  /**
   * Returns whether this JVM has a source of worker factories, perhaps from another class loader.
   */
  public static boolean hasFactorySource(SparkEnv env) {
    return InterceptedMap.isInstance(factories(env));
  }

  /** Makes Spark ask the source for each worker. */
  public static void setFactorySource(SparkEnv env, FactorySource source) {
    synchronized (env) {
      HashMap<Object, PythonWorkerFactory> replacement =
          InterceptedMap.create(
              (key, plain) -> {
                PythonWorkerFactory factory =
                    source.factory(new FactoryKey(key), () -> factories(env).getOrElse(key, plain));
                factories(env).update(key, factory);
                return factory;
              });
      replacement.addAll(factories(env));
      Reflection.write(env, FACTORIES, replacement);
    }
  }

  /** Makes Spark forget a factory. The caller must hold SparkEnv's monitor. */
  public static void removeFactory(SparkEnv env, FactoryKey key) {
    factories(env).remove(key.ofSpark());
  }

  private static HashMap<Object, PythonWorkerFactory> factories(SparkEnv env) {
    return Reflection.read(env, FACTORIES);
  }

  /** Returns a factory's daemon, if it has started one. */
  public static Optional<Process> daemonOf(PythonWorkerFactory factory) {
    synchronized (factory) {
      return Optional.ofNullable(Reflection.read(factory, "daemon"));
    }
  }

  /** Ends the thread that watches a factory's idle workers. Spark never ends it. */
  public static void endMonitorThread(PythonWorkerFactory factory) {
    String type = PythonWorkerFactory.class.getName() + "$MonitorThread";
    for (Thread thread : ThreadUtils.getAllThreads()) {
      if (thread.getClass().getName().equals(type)
          && Reflection.read(thread, "$outer") == factory) {
        // An executor exits on an uncaught exception.
        thread.setUncaughtExceptionHandler((ended, interruption) -> {});
        thread.interrupt();
      }
    }
  }

  /** Replaces the properties of a running task. */
  public static void setProperties(TaskContextImpl task, Properties properties) {
    Reflection.write(task, "localProperties", properties);
  }

  /** Returns the open sessions. Spark's own lookup would count as a use, and keep them alive. */
  public static Collection<SessionHolder> openSessions() {
    Map<?, SessionHolder> sessions =
        Reflection.read(SparkConnectService$.MODULE$.sessionManager(), "sessionStore");
    return sessions.values();
  }

  /** Wraps the serializer of the code that all tasks of a stage run. */
  public static void wrapStageSerializer(
      DAGScheduler scheduler, UnaryOperator<SerializerInstance> wrapper) {
    String field = "closureSerializer";
    Reflection.write(scheduler, field, wrapper.apply(Reflection.read(scheduler, field)));
  }

  /** Adds a jar to one job. Spark's API would add it to the session, where users see it. */
  public static void addJar(JobArtifactSet artifacts, String uri, long timestamp) {
    Reflection.write(artifacts, "jars", artifacts.jars().updated(uri, timestamp));
  }

  /** Removes from one job each file whose URI does not pass the test. */
  public static void retainFiles(JobArtifactSet artifacts, Predicate<String> test) {
    Reflection.write(artifacts, "files", artifacts.files().filter(file -> test.test(file._1())));
  }

  /** Calls a static method with a class loader for the jar that is never closed. */
  public static void callInOwnLoader(Path jar, Class<?> type, String method, Object... arguments)
      throws IOException, ReflectiveOperationException {
    new URLClassLoader(new URL[] {jar.toUri().toURL()}, SparkEnv.class.getClassLoader())
        .loadClass(type.getName())
        .getMethod(method, ClassUtils.toClass(arguments))
        .invoke(null, arguments);
  }
}
