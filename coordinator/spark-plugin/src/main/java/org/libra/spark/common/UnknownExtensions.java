package org.libra.spark.common;

import java.util.Arrays;
import java.util.List;
import java.util.ServiceLoader;
import java.util.Set;
import java.util.TreeSet;
import org.apache.spark.SparkConf;
import org.apache.spark.sql.SparkSessionExtensionsProvider;

/**
 * Finds the extensions of Spark that prevent caching. Such an extension may check or filter each
 * query, and a query that gets a stored result would skip that.
 */
public final class UnknownExtensions {
  /** The server's setting with the extensions that the operator has found harmless. */
  public static final String ALLOWED_KEY = "spark.libra.resultCache.trustedExtensions";

  private static final Set<String> KNOWN =
      Set.of(
          Comet.EXTENSION,
          "io.delta.sql.DeltaSparkSessionExtension",
          "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions");

  /** The extensions that Spark loads from the class path, without a setting. */
  private static final List<String> PROVIDED =
      ServiceLoader.load(SparkSessionExtensionsProvider.class).stream()
          .map(provider -> provider.type().getName())
          .toList();

  private UnknownExtensions() {}

  /** Returns their class names. {@code server} is the configuration of the SparkContext. */
  public static Set<String> of(SparkConf server) {
    Set<String> unknown = installed(server);
    unknown.removeAll(KNOWN);
    classes(server, ALLOWED_KEY).forEach(unknown::remove);
    return unknown;
  }

  /** Returns the class names of all extensions of a server, but for Spark's own. */
  public static Set<String> installed(SparkConf server) {
    Set<String> all = new TreeSet<>(PROVIDED);
    all.addAll(classes(server, "spark.sql.extensions"));
    all.remove("org.apache.spark.sql.ml.InternalFunctionRegistration");
    return all;
  }

  public static boolean isKnown(String extension) {
    return KNOWN.contains(extension);
  }

  private static List<String> classes(SparkConf server, String key) {
    return Arrays.stream(server.get(key, "").split(","))
        .map(String::strip)
        .filter(name -> !name.isEmpty())
        .toList();
  }
}
