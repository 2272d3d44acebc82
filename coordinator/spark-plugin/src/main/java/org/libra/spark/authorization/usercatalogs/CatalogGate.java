package org.libra.spark.authorization.usercatalogs;

import com.google.common.collect.MapMaker;
import java.util.Collections;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.function.Supplier;
import org.apache.spark.sql.catalyst.parser.ParserInterface;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.UserCatalogSettings;
import org.libra.spark.catalog.UserCatalogs;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRule;
import org.libra.spark.compat.ForwardingProxy;
import org.libra.spark.compat.iceberg.CatalogLoads;
import org.libra.spark.compat.iceberg.IcebergAuth;
import org.libra.spark.session.settings.SessionSettings;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Lets a session use a catalog with {@code identity: user} only if its requests have that identity.
 * Libra checks no grants there, so any other login would open the catalog to all users.
 */
public record CatalogGate(SparkSession session) implements PlanRule {
  /** The catalogs that have passed the check. Weak keys are compared by identity. */
  private static final Set<CatalogPlugin> ADMITTED =
      Collections.newSetFromMap(new MapMaker().weakKeys().makeMap());

  /** Spark's catalog API parses a name, and then asks the catalog without a plan. */
  public static ParserInterface wrapParser(ParserInterface parser, SparkSession session) {
    return ForwardingProxy.create(
        parser,
        (method, arguments, original) -> {
          new CatalogGate(session).install();
          return original.run();
        });
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    install();
    // Spark never loads its own catalog.
    if (UserCatalogs.isUserCatalog(Catalogs.SESSION_CATALOG)) {
      checkSettings(Catalogs.SESSION_CATALOG);
    }
    return plan;
  }

  private void install() {
    if (!UserCatalogs.names().isEmpty()) {
      CatalogLoads.intercept(session, this::load, this::admit);
    }
  }

  private CatalogPlugin load(String name, Supplier<CatalogPlugin> bySpark) {
    // Check first, because loading a catalog already sends a token to its address.
    checkSettings(name);
    return UserCatalogs.isUserCatalog(name) ? CatalogAnswers.load(name, bySpark) : bySpark.get();
  }

  /** Throws unless a catalog may be used. It may have been loaded before it got the identity. */
  void admit(String name, CatalogPlugin catalog) {
    if (!UserCatalogs.isUserCatalog(name) || ADMITTED.contains(catalog)) {
      return;
    }
    checkSettings(name);
    if (!IcebergAuth.isUsedBy(catalog)) {
      throw refuse(
          name,
          "this session, a global view or a cached table is older than the setting identity: user",
          "open a new session, or restart the Spark server");
    }
    CatalogAnswers.observe(catalog);
    ADMITTED.add(catalog);
  }

  private void checkSettings(String name) {
    Map<String, String> all = new HashMap<>();
    CollectionConverters.asJava(session.sessionState().conf().getAllConfs())
        .forEach(
            (key, value) -> {
              if ((key + ".").startsWith(UserCatalogSettings.PREFIX + name + ".")) {
                if (UserCatalogs.isUserCatalog(name)
                    && !SessionSettings.isConfigured(key, value, session)) {
                  throw refuse(
                      name, "the session has its own value of " + key, "open a session without it");
                }
                all.put(key.substring(UserCatalogSettings.PREFIX.length()), value);
              }
            });
    UserCatalogSettings.of(name, all)
        .problem()
        .ifPresent(
            it -> {
              throw refuse(name, it.reason(), it.remedy());
            });
  }

  private static RuntimeException refuse(String catalog, String reason, String remedy) {
    return Errors.unchecked(
        "LIBRA_CATALOG_MISCONFIGURED",
        "42000",
        "Libra does not use the catalog %s, because %s. To fix this, %s."
            .formatted(catalog, reason, remedy));
  }
}
