package org.libra.spark.compat.iceberg;

import java.util.List;
import java.util.function.BiConsumer;
import java.util.function.BiFunction;
import java.util.function.Supplier;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.libra.spark.compat.Reflection;
import org.libra.spark.compat.python.InterceptedMap;
import scala.collection.mutable.HashMap;
import scala.jdk.javaapi.CollectionConverters;

/** Surrounds the look-ups of a session's catalogs. Spark has no hook for them. */
public final class CatalogLoads {
  private static final String FIELD = "catalogs";

  private CatalogLoads() {}

  /** Returns the catalogs that a session has used. Loads none. */
  static List<CatalogPlugin> loadedIn(SparkSession session) {
    Object manager = session.sessionState().catalogManager();
    synchronized (manager) {
      HashMap<String, CatalogPlugin> loaded = Reflection.read(manager, FIELD);
      return List.copyOf(CollectionConverters.asJava(loaded).values());
    }
  }

  /**
   * Installs two functions, once for each session. Both may throw.
   *
   * @param load gets the name of a catalog at its first use, and Spark's way to load it
   * @param use gets the name and the catalog at each use
   */
  public static void intercept(
      SparkSession session,
      BiFunction<String, Supplier<CatalogPlugin>, CatalogPlugin> load,
      BiConsumer<String, CatalogPlugin> use) {
    Object manager = session.sessionState().catalogManager();
    synchronized (manager) {
      HashMap<String, CatalogPlugin> before = Reflection.read(manager, FIELD);
      if (InterceptedMap.isInstance(before)) {
        return;
      }
      HashMap<String, CatalogPlugin> catalogs =
          InterceptedMap.create(
              (name, bySpark) -> {
                HashMap<String, CatalogPlugin> loaded = Reflection.read(manager, FIELD);
                if (!loaded.contains(name)) {
                  loaded.put(name, load.apply(name, bySpark::apply));
                }
                use.accept(name, loaded.apply(name));
                return loaded.apply(name);
              });
      catalogs.addAll(before);
      Reflection.write(manager, FIELD, catalogs);
    }
  }
}
