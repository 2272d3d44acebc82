package org.libra.spark.cache.tables;

import java.util.Arrays;
import java.util.concurrent.Callable;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.spark.SparkConf;
import org.libra.spark.common.operations.JobGate;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.compat.delta.DeltaLogCache;

/**
 * Keeps the failure of a probe or an analysis from the other requests that load the same table.
 *
 * <p>Delta Lake lets one thread load a log, and gives its error to all threads that wait for that
 * load. But {@link JobGate} refuses the jobs of a request that is no statement, and a slow probe is
 * interrupted. So after the failure of such a request, each waiting thread asks the cache again.
 */
public final class SharedDeltaLoads {
  /** Marks an error, as one of its suppressed exceptions. */
  private static final class LoadWithoutStatement extends Exception {
    private static final long serialVersionUID = 1;

    LoadWithoutStatement() {
      super("A request that is no statement has loaded the table.", null, false, false);
    }
  }

  private SharedDeltaLoads() {}

  /** Call this before the server's first request. */
  public static void install(SparkConf server) {
    DeltaLogCache.intercept(server, SharedDeltaLoads::get);
  }

  private static Object get(Callable<?> loader, DeltaLogCache.Lookup cache) throws Throwable {
    AtomicBoolean isOwnLoad = new AtomicBoolean();
    Callable<?> ownLoader =
        () -> {
          isOwnLoad.set(true);
          return loadAndMarkError(loader);
        };
    while (true) {
      try {
        return cache.get(ownLoader);
      } catch (Exception | Error wrapper) {
        if (isOwnLoad.get() || !isMarked(wrapper.getCause())) {
          throw wrapper;
        }
      }
    }
  }

  private static Object loadAndMarkError(Callable<?> loader) throws Exception {
    if (JobGate.requestWithoutStatement() == Operation.NONE) {
      return loader.call();
    }
    try {
      return loader.call();
    } catch (Exception | Error error) {
      error.addSuppressed(new LoadWithoutStatement());
      throw error;
    }
  }

  private static boolean isMarked(Throwable error) {
    return error != null
        && Arrays.stream(error.getSuppressed()).anyMatch(LoadWithoutStatement.class::isInstance);
  }
}
