package org.libra.spark.compat.tasks;

import java.lang.Thread.UncaughtExceptionHandler;
import java.util.Map;
import java.util.function.UnaryOperator;
import org.apache.spark.SparkContext;
import org.apache.spark.scheduler.local.LocalEndpoint;
import org.libra.spark.compat.Reflection;

/** The executor that runs inside the driver in local mode. */
public final class LocalExecutor {
  private static final String EXECUTOR = "org$apache$spark$scheduler$local$LocalEndpoint$$executor";
  private static final String HANDLER =
      "org$apache$spark$executor$Executor$$uncaughtExceptionHandler";

  private LocalExecutor() {}

  /**
   * Replaces the handler that ends the process after a task's fatal error. The task's thread calls
   * it after it has reported the failure. Does nothing outside local mode.
   */
  public static void wrapFatalErrorHandler(
      SparkContext context, UnaryOperator<UncaughtExceptionHandler> wrapper) {
    Object dispatcher = Reflection.read(context.env().rpcEnv(), "dispatcher");
    Map<?, ?> endpoints = Reflection.read(dispatcher, "endpointRefs");
    for (Object endpoint : endpoints.keySet()) {
      if (endpoint instanceof LocalEndpoint) {
        Object executor = Reflection.read(endpoint, EXECUTOR);
        Reflection.write(executor, HANDLER, wrapper.apply(Reflection.read(executor, HANDLER)));
      }
    }
  }
}
