package org.libra.spark.session.python;

import static org.libra.spark.common.Errors.orThrow;

import java.io.IOException;
import java.io.InputStream;
import java.io.Serializable;
import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.spark.SparkEnv;
import org.libra.spark.compat.python.WorkerInternals;
import org.libra.spark.protocol.Json;

/**
 * Wraps the code of a stage that uses Python. An executor that deserializes it installs {@link
 * Daemons}, and gets the code. A Spark plug-in cannot do this: when Spark loads the interceptor,
 * executors already run.
 */
public final class ExecutorSetup implements Serializable {
  private static final long serialVersionUID = 1;

  private final Serializable code;
  private final String settings;

  ExecutorSetup(Serializable code, String settings) {
    this.code = code;
    this.settings = settings;
  }

  /**
   * Takes over the Python workers of this executor.
   *
   * @param settings {@link SandboxSettings} as JSON, or "" without the sandbox
   */
  public static void install(String settings) throws IOException {
    SparkEnv env = SparkEnv.get();
    Launcher launcher =
        settings.isEmpty() ? null : new Launcher(env, Json.read(settings, SandboxSettings.class));
    WorkerInternals.setFactorySource(env, new Daemons(env, launcher));
  }

  static Path copyOfPluginJar(SparkEnv env) throws IOException {
    Path copy = Launcher.temporaryDirectory(env).resolve("libra-python-workers.jar");
    try (InputStream jar =
        ExecutorSetup.class.getProtectionDomain().getCodeSource().getLocation().openStream()) {
      Files.copy(jar, copy);
    }
    return copy;
  }

  /** This class belongs to a session. Spark will close its loader, and delete its jar. */
  static void callInOwnLoader(Class<?> type, String method, Object... arguments) {
    orThrow(
        () ->
            WorkerInternals.callInOwnLoader(
                copyOfPluginJar(SparkEnv.get()), type, method, arguments));
  }

  private Object readResolve() {
    SparkEnv env = SparkEnv.get();
    synchronized (env) {
      if (!WorkerInternals.hasFactorySource(env)) {
        callInOwnLoader(getClass(), "install", settings);
      }
    }
    return code;
  }
}
