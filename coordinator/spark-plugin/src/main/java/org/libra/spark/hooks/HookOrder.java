package org.libra.spark.hooks;

import static org.libra.spark.common.Hook.adaptivePlan;
import static org.libra.spark.common.Hook.afterAnalysis;
import static org.libra.spark.common.Hook.afterOptimization;
import static org.libra.spark.common.Hook.aroundParsers;
import static org.libra.spark.common.Hook.beforeAnalysis;
import static org.libra.spark.common.Hook.beforeExecution;
import static org.libra.spark.common.Hook.checkAnalysis;
import static org.libra.spark.common.Hook.columnar;
import static org.libra.spark.common.Hook.executedPlan;
import static org.libra.spark.common.Hook.firstResolution;
import static org.libra.spark.common.Hook.optimizer;
import static org.libra.spark.common.Hook.parser;
import static org.libra.spark.common.Hook.planner;
import static org.libra.spark.common.Hook.resolution;
import static org.libra.spark.common.PlanRule.observer;

import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.BiConsumer;
import java.util.stream.Stream;
import org.apache.spark.sql.catalyst.CurrentUserContext;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.ColumnarRule;
import org.apache.spark.sql.execution.SparkPlan;
import org.libra.spark.authorization.early.CheckSchemaEvolution;
import org.libra.spark.authorization.early.CheckVariables;
import org.libra.spark.authorization.early.EarlyCheck;
import org.libra.spark.authorization.early.RequireLiveCaller;
import org.libra.spark.authorization.owners.IcebergViews;
import org.libra.spark.authorization.owners.KeepOwnerOnReplace;
import org.libra.spark.authorization.owners.RecordOwners;
import org.libra.spark.authorization.owners.RecordSchemaOwner;
import org.libra.spark.authorization.owners.RecordUserInTableFormats;
import org.libra.spark.authorization.policies.rules.ApplyPolicies;
import org.libra.spark.authorization.policies.rules.HideModelLabels;
import org.libra.spark.authorization.policies.rules.OptimizeBarriers;
import org.libra.spark.authorization.policies.rules.ReadUnderPolicies;
import org.libra.spark.authorization.policies.rules.VerifyBarriers;
import org.libra.spark.authorization.privileges.AnswerForExistingSchema;
import org.libra.spark.authorization.privileges.CheckProcedurePrivileges;
import org.libra.spark.authorization.privileges.CheckTableFormatPrivileges;
import org.libra.spark.authorization.privileges.FilterTableLists;
import org.libra.spark.authorization.privileges.PrivilegeCheck;
import org.libra.spark.authorization.privileges.RecheckOwnership;
import org.libra.spark.authorization.privileges.RefuseNestedCommands;
import org.libra.spark.authorization.python.RestrictPython;
import org.libra.spark.authorization.python.ViewBarrier;
import org.libra.spark.authorization.statements.ExpireGrants;
import org.libra.spark.authorization.statements.GrantStatements;
import org.libra.spark.authorization.statements.PolicyStatements;
import org.libra.spark.authorization.usercatalogs.CatalogGate;
import org.libra.spark.authorization.usercatalogs.RefuseSharedPlans;
import org.libra.spark.authorization.usercatalogs.ReloadKeptTables;
import org.libra.spark.authorization.views.MetricViews;
import org.libra.spark.cache.StatementLookups;
import org.libra.spark.cache.iceberg.KeepIcebergMetadata;
import org.libra.spark.cache.tables.ExpandWildcards;
import org.libra.spark.cache.tables.InlineCurrentUser;
import org.libra.spark.cache.tables.InvalidateCatalogFunctions;
import org.libra.spark.cache.tables.InvalidateStaleTables;
import org.libra.spark.cache.tables.ListBeforeScans;
import org.libra.spark.cache.tables.PinRepeatedReads;
import org.libra.spark.cache.tables.ProtectCachesFromRefusals;
import org.libra.spark.cache.tables.ReadsInAnalysis;
import org.libra.spark.cache.tables.RefreshCachedSnapshots;
import org.libra.spark.cache.tables.RefreshFileLists;
import org.libra.spark.cache.tables.RefreshStaleCacheEntries;
import org.libra.spark.cache.tables.RefuseChangedTables;
import org.libra.spark.calls.probes.ProbeGuard;
import org.libra.spark.catalog.system.KeepSystemTablesFresh;
import org.libra.spark.common.Hook;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.proof.SinglePassAnalyzer;
import org.libra.spark.compat.PrivateMembers;
import org.libra.spark.compat.SparkVersion;
import org.libra.spark.launch.BatchListener;
import org.libra.spark.metadata.JdbcMetadata;
import org.libra.spark.metadata.ResolveSystemTables;
import org.libra.spark.parameters.DroppedParserCalls;
import org.libra.spark.parameters.Parameters;
import org.libra.spark.request.Caller;
import org.libra.spark.resultcache.ResultCache;
import org.libra.spark.scheduling.FindPreemptibleStages;
import org.libra.spark.scheduling.ReturnCommandRowsFromDriver;
import org.libra.spark.scheduling.diagnostics.NestingLimit;
import org.libra.spark.scheduling.scans.ScanLimits;
import org.libra.spark.session.CatalogId;
import org.libra.spark.session.ClearOwnCache;
import org.libra.spark.session.GlobalTempViewsByUser;
import org.libra.spark.session.ListOwnUploads;
import org.libra.spark.session.RecordCachedPlans;
import org.libra.spark.session.Replays;
import org.libra.spark.session.SessionStates;
import org.libra.spark.session.settings.HideCatalogSettings;
import org.libra.spark.session.settings.KeepLockedSettings;
import org.libra.spark.session.views.LostViews;
import org.libra.spark.smallqueries.DeltaLogs;
import org.libra.spark.smallqueries.ReadSmallDeltaLogs;
import org.libra.spark.smallqueries.SmallQueries;
import org.libra.spark.storage.IgnoreCommitProtocolSetting;
import org.libra.spark.usage.OperationTracker;
import org.libra.spark.write.formats.DeltaCommits;
import org.libra.spark.write.formats.IcebergCommits;
import org.libra.spark.write.formats.LockIcebergCommits;
import org.libra.spark.write.formats.SynchronizeFileFilters;
import org.libra.spark.write.layout.RebalanceWrites;
import org.libra.spark.write.layout.SizeVacuum;
import org.libra.spark.write.load.FullOverwrite;
import org.libra.spark.write.load.UploadedFiles;
import org.libra.spark.write.locks.AddTableLocks;
import org.libra.spark.write.pipelines.KeptViews;
import org.libra.spark.write.reruns.RerunAfterConflict;
import org.libra.spark.write.rules.GuardSchemaEvolution;
import org.libra.spark.write.rules.GuardWrites;
import org.libra.spark.write.rules.KeepUntilReplaced;
import org.libra.spark.write.rules.PassSaveModeToCommit;
import org.libra.spark.write.rules.RecordTargetReads;
import org.libra.spark.write.rules.RecordVisibleChanges;
import org.libra.spark.write.rules.RefuseHiddenWrites;
import org.libra.spark.write.rules.RefuseIncompleteCommits;
import org.libra.spark.write.rules.RefuseIncompleteImports;
import org.libra.spark.write.rules.RefuseRowChangesInFiles;
import org.libra.spark.write.rules.RefuseShortLivedObjects;
import org.libra.spark.write.rules.RegisterCancellableWrites;
import org.libra.spark.write.rules.VerifyExecutedWrites;
import org.libra.spark.write.streams.ManagedCheckpoints;
import org.libra.spark.write.streams.RefuseHiddenReads;
import org.libra.spark.write.streams.StreamLog;
import org.libra.spark.write.streams.StreamWatcher;

/** All hooks of the plug-in, in their order. {@code HookOrderTest} gives the reasons for it. */
public final class HookOrder {
  private HookOrder() {}

  public static List<Hook> ofServer() {
    List<Hook> hooks = new ArrayList<>();
    hooks.add(planner("SmallQueries", new SmallQueries()::strategy));
    hooks.addAll(forParameters());
    ExpandWildcards wildcards = new ExpandWildcards();
    hooks.addAll(forUsers(wildcards));
    if (SparkVersion.runtimeVersion().startsWith("4.1.")) {
      hooks.add(afterOptimization("TimeTravel", PrivilegeCheck::checkTimeTravelSubquery));
      hooks.add(afterOptimization("ReloadKeptTables", ReloadKeptTables::checkTimeTravelSubquery));
    }
    hooks.add(
        beforeExecution(
            "RefuseShortLivedObjects",
            it -> new RefuseShortLivedObjects(it, CatalogId::endsWithServer)));
    hooks.addAll(forLocks());
    hooks.add(beforeExecution("RerunAfterConflict", RerunAfterConflict::new));
    hooks.add(beforeExecution("RecheckOwnership", RecheckOwnership::new));
    hooks.add(beforeExecution("ExpireGrants", ExpireGrants::new));
    hooks.add(beforeExecution("RecordOwners", RecordOwners::new));
    hooks.addAll(forSharedTables(wildcards));
    hooks.addAll(forFinalPlan());
    hooks.addAll(forSchemaEvolution(CheckSchemaEvolution::check));
    return hooks;
  }

  /** A batch program has only one user, but it shares its tables with other programs. */
  public static List<Hook> ofBatch(String user) {
    // Most threads inherit the user from BatchAgent, but those of Java's common pool do not.
    PlanRule setUser = observer(plan -> CurrentUserContext.CURRENT_USER().set(user));
    ExpandWildcards wildcards = new ExpandWildcards();
    List<Hook> own =
        List.of(
            beforeAnalysis("SetUser", session -> setUser),
            beforeAnalysis("StreamLog", it -> observer(plan -> StreamLog.beforeAnalysis(plan, it))),
            beforeAnalysis("SinglePassAnalyzer", SinglePassAnalyzer::new),
            beforeAnalysis("CatalogGate", CatalogGate::new),
            beforeAnalysis("ManagedCheckpoints", it -> new ManagedCheckpoints(it, () -> user)),
            beforeAnalysis("Lineage", session -> BatchLineage.rule(session, false)),
            checkAnalysis(
                "StreamWatcher",
                StreamWatcher.observer(
                    () -> user,
                    (plan, session) -> BatchLineage.rule(session, true).apply(plan),
                    (plan, session) -> before -> Optional.empty(),
                    (operation, progress) -> BatchListener.recordStream(progress))),
            beforeExecution("SetUser", session -> setUser),
            beforeExecution(
                "ExpandWildcards", it -> plan -> wildcards.beforeExecution(plan, () -> {})),
            beforeExecution("Lineage", session -> BatchLineage.rule(session, true)));
    return Stream.of(
            own, forLocks(), forSharedTables(wildcards), forSchemaEvolution((plan, session) -> {}))
        .flatMap(List::stream)
        .toList();
  }

  /** These must be installed after all other extensions, also in a batch. */
  static List<Hook> forParameters() {
    Parameters parameters = new Parameters();
    return List.of(
        aroundParsers("Parameters", parameters::aboveExtensions, parameters::belowExtensions),
        parser("DroppedParserCalls", (parser, session) -> DroppedParserCalls.wrapParser(parser)));
  }

  private static List<Hook> forUsers(ExpandWildcards wildcards) {
    return List.of(
        parser("GlobalTempViews", GlobalTempViewsByUser::installBefore),
        parser("GrantStatements", GrantStatements::wrapParser),
        parser("PolicyStatements", PolicyStatements::wrapParser),
        parser("JdbcMetadata", JdbcMetadata::wrapParser),
        parser("MetricViews", (parser, session) -> MetricViews.wrapParser(parser)),
        parser("ProbeGuard", ProbeGuard::wrapParser),
        parser("CheckVariables", CheckVariables::wrapParser),
        parser("CatalogGate", CatalogGate::wrapParser),
        parser("NestingLimit", (parser, session) -> NestingLimit.wrapParser(parser)),
        beforeAnalysis("RequireLiveCaller", RequireLiveCaller::new),
        beforeAnalysis("ProbeGuard", ProbeGuard::new),
        beforeAnalysis("Replays", session -> observer(Replays::refuseChanges)),
        beforeAnalysis(
            "RerunAfterConflict",
            it -> RerunAfterConflict.beforeAnalysis(() -> SessionStates.watchChanges(it))),
        beforeAnalysis("StreamLog", it -> observer(plan -> StreamLog.beforeAnalysis(plan, it))),
        beforeAnalysis("SinglePassAnalyzer", SinglePassAnalyzer::new),
        beforeAnalysis("CatalogGate", CatalogGate::new),
        beforeAnalysis("StatementLookups", StatementLookups::beforeAnalysis),
        beforeAnalysis("HadoopSettings", HookOrder::forgetSourcesOfHadoopDefaults),
        beforeAnalysis("KeptViews", session -> KeptViews::beforeAnalysis),
        beforeAnalysis("ResolveSystemTables", ResolveSystemTables::new),
        beforeAnalysis("EarlyCheck", EarlyCheck::new),
        beforeAnalysis("KeepIcebergMetadata", KeepIcebergMetadata::installer),
        beforeAnalysis(
            "ManagedCheckpoints", it -> new ManagedCheckpoints(it, () -> Caller.current().name())),
        beforeAnalysis("CheckProcedurePrivileges", CheckProcedurePrivileges::new),
        beforeAnalysis("CheckTableFormatPrivileges", CheckTableFormatPrivileges::new),
        beforeAnalysis(
            "RegisterCancellableWrites",
            session -> observer(RegisterCancellableWrites::beforeAnalysis)),
        firstResolution("IcebergViews", IcebergViews::new),
        resolution("MetricViews", MetricViews::new),
        resolution("ProbeGuard", ProbeGuard::new),
        resolution("EarlyCheck", EarlyCheck::new),
        resolution("LostViews", LostViews::new),
        resolution("RerunAfterConflict", session -> observer(RerunAfterConflict::recordViews)),
        afterAnalysis("KeepIcebergMetadata", KeepIcebergMetadata::installer),
        afterAnalysis("AnswerForExistingSchema", AnswerForExistingSchema::new),
        afterAnalysis("RecordSchemaOwner", session -> new RecordSchemaOwner()),
        afterAnalysis("FilterTableLists", FilterTableLists::new),
        afterAnalysis("HideModelLabels", HideModelLabels::new),
        checkAnalysis("ReloadKeptTables", ReloadKeptTables::recordLoads),
        checkAnalysis("PrivilegeCheck", PrivilegeCheck::checkAnalyzedPlan),
        checkAnalysis("ReadUnderPolicies", ReadUnderPolicies::recordRdd),
        checkAnalysis(
            "StreamWatcher",
            StreamWatcher.observer(
                () -> Caller.current().name(),
                PrivilegeCheck::recordStream,
                PrivilegeCheck::checkOfStream,
                OperationTracker::recordStream)),
        beforeExecution("RequireLiveCaller", RequireLiveCaller::new),
        beforeExecution("Replays", session -> observer(Replays::refuseChanges)),
        beforeExecution("SmallQueries", session -> observer(SmallQueries::beforeExecution)),
        beforeExecution(
            "BeforeChecks", session -> observer(plan -> StatementLookups.beforeChecks())),
        beforeExecution("CatalogGate", CatalogGate::new),
        beforeExecution("ReloadKeptTables", ReloadKeptTables::new),
        beforeExecution(
            "ExpandWildcards",
            it ->
                plan ->
                    wildcards.beforeExecution(
                        plan, () -> PrivilegeCheck.checkAnalyzedPlan(plan, it))),
        beforeExecution("PrivilegeCheck", PrivilegeCheck::new),
        beforeExecution("RefuseNestedCommands", session -> new RefuseNestedCommands()),
        beforeExecution("FilterTableLists", FilterTableLists::beforeExecution),
        beforeExecution("ApplyPolicies", ApplyPolicies::new),
        beforeExecution("RefuseSharedPlans", RefuseSharedPlans::new),
        beforeExecution("KeepSystemTablesFresh", session -> new KeepSystemTablesFresh()),
        beforeExecution("RestrictPython", RestrictPython::new),
        beforeExecution("AfterChecks", session -> observer(StatementLookups::afterChecks)),
        beforeExecution(
            "RegisterCancellableWrites",
            session -> observer(RegisterCancellableWrites::beforeExecution)),
        beforeExecution("GuardWrites", session -> new GuardWrites()),
        optimizer("WatchOptimizer", VerifyBarriers.WatchOptimizer::new),
        optimizer("OptimizeBarriers", () -> new OptimizeBarriers().forSpark()),
        planner("PlanBarriers", session -> new VerifyBarriers.PlanBarriers()),
        optimizer("ViewBarrier", () -> new ViewBarrier.PushConditions().forSpark()),
        planner("ViewBarrier", session -> new ViewBarrier.Strategy()),
        executedPlan("RestrictPython", RestrictPython::checkExecuted),
        adaptivePlan("VerifyBarriers", (plan, session) -> VerifyBarriers.checkExecuted(plan)),
        columnar("CoreScheduling", HookOrder::rulesForCores),
        executedPlan("VerifyBarriers", (plan, session) -> VerifyBarriers.checkExecuted(plan)));
  }

  /** Later rules see a command only while it holds its table locks. */
  private static List<Hook> forLocks() {
    return List.of(
        beforeExecution("RefuseHiddenWrites", RefuseHiddenWrites::new),
        beforeExecution("AddTableLocks", AddTableLocks::new));
  }

  private static List<Hook> forSharedTables(ExpandWildcards wildcards) {
    RefuseChangedTables changedTables = new RefuseChangedTables();
    return List.of(
        beforeAnalysis(
            "RefuseIncompleteImports",
            it -> observer(plan -> RefuseIncompleteImports.beforeAnalysis(plan, it))),
        beforeAnalysis(
            "RecordVisibleChanges", session -> observer(RecordVisibleChanges::beforeAnalysis)),
        beforeAnalysis("InvalidateCatalogFunctions", InvalidateCatalogFunctions::new),
        beforeAnalysis("InvalidateStaleTables", InvalidateStaleTables::new),
        beforeAnalysis("RefreshCachedSnapshots", it -> new RefreshCachedSnapshots(it, false)),
        beforeAnalysis("ReadsInAnalysis", session -> observer(ReadsInAnalysis::record)),
        beforeAnalysis("LockIcebergCommits", LockIcebergCommits::beforeAnalysis),
        beforeAnalysis("DeltaCommits", session -> DeltaCommits.watchTransactions()),
        beforeAnalysis("ExpandWildcards", session -> observer(ExpandWildcards::beforeAnalysis)),
        afterAnalysis("SinglePassAnalyzer", SinglePassAnalyzer::new),
        afterAnalysis("ExpandWildcards", session -> observer(wildcards::afterAnalysis)),
        afterAnalysis("RefuseChangedTables", session -> observer(changedTables::afterAnalysis)),
        afterAnalysis("RefreshFileLists", RefreshFileLists::afterAnalysis),
        afterAnalysis("RebalanceWrites", RebalanceWrites::afterAnalysis),
        beforeExecution("DeltaCommits", session -> DeltaCommits.watchTransactions()),
        beforeExecution("LockIcebergCommits", LockIcebergCommits::beforeExecution),
        beforeExecution(
            "RefuseChangedTables", it -> observer(plan -> changedTables.beforeExecution(plan, it))),
        beforeExecution(
            "RefuseIncompleteImports",
            it -> observer(plan -> RefuseIncompleteImports.beforeExecution(plan, it))),
        beforeExecution("RecordUserInTableFormats", RecordUserInTableFormats::new),
        beforeExecution("KeepOwnerOnReplace", KeepOwnerOnReplace::new),
        beforeExecution(
            "GuardSchemaEvolution",
            it -> observer(plan -> GuardSchemaEvolution.beforeExecution(plan, it))),
        beforeExecution("RecordVisibleChanges", RecordVisibleChanges::new),
        beforeExecution("KeepUntilReplaced", KeepUntilReplaced::new),
        beforeExecution("PassSaveModeToCommit", PassSaveModeToCommit::new),
        beforeExecution(
            "IgnoreCommitProtocolSetting", session -> new IgnoreCommitProtocolSetting()),
        beforeExecution("RefuseIncompleteCommits", session -> new RefuseIncompleteCommits()),
        beforeExecution("RebalanceWrites", RebalanceWrites::beforeExecution),
        beforeExecution("RefreshFileLists", RefreshFileLists::beforeExecution),
        beforeExecution("WildcardsListed", session -> observer(wildcards::afterListing)),
        beforeExecution("RefuseHiddenReads", RefuseHiddenReads::new),
        beforeExecution("InlineCurrentUser", InlineCurrentUser::new),
        beforeExecution("RefreshCachedSnapshots", it -> new RefreshCachedSnapshots(it, true)),
        beforeExecution("RecordTargetReads", RecordTargetReads::new),
        beforeExecution("RefreshStaleCacheEntries", RefreshStaleCacheEntries::new),
        beforeExecution("DeltaLogs", session -> plan -> DeltaLogs.choosePartitions(plan, session)),
        afterOptimization("ListBeforeScans", ListBeforeScans::afterOptimization),
        afterOptimization("RecordTargetReads", RecordTargetReads::afterOptimization),
        planner("IcebergCommits", session -> new IcebergCommits()),
        planner("LockIcebergCommits", session -> new LockIcebergCommits()),
        planner("RefuseRowChangesInFiles", session -> new RefuseRowChangesInFiles()),
        columnar("SynchronizeFileFilters", session -> new SynchronizeFileFilters()),
        columnar("SizeVacuum", SizeVacuum::new),
        executedPlan(
            "RecordVisibleChanges", (plan, session) -> RecordVisibleChanges.afterPlanning()),
        executedPlan("ListBeforeScans", ListBeforeScans::beforeStage),
        adaptivePlan("VerifyExecutedWrites", VerifyExecutedWrites::check),
        executedPlan("VerifyExecutedWrites", VerifyExecutedWrites::check));
  }

  private static List<Hook> forFinalPlan() {
    return List.of(
        parser("ResultCache", ResultCache::wrapParser),
        beforeAnalysis("ResultCache", session -> observer(ResultCache::beforeAnalysis)),
        beforeAnalysis("UploadedFiles", UploadedFiles::new),
        afterAnalysis("FullOverwrite", session -> FullOverwrite::afterAnalysis),
        beforeExecution("ResultCache", session -> observer(ResultCache::beforeExecution)),
        beforeExecution("UploadedFiles", session -> observer(UploadedFiles::refuseInStoredText)),
        beforeExecution("HideCatalogSettings", HideCatalogSettings::new),
        beforeExecution("KeepLockedSettings", KeepLockedSettings::new),
        beforeExecution("ClearOwnCache", ClearOwnCache::new),
        beforeExecution("ListOwnUploads", ListOwnUploads::new),
        beforeExecution(
            "ProtectCachesFromRefusals",
            session -> observer(plan -> ProtectCachesFromRefusals.beforeExecution(plan, session))),
        beforeExecution("PinRepeatedReads", session -> new PinRepeatedReads()),
        beforeExecution("ReadSmallDeltaLogs", ReadSmallDeltaLogs::new),
        beforeExecution("RecordCachedPlans", RecordCachedPlans::new),
        afterOptimization(
            "ProtectCachesFromRefusals", ProtectCachesFromRefusals::afterOptimization),
        afterOptimization("ResultCache", ResultCache::afterOptimization),
        afterOptimization("ScanLimits", ScanLimits::afterOptimization),
        executedPlan("ScanLimits", ScanLimits::beforeStage));
  }

  private static List<Hook> forSchemaEvolution(BiConsumer<LogicalPlan, SparkSession> check) {
    return List.of(
        beforeAnalysis("GuardSchemaEvolution", session -> GuardSchemaEvolution::holdSources),
        resolution("GuardSchemaEvolution", session -> new GuardSchemaEvolution(session, check)));
  }

  private static PlanRule forgetSourcesOfHadoopDefaults(SparkSession session) {
    return observer(
        plan ->
            PrivateMembers.forgetSourcesOfDefaults(session.sparkContext().hadoopConfiguration()));
  }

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
}
