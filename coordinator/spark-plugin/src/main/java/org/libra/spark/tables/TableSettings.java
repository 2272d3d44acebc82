package org.libra.spark.tables;

import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.sql.internal.SQLConf;
import scala.Tuple2;

/**
 * Configures Spark for concurrent use of tables. Values that the operator has set are kept, except
 * that Spark's default commit protocol is replaced by the plug-in's.
 */
public final class TableSettings {
  /**
   * The setting for the size of a session's table relation cache, which holds file lists. Size 0
   * disables the cache, so each statement lists the files again.
   */
  private static final String KEPT_FILE_LISTS = "spark.sql.filesourceTableRelationCacheSize";

  /**
   * The setting by which the operator promises that all writers of the catalog use this plug-in. If
   * true, file lists are cached until the next write. Otherwise each statement lists the files.
   */
  private static final String ALL_WRITERS = "spark.libra.allWritersUsePlugin";

  /** The setting for the class that moves the files of an INSERT into their table. */
  public static final String COMMIT_PROTOCOL = "spark.sql.sources.commitProtocolClass";

  static final String STREAM_COMMIT_PROTOCOL = "spark.sql.streaming.commitProtocolClass";

  /**
   * The commit protocol for object stores. Spark chooses it by itself if {@code spark-hadoop-cloud}
   * is on the class path.
   */
  public static final String CLOUD_PROTOCOL =
      "org.apache.spark.internal.io.cloud.PathOutputCommitProtocol";

  public static final String ICEBERG_PACKAGE = "org.apache.iceberg.spark.";

  private static volatile boolean usesCloudCommitters;
  private static volatile String commitProtocol;
  private static volatile boolean commitsWrites;
  private static volatile boolean keepsFileLists;
  private static volatile boolean sharesCatalog;

  private TableSettings() {}

  /**
   * Makes the commit protocols and {@code spark.libra.allWritersUsePlugin} static settings, which
   * no session can change.
   */
  public static void registerStaticKeys() {
    SQLConf.registerStaticConfigKey(COMMIT_PROTOCOL);
    SQLConf.registerStaticConfigKey(STREAM_COMMIT_PROTOCOL);
    SQLConf.registerStaticConfigKey(ALL_WRITERS);
  }

  public static boolean isConfigured() {
    return commitProtocol != null;
  }

  /** Returns whether this server uses the plug-in's commit protocol. */
  public static boolean commitsWrites() {
    return commitsWrites;
  }

  /** Returns whether a table's file list is cached until the next write to the table. */
  public static boolean keepsFileLists() {
    return keepsFileLists;
  }

  /**
   * Returns whether this server uses a remote Hive metastore, which other Spark servers may share.
   */
  public static boolean sharesCatalog() {
    return sharesCatalog;
  }

  /** Returns whether the plug-in's commit protocol stands in for {@link #CLOUD_PROTOCOL}. */
  public static boolean usesCloudCommitters() {
    return usesCloudCommitters;
  }

  /** Returns the class name of the plug-in's commit protocol for writes. */
  static String commitProtocol() {
    return commitProtocol;
  }

  /**
   * Sets the commit protocols for writes and for streaming queries, and how long Spark keeps lists
   * of files.
   */
  public static void configure(SparkContext context, Class<?> forWrites, Class<?> forStreams) {
    SparkConf conf = context.conf();
    commitProtocol = forWrites.getName();
    usesCloudCommitters |= conf.get(COMMIT_PROTOCOL, "").strip().equals(CLOUD_PROTOCOL);
    replaceDefault(conf, COMMIT_PROTOCOL, commitProtocol);
    replaceDefault(conf, STREAM_COMMIT_PROTOCOL, forStreams.getName());
    commitsWrites = conf.get(COMMIT_PROTOCOL).equals(commitProtocol);
    keepsFileLists = conf.getBoolean(ALL_WRITERS, false) && commitsWrites;
    if (!keepsFileLists) {
      conf.setIfMissing(KEPT_FILE_LISTS, "0");
    }
    refreshIcebergTables(conf);
    sharesCatalog =
        conf.get("spark.sql.catalogImplementation", "").equals("hive")
            && !context.hadoopConfiguration().get("hive.metastore.uris", "").isEmpty();
  }

  private static void replaceDefault(SparkConf conf, String key, String protocol) {
    if (!conf.contains(key) || IgnoreCommitProtocolSetting.isSparksDefault(key, conf.get(key))) {
      conf.set(key, protocol);
    }
  }

  /**
   * Turns off the cache of Iceberg catalogs. By default a session caches their tables for 30 s, and
   * misses what others write meanwhile.
   */
  private static void refreshIcebergTables(SparkConf conf) {
    for (Tuple2<String, String> setting : conf.getAllWithPrefix("spark.sql.catalog.")) {
      if (setting._2().startsWith(ICEBERG_PACKAGE)) {
        conf.setIfMissing("spark.sql.catalog." + setting._1() + ".cache-enabled", "false");
      }
    }
  }
}
