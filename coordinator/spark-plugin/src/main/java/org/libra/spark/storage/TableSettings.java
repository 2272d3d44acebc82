package org.libra.spark.storage;

import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.sql.internal.SQLConf;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.registry.LockRegistries;
import org.libra.spark.registry.LockRegistryClient;

/**
 * Configures Spark for concurrent use of tables. Values that the administrator has set are kept,
 * except that Spark's default commit protocol is replaced by the plug-in's.
 */
public final class TableSettings {
  /** The setting for the class that moves the files of an INSERT into their table. */
  public static final String COMMIT_PROTOCOL_KEY = "spark.sql.sources.commitProtocolClass";

  static final String STREAM_COMMIT_PROTOCOL_KEY = "spark.sql.streaming.commitProtocolClass";

  /**
   * The commit protocol for object stores. Spark chooses it by itself if {@code spark-hadoop-cloud}
   * is on the class path.
   */
  public static final String CLOUD_COMMIT_PROTOCOL_CLASS =
      "org.apache.spark.internal.io.cloud.PathOutputCommitProtocol";

  /** The plug-in's commit protocol for writes. Spark loads it by this name. */
  public static final String COMMIT_PROTOCOL_CLASS = "org.libra.spark.JobDirectoryCommitProtocol";

  private static final String STREAM_COMMIT_PROTOCOL_CLASS = "org.libra.spark.StreamCommitProtocol";

  public static final String ICEBERG_PACKAGE = "org.apache.iceberg.spark.";

  private static volatile boolean usesCloudCommitters;

  private static volatile boolean usesLibraCommitProtocol;
  private static volatile boolean usesRemoteMetastore;

  private TableSettings() {}

  /** Makes the commit protocols static settings, which no session can change. */
  public static void registerStaticKeys() {
    SQLConf.registerStaticConfigKey(COMMIT_PROTOCOL_KEY);
    SQLConf.registerStaticConfigKey(STREAM_COMMIT_PROTOCOL_KEY);
  }

  /** Returns whether this server uses the plug-in's commit protocol. */
  public static boolean usesLibraCommitProtocol() {
    return usesLibraCommitProtocol;
  }

  /**
   * Returns whether a table's file list is cached until the next write to the table. That depends
   * on the setting {@code tables.writers} of this thread's cluster, as last heard.
   */
  public static boolean cachesFileLists() {
    LockRegistryClient registry = LockRegistries.OF_PROCESS.current();
    return usesLibraCommitProtocol && registry != null && registry.knowsAllWriters();
  }

  /**
   * Returns whether this server uses a remote Hive metastore, which other Spark servers may share.
   */
  public static boolean usesRemoteMetastore() {
    return usesRemoteMetastore;
  }

  /**
   * Returns whether the plug-in's commit protocol stands in for {@link
   * #CLOUD_COMMIT_PROTOCOL_CLASS}.
   */
  public static boolean usesCloudCommitters() {
    return usesCloudCommitters;
  }

  /** Sets the commit protocols for writes and for streaming queries. */
  public static void configure(SparkContext context) {
    SparkConf conf = context.conf();

    usesCloudCommitters |=
        conf.get(COMMIT_PROTOCOL_KEY, "").strip().equals(CLOUD_COMMIT_PROTOCOL_CLASS);
    replaceDefault(conf, COMMIT_PROTOCOL_KEY, COMMIT_PROTOCOL_CLASS);
    replaceDefault(conf, STREAM_COMMIT_PROTOCOL_KEY, STREAM_COMMIT_PROTOCOL_CLASS);
    usesLibraCommitProtocol = conf.get(COMMIT_PROTOCOL_KEY).equals(COMMIT_PROTOCOL_CLASS);
    addIcebergDefaults(conf, conf);
    usesRemoteMetastore =
        conf.get("spark.sql.catalogImplementation", "").equals("hive")
            && !context.hadoopConfiguration().get("hive.metastore.uris", "").isEmpty();
    if (usesRemoteMetastore) {
      LockRegistries.OF_PROCESS.requireForAllStatements();
    }
  }

  private static void replaceDefault(SparkConf conf, String key, String protocol) {
    if (!conf.contains(key) || IgnoreCommitProtocolSetting.isSparksDefault(key, conf.get(key))) {
      conf.set(key, protocol);
    }
  }

  /**
   * Changes two defaults of Iceberg's catalogs, for the sessions that begin from now on.
   *
   * <ul>
   *   <li>A session would cache their tables for 30 s, and miss what others write meanwhile.
   *   <li>A new table would get the directory of a renamed one, and could delete its files as
   *       orphans.
   * </ul>
   *
   * @param catalogs has the definitions of the catalogs
   */
  public static void addIcebergDefaults(SparkConf catalogs, SparkConf server) {
    CatalogAdapter.configured(catalogs)
        .forEach(
            (name, adapter) -> {
              String key = "spark.sql.catalog." + name;
              // Iceberg's Spark catalog also has this cache around an implementation without an
              // adapter.
              if (adapter.isIceberg() || catalogs.get(key, "").startsWith(ICEBERG_PACKAGE)) {
                server.setIfMissing(key + ".cache-enabled", "false");
              }
              // The server of a REST catalog chooses the directory, and ignores this option.
              String type = catalogs.get(key + ".catalog-impl", catalogs.get(key + ".type", ""));
              if ((adapter == CatalogAdapter.ICEBERG || adapter == CatalogAdapter.ICEBERG_HIVE)
                  && !type.matches("(?i)rest|.*[.]RESTCatalog")) {
                server.setIfMissing(key + ".unique-table-location", "true");
              }
            });
  }
}
