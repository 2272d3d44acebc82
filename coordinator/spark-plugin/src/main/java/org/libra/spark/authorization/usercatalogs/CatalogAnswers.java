package org.libra.spark.authorization.usercatalogs;

import java.util.Optional;
import java.util.function.Supplier;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.libra.spark.catalog.CatalogRefusal;
import org.libra.spark.catalog.identity.UserTokens;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.iceberg.RestRequests;
import org.libra.spark.write.WriteAttempts;

/** Gives all refusals of a catalog one form, and records which changes it may have accepted. */
final class CatalogAnswers {
  /** Begins the message of a refusal. Batches and streams report no error class beside it. */
  static final String DENIED = "[" + Errors.PERMISSION_DENIED + "] ";

  private CatalogAnswers() {}

  /** Loads a catalog, which asks its server for the configuration. */
  static CatalogPlugin load(String catalog, Supplier<CatalogPlugin> bySpark) {
    try {
      return bySpark.get();
    } catch (RuntimeException error) {
      discardRejectedToken(catalog, error);
      throw asRefusal(catalog, error).orElse(error);
    }
  }

  static void observe(CatalogPlugin catalog) {
    String name = catalog.name();
    RestRequests.observe(
        catalog,
        (isChange, request) -> {
          Runnable undo = isChange ? WriteAttempts.current().beginChangeOfUserCatalog() : () -> {};
          try {
            return request.run();
          } catch (RuntimeException error) {
            discardRejectedToken(name, error);
            Optional<RuntimeException> refusal = asRefusal(name, error);
            if (refusal.isPresent()
                || RestRequests.isConflict(error)
                || RestRequests.isUnauthenticated(error)) {
              undo.run();
            }
            throw refusal.orElse(error);
          }
        });
  }

  private static void discardRejectedToken(String catalog, RuntimeException error) {
    if (RestRequests.isUnauthenticated(error)) {
      UserTokens.discard(catalog);
    }
  }

  private static Optional<RuntimeException> asRefusal(String catalog, RuntimeException error) {
    return RestRequests.refusalIn(error)
        .map(answer -> new CatalogRefusal(catalog, answer))
        .map(it -> RestRequests.forbidden(error, DENIED + it.getMessage(), it));
  }
}
