package org.libra.spark.catalog;

import java.util.List;
import java.util.stream.Stream;
import org.libra.spark.protocol.PoolsAndPrivilegesUpdate.CatalogIdentity;

/** The catalogs with {@code identity: user}. Only coordinators decide this, and no setting. */
public final class UserCatalogs {
  private static final CatalogIdentity NONE = new CatalogIdentity(List.of(), List.of(), "");

  private static volatile CatalogIdentity current = NONE;

  private UserCatalogs() {}

  /** Returns whether Spark calls this catalog as the user of each request. */
  public static boolean isUserCatalog(String name) {
    // Spark ignores case only in the name spark_catalog.
    boolean isOfSpark = Catalogs.SESSION_CATALOG.equalsIgnoreCase(name);
    return names().contains(isOfSpark ? Catalogs.SESSION_CATALOG : name);
  }

  /** Returns the sorted names. This server need not define each of them. */
  public static List<String> names() {
    return current.catalogs();
  }

  /** Returns the REST URLs of the coordinators, which issue the tokens. */
  public static List<String> coordinators() {
    return current.coordinators();
  }

  /** Returns the coordinators' CA certificates as PEM; empty for Java's defaults. */
  public static String certificates() {
    return current.certificates();
  }

  /**
   * Applies what a coordinator has sent. No catalog is ever removed, because coordinators differ
   * during a rolling change of their configuration.
   */
  public static synchronized void update(CatalogIdentity sent) {
    List<String> names =
        Stream.concat(names().stream(), sent.catalogs().stream()).distinct().sorted().toList();
    current = new CatalogIdentity(names, sent.coordinators(), sent.certificates());
  }

  /** Replaces the coordinators' URLs. */
  public static synchronized void setCoordinators(List<String> urls) {
    current = new CatalogIdentity(names(), urls, certificates());
  }

  /** Forgets all catalogs. For tests, which start several servers in one JVM. */
  public static synchronized void clear() {
    current = NONE;
  }
}
