package org.libra.spark.write.rules;

import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.BooleanSupplier;
import java.util.regex.Pattern;
import org.apache.commons.lang3.ThreadUtils;
import org.apache.spark.sql.catalyst.catalog.CatalogDatabase;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalog;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.ForwardingProxy.OriginalCall;
import org.libra.spark.compat.HiveClients;
import org.libra.spark.write.WriteAttempts;

/**
 * Tells {@link WriteAttempts} whether a failed call has changed a Hive metastore.
 *
 * <p>The call's error does not say that. Hive repeats a request whose response is lost, and reports
 * only the last error. So a CREATE TABLE can create its table, and fail with "already exists".
 */
final class MetastoreChanges {
  /** The requests that change nothing. An unknown request counts as a change. */
  private static final Pattern READING_REQUESTS =
      Pattern.compile("(get|list_|partition_name_).*|set_ugi|shutdown|flushCache");

  /** The responses with which the metastore refuses a request as a whole. */
  private static final Set<String> REFUSALS =
      Set.of("AlreadyExistsException", "InvalidObjectException", "NoSuchObjectException");

  /** The threads in which Hive moves and deletes files. They can outlive a failed call. */
  private static final Pattern LOADING_THREADS =
      Pattern.compile("(load-dynamic-partitions|Move-Thread|Delete-Thread)-[0-9]+");

  private static final long LOADING_THREADS_TIMEOUT_NANOS = TimeUnit.SECONDS.toNanos(10);

  /** What the requests of one call have done, in rising order. */
  private enum Effect {
    NONE,
    /**
     * Usually a refusal, but it can also be a rename that has failed halfway. Spark's error tells
     * which.
     */
    INVALID_OPERATION,
    POSSIBLE_CHANGE
  }

  private final ExternalCatalog catalog;
  private final HiveClients clients;

  /** The effect of the call that holds the connection. */
  private final AtomicReference<Effect> effect = new AtomicReference<>(Effect.NONE);

  private MetastoreChanges(ExternalCatalog catalog, HiveClients clients) {
    this.catalog = catalog;
    this.clients = clients;
  }

  /** Starts to record the changes of a catalog. Call this once for each catalog. */
  static void watch(ExternalCatalog hiveCatalog) {
    try {
      HiveClients clients = new HiveClients(hiveCatalog);
      MetastoreChanges changes = new MetastoreChanges(hiveCatalog, clients);
      clients.interceptCalls(
          (method, arguments, call) -> changes.onCall(method.getName(), arguments, call));
    } catch (ReflectiveOperationException error) {
      throw new IllegalStateException("this version of Spark has another HiveClient", error);
    }
  }

  private Object onCall(String name, Object[] arguments, OriginalCall call) throws Throwable {
    if (HiveClients.onlyReads(name)) {
      return call.run();
    }
    if (name.equals("createDatabase") && arguments[0] instanceof CatalogDatabase schema) {
      // Read first, as Spark does before all other changes. An outage then fails the statement
      // before any change is sent.
      catalog.databaseExists(schema.name());
    }
    boolean movesFiles = name.startsWith("load");
    if (movesFiles) {
      WriteAttempts.beginCommit();
    }
    Object result = change(call, movesFiles);
    WriteAttempts.current()
        .endCatalogCall(
            name.equals("createTable") && arguments[0] instanceof CatalogTable table
                ? table.database() + "." + table.identifier().table()
                : null,
            name.equals("dropTable") ? arguments[0] + "." + arguments[1] : null);
    return result;
  }

  private Object change(OriginalCall call, boolean movesFiles) throws Throwable {
    synchronized (clients.connectionLock()) {
      BooleanSupplier hasSeenAllRequests =
          clients.interceptRequests(
              (method, arguments, request) -> onRequest(method.getName(), request));
      effect.set(Effect.NONE);
      WriteAttempts.beginCatalogCall();
      try {
        return call.run();
      } catch (Exception error) {
        boolean isKnown =
            (!movesFiles || awaitLoadingThreads()) && hasSeenAllRequests.getAsBoolean();
        if (!isKnown) {
          WriteAttempts.beginChange();
        } else if (effect.get() == Effect.POSSIBLE_CHANGE) {
          WriteAttempts.current().failCatalogCallAfterChange();
        } else if (effect.get() == Effect.NONE) {
          WriteAttempts.current().failCatalogCallWithoutChange();
        }
        throw error;
      }
    }
  }

  private Object onRequest(String name, OriginalCall request) throws Throwable {
    if (READING_REQUESTS.matcher(name).matches()) {
      return request.run();
    }
    Effect found = Effect.POSSIBLE_CHANGE;
    try {
      return request.run();
    } catch (Exception error) {
      String response = error.getClass().getSimpleName();
      if (REFUSALS.contains(response)) {
        found = Effect.NONE;
      } else if (response.equals("InvalidOperationException")) {
        found = Effect.INVALID_OPERATION;
      }
      throw error;
    } finally {
      effect.accumulateAndGet(found, (one, other) -> one.compareTo(other) > 0 ? one : other);
    }
  }

  /** Returns false if one of Hive's threads may still change files. */
  private static boolean awaitLoadingThreads() {
    long deadline = System.nanoTime() + LOADING_THREADS_TIMEOUT_NANOS;
    try {
      // These threads start further ones, so look again after each has ended.
      for (Thread thread; (thread = anyLoadingThread()) != null; ) {
        if (System.nanoTime() - deadline >= 0) {
          return false;
        }
        thread.join(100);
      }
      return true;
    } catch (InterruptedException cancelled) {
      Thread.currentThread().interrupt();
      return false;
    }
  }

  /** Hive does not shut all its pools down after a failure. Their idle threads do not count. */
  private static Thread anyLoadingThread() {
    return ThreadUtils.getAllThreads().stream()
        .filter(thread -> LOADING_THREADS.matcher(thread.getName()).matches())
        .filter(thread -> !CallStack.isIdleInPool(thread))
        .findFirst()
        .orElse(null);
  }
}
