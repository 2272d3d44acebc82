package org.libra.spark.reuse;

import java.util.Arrays;
import java.util.List;
import java.util.ServiceLoader;
import java.util.Set;
import java.util.TreeSet;
import org.apache.spark.SparkConf;
import org.apache.spark.sql.SparkSessionExtensionsProvider;

/**
 * Finds the extensions of Spark that prevent reuse. Such an extension may check or filter each
 * query, and a query that gets a stored result would skip that.
 */
public final class UnknownExtensions {
  /** The server's setting with the extensions that the operator has found harmless. */
  public static final String ALLOWED_KEY = "spark.libra.reuseWithExtensions";

  private static final Set<String> KNOWN =
      Set.of(
          "io.delta.sql.DeltaSparkSessionExtension",
          "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions",
          "org.apache.spark.sql.ml.InternalFunctionRegistration");

  /** The extensions that Spark loads from the class path, without a setting. */
  private static final List<String> PROVIDED =
      ServiceLoader.load(SparkSessionExtensionsProvider.class).stream()
          .map(provider -> provider.type().getName())
          .toList();

  private UnknownExtensions() {}

  /** Returns their class names. {@code server} is the configuration of the SparkContext. */
  public static Set<String> of(SparkConf server) {
    Set<String> unknown = new TreeSet<>(PROVIDED);
    unknown.addAll(classes(server, "spark.sql.extensions"));
    unknown.removeAll(KNOWN);
    classes(server, ALLOWED_KEY).forEach(unknown::remove);
    return unknown;
  }

  private static List<String> classes(SparkConf server, String key) {
    return Arrays.stream(server.get(key, "").split(","))
        .map(String::strip)
        .filter(name -> !name.isEmpty())
        .toList();
  }
}
