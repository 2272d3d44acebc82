package org.libra.spark;

import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.sql.SparkSessionExtensions;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.internal.SQLConf;
import scala.Option;
import scala.Tuple2;
import scala.runtime.BoxedUnit;

/**
 * Puts into Spark what several users of one server need: rules for their plans, and settings that no session can
 * change. A setting of the server's own configuration is left as it is, unless it only names Spark's default protocol.
 */
final class Safeguards {
  /** How many tables each session keeps lists of files for. With 0 a statement sees what others have written. */
  private static final String KEPT_FILE_LISTS = "spark.sql.filesourceTableRelationCacheSize";
  /**
   * True if all programs that write the tables of this catalog use this plug-in. Spark then keeps lists of files for as
   * long as nobody writes. Otherwise it lists the files for each statement.
   */
  private static final String ALL_WRITERS = "spark.libra.allWritersUsePlugin";
  /** Who moves the files of an INSERT into their table. */
  static final String COMMIT_PROTOCOL = "spark.sql.sources.commitProtocolClass";
  static final String STREAM_COMMIT_PROTOCOL = "spark.sql.streaming.commitProtocolClass";

  /** Spark does not count what Parquet's vectored reads read. Without the numbers no pool could limit them. */
  private static final String VECTORED_READS = "parquet.hadoop.vectored.io.enabled";

  /** Those that have the rules already. All sessions of a server share them. */
  private static SparkSessionExtensions last;
  private static volatile boolean commitsWrites;
  private static volatile boolean keepsFileLists;
  private static volatile boolean sharesCatalog;

  private Safeguards() {}

  /** Lets Spark refuse a session that sets the commit protocol. The other setting is static in Spark itself. */
  static void registerKeys() {
    SQLConf.registerStaticConfigKey(COMMIT_PROTOCOL);
    SQLConf.registerStaticConfigKey(STREAM_COMMIT_PROTOCOL);
    SQLConf.registerStaticConfigKey(ALL_WRITERS);
  }

  /** Whether {@link JobFolderCommitProtocol} commits the writes of this server. */
  static boolean commitsWrites() {
    return commitsWrites;
  }

  /** Whether lists of files are kept until somebody writes the table. */
  static boolean keepsFileLists() {
    return keepsFileLists;
  }

  /** Whether other Spark servers can have the same tables. */
  static boolean sharesCatalog() {
    return sharesCatalog;
  }

  /**
   * Installs everything, once for each server. To be called before a request can make a session: the sessions of
   * clients take over the settings of the SparkContext, and the rules of the first session.
   *
   * @return whether the rules are in Spark. Without them nobody's rights can be checked
   */
  static synchronized boolean install() {
    Option<SparkSession> first = SparkSession.getDefaultSession();
    if (first.isDefined() && first.get().extensions() != last) {
      installForServer(first.get().extensions(), first.get().sparkContext());
      // Only now, so that a failure above does not count as an installation.
      last = first.get().extensions();
    }
    return first.isDefined();
  }

  private static void installForServer(SparkSessionExtensions extensions, SparkContext context) {
    configure(context);
    Operations.count(context);
    Profiles.collect(context);
    extensions.injectParser((session, parser) -> GrantStatements.addTo(parser, (SparkSession) session));
    extensions.injectCheckRule(
        session ->
            plan -> {
              RightsCheck.afterAnalysis(plan, (SparkSession) session);
              return BoxedUnit.UNIT;
            });
    extensions.injectHintResolutionRule(session -> new ProcedureCheck((SparkSession) session));
    extensions.injectHintResolutionRule(session -> new FileQueryCheck());
    extensions.injectHintResolutionRule(session -> new SchemaOwner((SparkSession) session));
    extensions.injectPostHocResolutionRule(session -> new VisibleTables((SparkSession) session));
    extensions.injectPlanNormalizationRule(session -> new RightsCheck((SparkSession) session));
    shareTables(extensions);
  }

  /** Installs what the program of a batch needs. It works for one user, but its tables are those of everybody. */
  static synchronized void installForBatch(SparkSessionExtensions extensions, SparkContext context) {
    configure(context);
    shareTables(extensions);
  }

  private static void configure(SparkContext context) {
    SparkConf conf = context.conf();
    String protocol = JobFolderCommitProtocol.class.getName();
    replaceDefault(conf, COMMIT_PROTOCOL, protocol);
    replaceDefault(conf, STREAM_COMMIT_PROTOCOL, StreamCommitProtocol.class.getName());
    commitsWrites = conf.get(COMMIT_PROTOCOL).equals(protocol);
    keepsFileLists = conf.getBoolean(ALL_WRITERS, false) && commitsWrites;
    if (!keepsFileLists) {
      conf.setIfMissing(KEPT_FILE_LISTS, "0");
    }
    refreshIcebergTables(conf);
    context.hadoopConfiguration().setIfUnset(VECTORED_READS, "false");
    sharesCatalog =
        conf.get("spark.sql.catalogImplementation", "").equals("hive")
            && !context.hadoopConfiguration().get("hive.metastore.uris", "").isEmpty();
  }

  private static void replaceDefault(SparkConf conf, String key, String protocol) {
    if (!conf.contains(key) || IgnoredSettings.isSparksDefault(key, conf.get(key))) {
      conf.set(key, protocol);
    }
  }

  /** The rules with which a program sees what others write, and does not harm their writes. */
  private static void shareTables(SparkSessionExtensions extensions) {
    extensions.injectPlanNormalizationRule(session -> new KeepOwner((SparkSession) session));
    // Before the others, because it may put them off until the statement has its locks.
    extensions.injectPlanNormalizationRule(session -> new TableLockRule((SparkSession) session));
    extensions.injectPlanNormalizationRule(session -> new SaveModeAtCommit((SparkSession) session));
    extensions.injectPlanNormalizationRule(session -> new IgnoredSettings());
    extensions.injectHintResolutionRule(session -> new ForgetStoredFunctions((SparkSession) session));
    extensions.injectHintResolutionRule(session -> new ForgetOldTables((SparkSession) session));
    extensions.injectPostHocResolutionRule(session -> FreshFileLists.afterAnalysis((SparkSession) session));
    extensions.injectPlanNormalizationRule(session -> FreshFileLists.beforeExecution((SparkSession) session));
    extensions.injectPlanNormalizationRule(session -> new UserInPlan((SparkSession) session));
    // After the others, because it needs the plan as Spark's cache sees it.
    extensions.injectPlanNormalizationRule(session -> new FreshCachedRows((SparkSession) session));
  }

  /** By default each session keeps the tables of an Iceberg catalog for 30 s, and misses what others write meanwhile. */
  private static void refreshIcebergTables(SparkConf conf) {
    for (Tuple2<String, String> setting : conf.getAllWithPrefix("spark.sql.catalog.")) {
      if (setting._2().startsWith("org.apache.iceberg.spark.")) {
        conf.setIfMissing("spark.sql.catalog." + setting._1() + ".cache-enabled", "false");
      }
    }
  }
}
