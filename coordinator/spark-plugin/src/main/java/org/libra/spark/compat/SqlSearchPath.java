package org.libra.spark.compat;

import java.util.ArrayList;
import java.util.List;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogManager;
import scala.Option;
import scala.Product;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Reads and sets a session's SQL search path ({@code SET PATH}). Each entry is a multi-part schema
 * name. An empty entry means the current schema.
 *
 * <p>This class uses reflection, because Spark 4.1 has no search path.
 */
public final class SqlSearchPath {
  static final String ENTRY = CatalogManager.class.getName() + "$LiteralPathEntry";
  static final String CURRENT_SCHEMA = CatalogManager.class.getName() + "$CurrentSchemaEntry$";

  private SqlSearchPath() {}

  /** Returns whether the session has set a path, and Spark obeys it. */
  public static boolean isInUse(SparkSession session) {
    return Boolean.parseBoolean(session.conf().get("spark.sql.path.enabled", "false").strip())
        && get(session.sessionState().catalogManager()) != null;
  }

  /**
   * Returns the session's SQL search path as a list of multi-part schema names; null if the session
   * has set none.
   */
  public static List<List<?>> get(CatalogManager catalogs) {
    Option<?> path;
    try {
      path = (Option<?>) catalogs.getClass().getMethod("storedSessionPathEntries").invoke(catalogs);
    } catch (ReflectiveOperationException hasNoPaths) {
      return null;
    }
    if (path.isEmpty()) {
      return null;
    }
    List<List<?>> entries = new ArrayList<>();
    for (Object entry : CollectionConverters.asJava((Seq<?>) path.get())) {
      Product fields = (Product) entry;
      entries.add(
          fields.productArity() == 0
              ? List.of()
              : CollectionConverters.asJava((Seq<?>) fields.productElement(0)));
    }
    return entries;
  }

  /**
   * Sets the session's SQL search path, given as a list of multi-part schema names. Null clears the
   * path.
   */
  public static void set(CatalogManager catalogs, String[][] path)
      throws ReflectiveOperationException {
    if (path == null) {
      catalogs.getClass().getMethod("clearSessionPath").invoke(catalogs);
      return;
    }
    List<Object> entries = new ArrayList<>();
    for (String[] entry : path) {
      List<String> parts = List.of(entry);
      entries.add(
          parts.isEmpty()
              ? Class.forName(CURRENT_SCHEMA).getField("MODULE$").get(null)
              : Class.forName(ENTRY)
                  .getConstructor(Seq.class)
                  .newInstance(CollectionConverters.asScala(parts).toSeq()));
    }
    catalogs
        .getClass()
        .getMethod("setSessionPath", Seq.class)
        .invoke(catalogs, CollectionConverters.asScala(entries).toSeq());
  }
}
