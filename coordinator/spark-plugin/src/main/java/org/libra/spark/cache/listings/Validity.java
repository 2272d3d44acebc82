package org.libra.spark.cache.listings;

import java.util.UUID;

/**
 * Says which reads may use a listing: those that need an equal validity.
 *
 * @param isVersion whether the name is the version of a table. Otherwise it names one request
 */
public record Validity(String name, boolean isVersion) {
  /** Returns a validity that no earlier listing has. */
  public static Validity unique() {
    return new Validity(UUID.randomUUID().toString(), false);
  }

  /** Returns the table's version, or null. */
  public String version() {
    return isVersion ? name : null;
  }
}
