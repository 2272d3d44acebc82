package org.libra.spark.common;

import org.apache.spark.SparkConf;

/** Recognizes Apache DataFusion Comet, which replaces physical operators with native ones. */
public final class Comet {
  /** Its extension. Comet's plug-in adds it to the server's settings when Spark starts. */
  public static final String EXTENSION = "org.apache.comet.CometSparkSessionExtensions";

  private Comet() {}

  /** Returns whether a server has Comet. Each session can then switch it on or off. */
  public static boolean isInstalled(SparkConf server) {
    return server.get("spark.sql.extensions", "").contains(EXTENSION);
  }
}
