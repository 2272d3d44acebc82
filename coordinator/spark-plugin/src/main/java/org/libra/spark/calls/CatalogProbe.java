package org.libra.spark.calls;

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.TreeMap;
import org.apache.spark.SparkContext;
import org.apache.spark.SparkEnv;
import org.apache.spark.sql.catalyst.analysis.NoSuchNamespaceException;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.SupportsNamespaces;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.UserCatalogs;
import org.libra.spark.session.settings.OperatorSession;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Checks whether a catalog lists its schemas. {@link MetastoreProbe} checks Spark's own catalog.
 */
final class CatalogProbe {
  private static final Logger LOG = LoggerFactory.getLogger(CatalogProbe.class);

  private static final Map<String, CatalogProbe> BY_CATALOG = new HashMap<>();
  private static Map<String, String> probedSettings = Map.of();

  private final BackgroundCheck check = new BackgroundCheck(Duration.ofSeconds(15));
  private final String catalog;

  /** A session loads one catalog at a time. In a shared one, a hanging catalog would block all. */
  private SparkSession session;

  private CatalogProbe(String catalog) {
    this.catalog = catalog;
  }

  /** Returns each catalog's latest problem, or an empty text. Waits for no catalog. */
  static synchronized Map<String, String> problems(SparkContext context)
      throws InterruptedException {
    Map<String, String> settings = OperatorSession.catalogSettings(context.conf());
    if (!settings.equals(probedSettings)) {
      probedSettings = settings;
      BY_CATALOG.clear();
    }
    Map<String, String> problems = new TreeMap<>();
    for (String key : settings.keySet()) {
      if (!key.contains(".") && !key.equals(Catalogs.SESSION_CATALOG)) {
        CatalogProbe probe = BY_CATALOG.computeIfAbsent(key, CatalogProbe::new);
        problems.put(key, probe.check.problem("it", probe::run, 0));
      }
    }
    return problems;
  }

  private String run() throws InterruptedException {
    if (UserCatalogs.isUserCatalog(catalog)) {
      return UserCatalogChecks.probe(catalog, SparkEnv.get().conf());
    }
    if (session == null) {
      session = OperatorSession.create();
    }
    SparkSession.setActiveSession(session);
    try {
      if (Catalogs.get(catalog, session) instanceof SupportsNamespaces namespaces) {
        namespaces.listNamespaces();
      }
      return "";
    } catch (NoSuchNamespaceException | UnsupportedOperationException hasNoSchemas) {
      return "";
    } catch (Exception | LinkageError error) {
      // The message can quote the catalog's settings, which are hidden from users.
      LOG.warn("The catalog {} cannot list its schemas: {}", catalog, error.toString());
      return "listing its schemas fails with "
          + error.getClass().getSimpleName()
          + "; Spark's log has the message";
    }
  }
}
