package org.libra.spark;

import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.sql.SparkSessionExtensions;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.ColumnarRule;
import org.apache.spark.sql.execution.SparkPlan;
import org.libra.spark.administration.GrantStatements;
import org.libra.spark.administration.PolicyStatements;
import org.libra.spark.common.Hooks;
import org.libra.spark.compat.DeltaLogStore;
import org.libra.spark.compat.SparkThreads;
import org.libra.spark.compat.SparkVersion;
import org.libra.spark.early.CheckVariables;
import org.libra.spark.early.EarlyCheck;
import org.libra.spark.formats.DeltaCommits;
import org.libra.spark.formats.IcebergCommits;
import org.libra.spark.metadata.JdbcMetadata;
import org.libra.spark.nodes.InlineCurrentUser;
import org.libra.spark.owners.IcebergViews;
import org.libra.spark.owners.KeepOwnerOnReplace;
import org.libra.spark.owners.RecordOwners;
import org.libra.spark.owners.RecordSchemaOwner;
import org.libra.spark.owners.RecordUserInTableFormats;
import org.libra.spark.policies.ApplyPolicies;
import org.libra.spark.cache.ResultCache;
import org.libra.spark.privileges.CheckProcedurePrivileges;
import org.libra.spark.privileges.CheckTableFormatPrivileges;
import org.libra.spark.privileges.FilterTableLists;
import org.libra.spark.privileges.RefuseNestedCommands;
import org.libra.spark.privileges.PrivilegeCheck;
import org.libra.spark.scheduler.FindPreemptibleStages;
import org.libra.spark.scheduler.ReturnCommandRowsFromDriver;
import org.libra.spark.session.ClearOwnCache;
import org.libra.spark.session.NoteCachedPlans;
import org.libra.spark.settings.HideCatalogSettings;
import org.libra.spark.settings.KeepLockedSettings;
import org.libra.spark.settings.RenamedSettings;
import org.libra.spark.settings.SessionSettings;
import org.libra.spark.streams.RefuseHiddenWrites;
import org.libra.spark.streams.StreamWatcher;
import org.libra.spark.tables.AddTableLocks;
import org.libra.spark.tables.IgnoreCommitProtocolSetting;
import org.libra.spark.tables.InvalidateCatalogFunctions;
import org.libra.spark.tables.InvalidateStaleTables;
import org.libra.spark.tables.PassSaveModeToCommit;
import org.libra.spark.tables.RefreshCachedSnapshots;
import org.libra.spark.tables.RefreshFileLists;
import org.libra.spark.tables.RefreshStaleCacheEntries;
import org.libra.spark.tables.RefuseIncompleteCommits;
import org.libra.spark.tables.TableSettings;
import org.libra.spark.usage.OperationTracker;
import org.libra.spark.usage.ProfileCollector;
import org.libra.spark.views.MetricViews;
import org.libra.spark.writes.GuardWrites;
import org.libra.spark.writes.RecordVisibleChanges;
import org.libra.spark.writes.RegisterCancellableWrites;
import org.libra.spark.writes.VerifyExecutedWrites;
import scala.Option;

/** Installs the plug-in's analyzer rules, listeners and static settings in Spark. */
final class LibraExtensions {

  /**
   * The setting for Parquet's vectored reads. The plug-in turns them off, because Spark's metrics
   * do not count their bytes. Libra needs that count to enforce read limits.
   */
  private static final String VECTORED_READS = "parquet.hadoop.vectored.io.enabled";

  /**
   * The SparkSessionExtensions into which the plug-in's rules were installed. All sessions of a
   * server share this object.
   */
  private static SparkSessionExtensions last;

  private LibraExtensions() {}

  /**
   * Installs the rules and settings, once for each server. Call this before any request creates a
   * session, because a session copies its rules and settings when it is created.
   *
   * @return whether the rules are installed. Without them, no privileges can be checked
   */
  static synchronized boolean install() {
    Option<SparkSession> first = SparkSession.getDefaultSession();
    if (first.isDefined() && first.get().extensions() != last) {
      installForServer(first.get().extensions(), first.get().sparkContext());
      // Remember the extensions only after the installation has succeeded, so that a failed
      // installation is retried.
      last = first.get().extensions();
    }
    return first.isDefined();
  }

  private static void installForServer(SparkSessionExtensions extensions, SparkContext context) {
    configure(context);
    keepSentResponses(context.conf());
    SessionSettings.findExtensions(context);
    HideCatalogSettings.redactUrls(context.conf());
    OperationTracker.startListening(context);
    ProfileCollector.startListening(context);
    SparkThreads.startNewThreadForEachFlow();
    Hooks hooks = new Hooks(extensions);
    hooks.beforeAnalysis(RequireLiveCaller::new);
    hooks.beforeExecution(RequireLiveCaller::new);
    hooks.wrapParser(GrantStatements::wrapParser);
    hooks.wrapParser(PolicyStatements::wrapParser);
    hooks.wrapParser(JdbcMetadata::wrapParser);
    hooks.wrapParser((parser, session) -> MetricViews.wrapParser(parser));
    extensions.injectResolutionRule(session -> new MetricViews((SparkSession) session).forSpark());
    hooks.wrapParser(CheckVariables::wrapParser);
    // Before all rules that look a table up.
    hooks.beforeAnalysis(EarlyCheck::new);
    extensions.injectResolutionRule(session -> new EarlyCheck((SparkSession) session).forSpark());
    IcebergViews.install(extensions);
    hooks.checkAnalysis(PrivilegeCheck::checkAnalyzedPlan);
    // After the privilege check, so that nobody can lock or probe a checkpoint without a privilege on
    // it.
    StreamWatcher.install(
        hooks,
        PrivilegeCheck::recordStream,
        PrivilegeCheck::checkOfStream,
        OperationTracker::recordStream);
    hooks.beforeAnalysis(CheckProcedurePrivileges::new);
    hooks.beforeAnalysis(CheckTableFormatPrivileges::new);

    hooks.afterAnalysis(session -> new RecordSchemaOwner());
    hooks.afterAnalysis(FilterTableLists::new);
    hooks.beforeExecution(PrivilegeCheck::new);
    hooks.beforeExecution(session -> new RefuseNestedCommands());
    hooks.beforeExecution(FilterTableLists::beforeExecution);
    // After the privilege check, which must not see the policies' own tables. Before the refresh of
    // file lists and the result key, which must see them.
    ApplyPolicies.install(hooks);
    if (SparkVersion.runtimeVersion().startsWith("4.1.")) {
      hooks.afterOptimization(PrivilegeCheck::checkTimeTravelSubquery);
    }
    hooks.beforeAnalysis(session -> new RegisterCancellableWrites.BeforeAnalysis()::apply);
    hooks.beforeExecution(session -> new RegisterCancellableWrites.BeforeExecution()::apply);
    hooks.beforeExecution(session -> new GuardWrites());
    // After the rules above, which must see the command that this one wraps.
    hooks.beforeExecution(RecordOwners::new);
    extensions.injectColumnar(session -> rulesForCores((SparkSession) session));
    shareTables(hooks);
    // This comes last, because a result key describes the plan that the rules above have made.
    ResultCache.install(hooks);
    // These replace commands that the rules above must see as they were written.
    hooks.beforeExecution(HideCatalogSettings::new);
    hooks.beforeExecution(KeepLockedSettings::new);
    hooks.beforeExecution(ClearOwnCache::new);
    hooks.beforeExecution(NoteCachedPlans::new);
  }

  /**
   * Returns the rules that support core scheduling. They are wrapped in a ColumnarRule, the only
   * Spark hook that sees every physical plan, adaptive or not.
   */
  private static ColumnarRule rulesForCores(SparkSession session) {
    return new ColumnarRule() {
      @Override
      public Rule<SparkPlan> preColumnarTransitions() {
        return new ReturnCommandRowsFromDriver();
      }

      @Override
      public Rule<SparkPlan> postColumnarTransitions() {
        return new FindPreemptibleStages(session);
      }
    };
  }

  /**
   * Installs the rules and settings for a batch program. The program has only one user, but it
   * shares its tables with other programs.
   */
  static synchronized void installForBatch(Hooks hooks, SparkContext context) {
    RenamedSettings.refuse(context.conf());
    configure(context);
    shareTables(hooks);
  }

  /**
   * Enlarges the buffer of sent responses that Spark Connect replays when a client reattaches.
   *
   * <p>When a coordinator dies, all responses in gRPC's flow-control window are lost, and that
   * window can exceed Spark's default buffer of 10 MB. Each running query has its own buffer, so
   * the size depends on the driver's heap.
   */
  private static void keepSentResponses(SparkConf conf) {
    long megabytes = Math.max(10, Math.min(64, (Runtime.getRuntime().maxMemory() >> 20) / 32));
    conf.setIfMissing(
        "spark.connect.execute.reattachable.observerRetryBufferSize", megabytes + "m");
  }

  private static void configure(SparkContext context) {
    TableSettings.configure(context, JobDirectoryCommitProtocol.class, StreamCommitProtocol.class);
    DeltaLogStore.install(context.conf(), DeltaCommits::beginLogFileWrite);
    context.hadoopConfiguration().setIfUnset(VECTORED_READS, "false");
    RecordUserInTableFormats.configureDeltaUserMetadata(context.conf());
  }

  /**
   * Installs the rules for concurrent use of tables: table locks, and refreshes of cached metadata
   * and rows.
   */
  private static void shareTables(Hooks hooks) {
    hooks.extensions().injectPlannerStrategy(session -> new IcebergCommits());
    hooks.checkExecutedPlan(VerifyExecutedWrites::check);
    hooks.checkAdaptivePlan(VerifyExecutedWrites::check);
    hooks.beforeExecution(RecordUserInTableFormats::new);
    hooks.beforeExecution(KeepOwnerOnReplace::new);
    hooks.beforeExecution(RefuseHiddenWrites::new);
    // AddTableLocks must come before the rules below. It hides the command in a wrapper until the
    // locks are taken, so those rules see the command only under its locks.
    hooks.beforeExecution(AddTableLocks::new);
    hooks.beforeExecution(session -> new RecordVisibleChanges(session)::apply);
    hooks.beforeAnalysis(session -> new RecordVisibleChanges.BeforeAnalysis()::apply);
    hooks.beforeExecution(PassSaveModeToCommit::new);
    hooks.beforeExecution(session -> new IgnoreCommitProtocolSetting());
    hooks.beforeExecution(session -> new RefuseIncompleteCommits());
    hooks.beforeAnalysis(InvalidateCatalogFunctions::new);
    hooks.beforeAnalysis(InvalidateStaleTables::new);
    hooks.afterAnalysis(RefreshFileLists::afterAnalysis);
    hooks.beforeExecution(RefreshFileLists::beforeExecution);
    hooks.beforeExecution(InlineCurrentUser::new);
    hooks.beforeAnalysis(session -> new RefreshCachedSnapshots(session, false));
    hooks.beforeExecution(session -> new RefreshCachedSnapshots(session, true));
    // This rule comes last, because it must see the same final plan that Spark looks up in its
    // cache.
    hooks.beforeExecution(RefreshStaleCacheEntries::new);
  }
}
