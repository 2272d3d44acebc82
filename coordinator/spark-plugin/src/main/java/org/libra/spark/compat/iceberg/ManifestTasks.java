package org.libra.spark.compat.iceberg;

import java.util.concurrent.CancellationException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.stream.Stream;
import org.libra.spark.compat.ForwardingProxy;
import org.libra.spark.compat.ForwardingProxy.OriginalCall;
import org.libra.spark.compat.Reflection;

/**
 * Lets a commit go on as soon as its tasks on manifests have ended. Iceberg's {@code Tasks.waitFor}
 * polls them every 10 ms, and even the smallest commit waits for five or more rounds of tasks.
 */
public final class ManifestTasks {
  private static final long POLL_MILLIS = 10;

  private ManifestTasks() {}

  /** Runs the commit of Iceberg's implementation of Spark's Write. */
  public static Object commit(Object write, OriginalCall commit) throws Throwable {
    Object table = Reflection.read(write, "table");
    ForwardingProxy.Handler handler =
        (method, arguments, original) ->
            hasMethod(method.getReturnType(), "scanManifestsWith")
                ? withPromptPools(original.run())
                : original.run();
    // Only for the commit: before it, the write sends its table to the executors.
    Reflection.write(write, "table", ForwardingProxy.create(table, handler));
    try {
      return commit.run();
    } finally {
      Reflection.write(write, "table", table);
    }
  }

  private static Object withPromptPools(Object update) {
    Reflection.write(update, "workerPool", prompt(Reflection.callProtected(update, "workerPool")));
    if (hasMethod(update.getClass(), "writeManifestsWith")) {
      Reflection.write(update, "writePool", prompt(Reflection.callProtected(update, "writePool")));
    }
    return update;
  }

  private static boolean hasMethod(Class<?> type, String name) {
    return Stream.of(type.getMethods()).anyMatch(it -> it.getName().equals(name));
  }

  /** Wraps a pool, so that {@code isDone} of its futures waits up to 10 ms for the task. */
  private static ExecutorService prompt(Object pool) {
    return ForwardingProxy.create(
        (ExecutorService) pool,
        (method, arguments, original) ->
            method.getName().equals("submit")
                ? waiting((Future<?>) original.run())
                : original.run());
  }

  private static Future<?> waiting(Future<?> task) {
    return ForwardingProxy.create(
        task,
        (method, arguments, original) ->
            method.getName().equals("isDone") ? endsSoon(task) : original.run());
  }

  private static boolean endsSoon(Future<?> task) {
    try {
      task.get(POLL_MILLIS, TimeUnit.MILLISECONDS);
    } catch (InterruptedException cancelled) {
      Thread.currentThread().interrupt();
    } catch (ExecutionException | CancellationException | TimeoutException askedForLater) {
      // Iceberg gets the result itself.
    }
    return task.isDone();
  }
}
