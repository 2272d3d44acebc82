package org.libra.spark.compat.iceberg;

import java.util.List;
import java.util.function.Supplier;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.libra.spark.compat.ForwardingProxy;
import org.libra.spark.compat.Reflection;
import org.libra.spark.compat.TableFormats;

/**
 * Surrounds the loads of tables in Iceberg's catalogs. A proxy takes the place that Iceberg's own
 * cache has by default, between Iceberg's catalog for Spark and the client of the real catalog.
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

  private TableLoads() {}

  /**
   * Gives each catalog that the session has loaded an interceptor, unless it has one or a cache.
   */
  public static void intercept(SparkSession session, Supplier<Interceptor> newInterceptor) {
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
        if (!ForwardingProxy.isProxy(client) && !hasClass(client, "CachingCatalog")) {
          Reflection.write(catalog, FIELD, proxyFor(client, newInterceptor.get()));
        }
      }
    }
  }

  private static Object proxyFor(Object client, Interceptor interceptor) {
    return ForwardingProxy.create(
        client,
        (method, arguments, original) -> {
          if (method.getName().equals("loadTable") && arguments.length == 1) {
            Object name = arguments[0];
            return interceptor.loadTable(
                client, name, () -> Reflection.invoke(method, client, name));
          }
          if (!OTHER_READS.contains(method.getName())) {
            interceptor.beforeChange();
          }
          return original.run();
        });
  }

  private static boolean hasClass(Object object, String name) {
    return object.getClass().getName().equals(ICEBERG + name);
  }
}
