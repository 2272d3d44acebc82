package org.libra.spark.catalog;

import java.util.Optional;
import org.apache.commons.lang3.exception.ExceptionUtils;

/**
 * Says that a catalog with the user's identity has refused a request. It is the cause of Iceberg's
 * {@code ForbiddenException}, after which Iceberg removes the files of a write.
 */
public final class CatalogRefusal extends RuntimeException {
  private static final long serialVersionUID = 1;

  /** Takes the name of the catalog, and the text of its answer. */
  public CatalogRefusal(String catalog, String answer) {
    super(
        "The catalog %s refuses this request (%s). Ask the catalog's administrator for the permission."
            .formatted(catalog, answer));
  }

  /** Returns the refusal that has caused an error. */
  public static Optional<CatalogRefusal> in(Throwable error) {
    return Optional.ofNullable(ExceptionUtils.throwableOfType(error, CatalogRefusal.class));
  }
}
