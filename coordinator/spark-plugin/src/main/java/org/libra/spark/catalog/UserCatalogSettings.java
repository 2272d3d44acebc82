package org.libra.spark.catalog;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import org.libra.spark.compat.iceberg.IcebergAuth;

/**
 * The settings of one catalog, and whether they fit {@code identity: user}.
 *
 * @param className null if Spark has no such catalog
 * @param options without their prefix. Like Spark, the map ignores the case of keys
 */
public record UserCatalogSettings(String name, String className, Map<String, String> options) {
  public static final String PREFIX = "spark.sql.catalog.";

  private static final String SPARK_CATALOG = "org.apache.iceberg.spark.SparkCatalog";
  private static final String AUTH_TYPE = IcebergAuth.TYPE_OPTION;
  private static final List<String> LOGINS =
      List.of("token", "credential", "header.Authorization", "rest.auth.basic.password");

  /** Takes the settings of all catalogs, without {@link #PREFIX}. */
  public static UserCatalogSettings of(String name, Map<String, String> all) {
    Map<String, String> options = new TreeMap<>(String.CASE_INSENSITIVE_ORDER);
    all.forEach(
        (key, value) -> {
          if (key.startsWith(name + ".")) {
            // Spark may take either of two keys that differ only in case. Join different values, so
            // that the checks accept neither.
            options.merge(
                key.substring(name.length() + 1),
                value,
                (one, other) -> one.equals(other) ? one : one + "," + other);
          }
        });
    return new UserCatalogSettings(name, all.get(name), options);
  }

  /** Why a catalog is not served. Neither part has a value of a setting, which may be secret. */
  public record Problem(String reason, String remedy) {}

  /** Returns the first problem of these settings. */
  public Optional<Problem> problem() {
    String identity = "libra.catalogs." + name + ".identity";
    if (!UserCatalogs.isUserCatalog(name)) {
      return options.values().stream().anyMatch(it -> it.contains(IcebergAuth.MANAGER_CLASS))
          ? problem(
              "it has Libra's AuthManager, but " + identity + " is not user",
              "remove " + key(AUTH_TYPE))
          : Optional.empty();
    }
    if (name.equalsIgnoreCase(Catalogs.SESSION_CATALOG)) {
      return problem(
          "it also has the tables of the metastore, which does not know the user",
          "give the REST catalog another name, and set spark.sql.defaultCatalog to that name");
    }
    if (className == null) {
      return Optional.empty();
    }
    if (!className.equals(SPARK_CATALOG)
        || !(is("type", "rest") || is("catalog-impl", "org.apache.iceberg.rest.RESTCatalog"))) {
      return problem(
          "only a REST catalog of Iceberg can have the user's identity",
          "set %s to service, or use %s with %s=rest"
              .formatted(identity, SPARK_CATALOG, key("type")));
    }
    for (String login : LOGINS) {
      if (options.containsKey(login)) {
        return problem("it has a login of its own beside the user's", "remove " + key(login));
      }
    }
    if (differs(AUTH_TYPE, IcebergAuth.MANAGER_CLASS)) {
      return problem("it would not send the user's token", "remove " + key(AUTH_TYPE));
    }
    if (differs("rest.sigv4-enabled", "false")) {
      return problem(
          "it would sign requests with Spark's role", "remove " + key("rest.sigv4-enabled"));
    }
    if (differs("cache-enabled", "false")) {
      return problem(
          "a cached table would outlast a revoked permission", "remove " + key("cache-enabled"));
    }
    if (options.getOrDefault("io-impl", "").contains("HadoopFileIO")) {
      return problem(
          "HadoopFileIO ignores the storage keys that the catalog gives to a user",
          "remove " + key("io-impl"));
    }
    return Optional.empty();
  }

  /** Returns the full key of an option. */
  public String key(String option) {
    return PREFIX + name + "." + option;
  }

  private boolean is(String option, String value) {
    return value.equalsIgnoreCase(options.get(option));
  }

  private boolean differs(String option, String value) {
    return options.containsKey(option) && !is(option, value);
  }

  private static Optional<Problem> problem(String reason, String remedy) {
    return Optional.of(new Problem(reason, remedy));
  }
}
