package org.libra.spark;

import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.sql.SparkSessionExtensions;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.rights.FileQueryCheck;
import org.libra.spark.rights.GrantStatements;
import org.libra.spark.rights.KeepOwner;
import org.libra.spark.rights.ProcedureCheck;
import org.libra.spark.rights.RightsCheck;
import org.libra.spark.rights.SchemaOwner;
import org.libra.spark.rights.TableListFilter;
import org.libra.spark.tables.IgnoredSettings;
import org.libra.spark.tables.InlineCurrentUser;
import org.libra.spark.tables.InvalidateCatalogFunctions;
import org.libra.spark.tables.InvalidateStaleTables;
import org.libra.spark.tables.RefreshFileLists;
import org.libra.spark.tables.RefreshStaleCacheEntries;
import org.libra.spark.tables.SaveModeAtCommit;
import org.libra.spark.tables.TableLockRule;
import org.libra.spark.tables.TableSettings;
import org.libra.spark.usage.Operations;
import org.libra.spark.usage.Profiles;
import scala.Option;
import scala.runtime.BoxedUnit;

/** Installs the plug-in's analyzer rules, listeners and static settings in Spark. */
final class LibraExtensions {
  private static final String INTERCEPTORS = "spark.connect.grpc.interceptor.classes";

  /**
   * The setting for Parquet's vectored reads. The plug-in turns them off, because Spark does not
   * count their bytes, and pools could not limit them.
   */
  private static final String VECTORED_READS = "parquet.hadoop.vectored.io.enabled";

  /**
   * The extensions object in which the rules are already installed. All sessions of a server share
   * it.
   */
  private static SparkSessionExtensions last;

  private LibraExtensions() {}

  /**
   * Installs the rules and settings, once for each server. Call this before a request can create a
   * session: new sessions copy the settings of the SparkContext, and the rules of the first
   * session.
   *
   * @return whether the rules are installed. Without them, no rights can be checked
   */
  static synchronized boolean install() {
    Option<SparkSession> first = SparkSession.getDefaultSession();
    if (first.isDefined() && first.get().extensions() != last) {
      installForServer(first.get().extensions(), first.get().sparkContext());
      // Mark the installation as done only now, so that the next call retries after a failure.
      last = first.get().extensions();
    }
    return first.isDefined();
  }

  private static void installForServer(SparkSessionExtensions extensions, SparkContext context) {
    configure(context);
    showEarlierName(context.conf());
    keepSentResponses(context.conf());
    Operations.startListening(context);
    Profiles.startListening(context);
    extensions.injectParser(
        (session, parser) -> GrantStatements.wrapParser(parser, (SparkSession) session));
    extensions.injectCheckRule(
        session ->
            plan -> {
              RightsCheck.afterAnalysis(plan, (SparkSession) session);
              return BoxedUnit.UNIT;
            });
    extensions.injectHintResolutionRule(session -> new ProcedureCheck((SparkSession) session));
    extensions.injectHintResolutionRule(session -> new FileQueryCheck());
    extensions.injectHintResolutionRule(session -> new SchemaOwner((SparkSession) session));
    extensions.injectPostHocResolutionRule(session -> new TableListFilter((SparkSession) session));
    extensions.injectPlanNormalizationRule(session -> new RightsCheck((SparkSession) session));
    shareTables(extensions);
  }

  /**
   * Installs what the program of a batch needs. The program has only one user, but it shares its
   * tables with other programs.
   */
  static synchronized void installForBatch(
      SparkSessionExtensions extensions, SparkContext context) {
    configure(context);
    shareTables(extensions);
  }

  /**
   * Puts the old class name {@link PoolInterceptor} into the interceptor setting, because older
   * coordinators detect the plug-in by that name. Spark has already loaded its interceptors, so it
   * is not affected.
   */
  private static void showEarlierName(SparkConf conf) {
    if (conf.contains(INTERCEPTORS)) {
      conf.set(
          INTERCEPTORS,
          conf.get(INTERCEPTORS)
              .replace(LibraInterceptor.class.getName(), PoolInterceptor.class.getName()));
    }
  }

  /**
   * A client whose coordinator dies loses all that is in its flow-control window, and Spark must
   * send that again. gRPC can enlarge the window beyond the 10 MB that Spark keeps by default. Each
   * running download can fill the buffer, so a small driver gets a smaller one.
   */
  private static void keepSentResponses(SparkConf conf) {
    long megabytes = Math.max(10, Math.min(64, (Runtime.getRuntime().maxMemory() >> 20) / 32));
    conf.setIfMissing(
        "spark.connect.execute.reattachable.observerRetryBufferSize", megabytes + "m");
  }

  private static void configure(SparkContext context) {
    TableSettings.configure(context, JobFolderCommitProtocol.class, StreamCommitProtocol.class);
    context.hadoopConfiguration().setIfUnset(VECTORED_READS, "false");
  }

  /**
   * Installs the rules for concurrent use of tables: table locks, and refreshes of cached metadata
   * and rows.
   */
  private static void shareTables(SparkSessionExtensions extensions) {
    extensions.injectPlanNormalizationRule(session -> new KeepOwner((SparkSession) session));
    // TableLockRule must come first: it wraps the command, so the rules below see the command only
    // after its locks are taken.
    extensions.injectPlanNormalizationRule(session -> new TableLockRule((SparkSession) session));
    extensions.injectPlanNormalizationRule(session -> new SaveModeAtCommit((SparkSession) session));
    extensions.injectPlanNormalizationRule(session -> new IgnoredSettings());
    extensions.injectHintResolutionRule(
        session -> new InvalidateCatalogFunctions((SparkSession) session));
    extensions.injectHintResolutionRule(
        session -> new InvalidateStaleTables((SparkSession) session));
    extensions.injectPostHocResolutionRule(
        session -> RefreshFileLists.afterAnalysis((SparkSession) session));
    extensions.injectPlanNormalizationRule(
        session -> RefreshFileLists.beforeExecution((SparkSession) session));
    extensions.injectPlanNormalizationRule(
        session -> new InlineCurrentUser((SparkSession) session));
    // This rule comes last, because it needs the plan in the form in which Spark's cache compares
    // it.
    extensions.injectPlanNormalizationRule(
        session -> new RefreshStaleCacheEntries((SparkSession) session));
  }
}
