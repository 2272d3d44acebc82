package org.libra.spark.compat.iceberg;

import java.lang.reflect.Method;
import java.util.List;
import java.util.function.Consumer;
import java.util.function.Supplier;
import org.apache.commons.lang3.ClassUtils;
import org.apache.commons.lang3.stream.Streams;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.Table;
import org.libra.spark.compat.ForwardingProxy;
import org.libra.spark.compat.ForwardingProxy.OriginalCall;
import org.libra.spark.compat.Reflection;
import org.libra.spark.compat.TableFormats;

/**
 * Surrounds the loads of tables in Iceberg's catalogs, and the commits of these tables. A proxy
 * stands between Iceberg's catalog for Spark and the client of the real catalog.
 */
public final class TableLoads {
  private static final String ICEBERG = "org.apache.iceberg.";
  private static final String FIELD = "icebergCatalog";

  /** The methods of a catalog that change no table, apart from {@code loadTable}. */
  private static final List<String> OTHER_READS =
      List.of("tableExists", "listTables", "invalidateTable", "name");

  /** Receives the calls of one catalog in one session. */
  public interface Interceptor {
    /**
     * Returns Iceberg's {@code Table}, or throws the catalog's error.
     *
     * @param catalog the client of the real catalog
     * @param name Iceberg's {@code TableIdentifier}
     * @param load lets the catalog load the table
     */
    Object loadTable(Object catalog, Object name, Supplier<Object> load);

    /** Precedes each call that may create, rename or drop a table. */
    void beforeChange();
  }

  /** Runs in place of each commit of a table. */
  public interface CommitInterceptor {
    /** Gets Iceberg's full name of the table. */
    Object commit(String table, OriginalCall original) throws Throwable;
  }

  /** The handler of a catalog's proxy. Each of its interceptors is null until it is installed. */
  private static final class Calls implements ForwardingProxy.Handler {
    final Object client;
    volatile Interceptor loads;
    volatile CommitInterceptor commits;

    Calls(Object client) {
      this.client = client;
    }

    @Override
    public Object handle(Method method, Object[] arguments, OriginalCall original)
        throws Throwable {
      if (method.getName().equals("loadTable") && arguments.length == 1) {
        Object name = arguments[0];
        Object table =
            loads == null
                ? original.run()
                : loads.loadTable(client, name, () -> Reflection.invoke(method, client, name));
        if (commits != null) {
          wrapOperations(table, commits);
        }
        return table;
      }
      if (loads != null && !OTHER_READS.contains(method.getName())) {
        loads.beforeChange();
      }
      return original.run();
    }
  }

  private TableLoads() {}

  /**
   * Gives each catalog that the session has loaded an interceptor, unless it has one or a cache.
   */
  public static void intercept(SparkSession session, Supplier<Interceptor> newInterceptor) {
    forEachCatalog(
        session,
        calls -> {
          if (calls.loads == null && !hasClass(calls.client, "CachingCatalog")) {
            calls.loads = newInterceptor.get();
          }
        });
  }

  /** Intercepts the commits of all tables that the session's loaded catalogs return from now on. */
  public static void interceptCommits(SparkSession session, CommitInterceptor interceptor) {
    forEachCatalog(session, calls -> calls.commits = interceptor);
  }

  /** Intercepts the commits of a loaded table. Ignores tables of other formats. */
  public static void interceptCommits(Table table, CommitInterceptor interceptor) {
    if (TableFormats.isIcebergTable(table)) {
      wrapOperations(Reflection.callGetterChain(table, "table"), interceptor);
    }
  }

  private static void wrapOperations(Object table, CommitInterceptor interceptor) {
    // A metadata table commits nothing.
    if (Streams.of(ClassUtils.hierarchy(table.getClass()))
        .noneMatch(it -> it.getName().equals(ICEBERG + "BaseTable"))) {
      return;
    }
    synchronized (table) {
      Object operations = Reflection.read(table, "ops");
      if (!ForwardingProxy.isProxy(operations)) {
        String name = Reflection.callGetterChain(table, "name");
        ForwardingProxy.Handler handler =
            (method, arguments, original) ->
                method.getName().equals("commit")
                    ? interceptor.commit(name, original)
                    : original.run();
        Reflection.write(table, "ops", ForwardingProxy.create(operations, handler));
      }
    }
  }

  private static void forEachCatalog(SparkSession session, Consumer<Calls> action) {
    for (CatalogPlugin loaded : CatalogLoads.loadedIn(session)) {
      CatalogPlugin catalog =
          hasClass(loaded, "spark.SparkSessionCatalog")
              ? TableFormats.icebergPartOf(loaded)
              : loaded;
      if (!hasClass(catalog, "spark.SparkCatalog")) {
        continue;
      }
      synchronized (catalog) {
        Object client = Reflection.read(catalog, FIELD);
        if (!ForwardingProxy.isProxy(client)) {
          client = ForwardingProxy.create(client, new Calls(client));
          Reflection.write(catalog, FIELD, client);
        }
        if (ForwardingProxy.handlerOf(client) instanceof Calls calls) {
          action.accept(calls);
        }
      }
    }
  }

  private static boolean hasClass(Object object, String name) {
    return object.getClass().getName().equals(ICEBERG + name);
  }
}
