package org.libra.spark.session.settings;

import java.util.Map;
import org.apache.spark.SparkConf;
import org.apache.spark.sql.internal.SQLConf;

/** Refuses the plug-in's old keys. Spark would ignore them, and so turn a protection off. */
public final class RenamedSettings {
  /** A test in {@code proto/src/renamed.rs} compares this with the coordinators' table. */
  private static final Map<String, String> NEW_NAMES =
      Map.of(
          "spark.libra.allWritersUsePlugin", "libra.tables.writers",
          "spark.libra.reuseResults", "spark.libra.resultCache.enabled",
          "spark.libra.reuseWithExtensions", "spark.libra.resultCache.trustedExtensions",
          "spark.libra.sharedFolder", "spark.libra.sharedDirectory");

  private RenamedSettings() {}

  /**
   * Keeps sessions from setting an old key.
   *
   * @throws IllegalArgumentException if the configuration has one. The message names the new key
   */
  public static void refuse(SparkConf conf) {
    NEW_NAMES.forEach(
        (old, current) -> {
          SQLConf.registerStaticConfigKey(old);
          if (conf.contains(old)) {
            throw new IllegalArgumentException(
                "Libra's plug-in no longer has the setting %s; use %s".formatted(old, current));
          }
        });
  }
}
