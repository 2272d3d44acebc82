package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.apache.commons.lang3.reflect.FieldUtils;
import org.apache.spark.sql.SparkSessionExtensions;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.MethodSource;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Hook;
import org.libra.spark.common.Hook.Point;
import org.libra.spark.hooks.HookOrder;
import scala.collection.mutable.Buffer;
import scala.jdk.javaapi.CollectionConverters;

class HookOrderTest {
  static List<List<Hook>> serverAndBatch() {
    return List.of(HookOrder.ofServer(), HookOrder.ofBatch("alice"));
  }

  private static List<String> names(List<Hook> hooks, Point point) {
    return hooks.stream().filter(it -> it.point() == point).map(Hook::name).toList();
  }

  /** Each row has a point, the earlier hooks and the later ones. A star means all others. */
  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          # All rules need the thread's user.
          BEFORE_ANALYSIS | RequireLiveCaller | *
          # Later rules evaluate current_user().
          BEFORE_ANALYSIS | SetUser | *
          # No refusal leaves the empty log that Spark has created for a stream.
          BEFORE_ANALYSIS | StreamLog | CatalogGate EarlyCheck ManagedCheckpoints
          # These rules can analyze other plans with the stored settings of a view.
          BEFORE_ANALYSIS | SinglePassAnalyzer | EarlyCheck ManagedCheckpoints InvalidateStaleTables
          # A probe ends before a check can load a catalog that connects to a database.
          BEFORE_ANALYSIS | ProbeGuard | CatalogGate EarlyCheck
          # The check would take a system table for a table of the catalog. Its resolution asks the catalog.
          BEFORE_ANALYSIS | ProbeGuard CatalogGate StatementLookups | ResolveSystemTables
          BEFORE_ANALYSIS | ResolveSystemTables | EarlyCheck
          # A policy can read a system table.
          BEFORE_EXECUTION | ApplyPolicies | KeepSystemTablesFresh
          # No table is looked up without a privilege.
          BEFORE_ANALYSIS | EarlyCheck | ManagedCheckpoints CheckProcedurePrivileges CheckTableFormatPrivileges InvalidateStaleTables RefreshCachedSnapshots
          # A file gets the present types of its table, and only for a user who may write it.
          BEFORE_ANALYSIS | EarlyCheck InvalidateStaleTables | UploadedFiles
          # No check uses the answers of an earlier statement.
          BEFORE_ANALYSIS | StatementLookups | EarlyCheck
          BEFORE_EXECUTION | BeforeChecks | PrivilegeCheck
          # The analysis of a policy is part of the statement.
          BEFORE_EXECUTION | ApplyPolicies | AfterChecks
          # What a command reads for its changes comes from the catalog.
          BEFORE_EXECUTION | AfterChecks | RecordOwners KeepOwnerOnReplace AddTableLocks
          # Grants are skipped only in a catalog that gets the user's token.
          BEFORE_ANALYSIS | CatalogGate | EarlyCheck CheckProcedurePrivileges
          BEFORE_EXECUTION | CatalogGate | PrivilegeCheck
          # A kept plan gets no cached rows before the catalog has agreed.
          BEFORE_EXECUTION | ReloadKeptTables | RefreshStaleCacheEntries ResultCache
          # The tables of a policy would be cached too.
          BEFORE_EXECUTION | ApplyPolicies | RefuseSharedPlans
          # The other rules must see a write's source as the user has written it.
          BEFORE_ANALYSIS | EarlyCheck UploadedFiles | GuardSchemaEvolution
          # A refused CALL has changed nothing.
          BEFORE_ANALYSIS | CheckProcedurePrivileges RefuseIncompleteImports | RecordVisibleChanges
          # Only a user with the privilege learns of a mark.
          BEFORE_ANALYSIS | CheckProcedurePrivileges | RefuseIncompleteImports
          BEFORE_EXECUTION | PrivilegeCheck | RefuseIncompleteImports
          # These know a file list by its identity.
          BEFORE_EXECUTION | WildcardsListed RefreshFileLists RecordTargetReads | PinRepeatedReads
          # The outer parser checks variables before any other substitutes them.
          PARSER | GrantStatements PolicyStatements JdbcMetadata MetricViews | CheckVariables
          # The other parsers see the call that Spark has made, and the plan with its values.
          PARSER | Parameters | *
          # The outermost parser sees the final plan of a text.
          PARSER | * | ResultCache
          # Iceberg's own rule would resolve a view without its owner.
          RESOLUTION | IcebergViews | *
          # Nobody locks or probes a checkpoint without a privilege.
          CHECK_ANALYSIS | PrivilegeCheck | StreamWatcher
          # All rules need the thread's user.
          BEFORE_EXECUTION | RequireLiveCaller | *
          # Later rules evaluate current_user().
          BEFORE_EXECUTION | SetUser | *
          # No log of a Delta table is read without a privilege.
          BEFORE_EXECUTION | PrivilegeCheck | RebalanceWrites
          # The check must see the paths that a pattern matches now.
          BEFORE_EXECUTION | ExpandWildcards | PrivilegeCheck RefreshFileLists
          # These check the files that the statement reads.
          BEFORE_EXECUTION | RefreshFileLists | WildcardsListed RefuseHiddenReads
          # Neither a file list nor cached rows come from the old directory of a table.
          BEFORE_EXECUTION | RefuseChangedTables | RefreshFileLists RefreshStaleCacheEntries
          # The check must not see the policies' own tables.
          BEFORE_EXECUTION | PrivilegeCheck | ApplyPolicies
          # It uses the grants of the check, and changes the plan that Spark looks up in its cache.
          BEFORE_EXECUTION | PrivilegeCheck | RestrictPython
          BEFORE_EXECUTION | RestrictPython | RefreshStaleCacheEntries
          # The check finds user code, which must not be repeated.
          BEFORE_EXECUTION | PrivilegeCheck | GuardWrites
          # File lists and result keys cover the policies' own tables.
          BEFORE_EXECUTION | ApplyPolicies | RefreshFileLists ResultCache
          # A wrapper hides the command.
          BEFORE_EXECUTION | PrivilegeCheck RefuseNestedCommands ApplyPolicies RegisterCancellableWrites GuardWrites | RecordOwners KeepOwnerOnReplace AddTableLocks
          # A wrapper hides the command.
          BEFORE_EXECUTION | Lineage Replays | KeepOwnerOnReplace AddTableLocks
          # A write keeps its table locks while it waits for the turn. Otherwise it could block the turn's holder.
          BEFORE_EXECUTION | GuardWrites AddTableLocks | RerunAfterConflict
          # Each run of a write needs these anew.
          BEFORE_EXECUTION | RerunAfterConflict | RecheckOwnership RecordOwners KeepOwnerOnReplace RecordTargetReads
          # These see a command only under its locks.
          BEFORE_EXECUTION | AddTableLocks | RecordVisibleChanges PassSaveModeToCommit IgnoreCommitProtocolSetting RefuseIncompleteCommits RefreshFileLists InlineCurrentUser RefreshCachedSnapshots
          # An owner that is read before the lock could be outdated when it is stored again.
          BEFORE_EXECUTION | AddTableLocks | RecheckOwnership RecordOwners RecordUserInTableFormats KeepOwnerOnReplace
          # A wrapper hides the command.
          BEFORE_EXECUTION | RecheckOwnership | ExpireGrants RecordOwners KeepOwnerOnReplace
          # Its wrapper hides the command, and stores the owner that the command has.
          BEFORE_EXECUTION | AddTableLocks KeepOwnerOnReplace RecordVisibleChanges | KeepUntilReplaced
          # A user without the privilege gets the usual error. A wrapper hides the command.
          BEFORE_EXECUTION | PrivilegeCheck | RefuseShortLivedObjects
          BEFORE_EXECUTION | RefuseShortLivedObjects | AddTableLocks
          # It reads the owner of a new table after these have stored it.
          BEFORE_EXECUTION | ExpireGrants | RecordOwners KeepOwnerOnReplace
          # It records the files and snapshots that the query gets. Cached rows must not be older.
          BEFORE_EXECUTION | RefreshFileLists RefreshCachedSnapshots | RecordTargetReads
          BEFORE_EXECUTION | RecordTargetReads | RefreshStaleCacheEntries
          # It needs the plan that Spark looks up in its cache.
          BEFORE_EXECUTION | ApplyPolicies RefreshFileLists InlineCurrentUser RefreshCachedSnapshots | RefreshStaleCacheEntries
          # A result key describes the final plan.
          BEFORE_EXECUTION | RefreshStaleCacheEntries | ResultCache
          # These replace commands that the others must see as written.
          BEFORE_EXECUTION | PrivilegeCheck RecordVisibleChanges ResultCache | HideCatalogSettings KeepLockedSettings ClearOwnCache ListOwnUploads
          # It records the key of Spark's cache.
          BEFORE_EXECUTION | * | RecordCachedPlans
          # These rules can plan other queries, which must not pass for the statement's own.
          BEFORE_EXECUTION | SmallQueries | ApplyPolicies RefreshFileLists RefreshStaleCacheEntries
          # It calls the planner itself, so an earlier strategy would see the plan twice.
          PLANNER | SmallQueries | *
          # The rules of other extensions are checked before a barrier changes.
          OPTIMIZER | WatchOptimizer | OptimizeBarriers
          """)
  void aHookPrecedesTheHooksThatDependOnIt(Point point, String earlier, String later) {
    for (String first : earlier.split(" ")) {
      for (String second : later.split(" ")) {
        boolean isDeclared = false;
        for (List<Hook> hooks : serverAndBatch()) {
          List<String> names = names(hooks, point);
          int one = first.equals("*") ? names.size() - 2 : names.indexOf(first);
          int other = second.equals("*") ? 1 : names.indexOf(second);
          if (one >= 0 && other >= 0) {
            isDeclared = true;
            assertTrue(one < other, first + " must precede " + second);
          }
        }
        assertTrue(isDeclared, first + " or " + second + " is missing");
      }
    }
  }

  @Test
  void pluginRulesAreInstalledInTheDeclaredOrder(@TempDir Path warehouse) {
    try (var server = new ServerWithAuthorization(warehouse)) {
      var state = server.session("admin").spark().sessionState();
      Map.of(
              Point.BEFORE_ANALYSIS,
              state.analyzer().hintResolutionRules(),
              Point.RESOLUTION,
              state.analyzer().extendedResolutionRules(),
              Point.AFTER_ANALYSIS,
              state.analyzer().postHocResolutionRules(),
              Point.BEFORE_EXECUTION,
              state.planNormalizationRules())
          .forEach(
              (point, rules) ->
                  assertEquals(
                      names(HookOrder.ofServer(), point),
                      CollectionConverters.asJava(rules).stream()
                          .map(Rule::ruleName)
                          .filter(it -> it.startsWith("org.libra.spark."))
                          .map(it -> it.replace("org.libra.spark.", ""))
                          .toList()));
    }
  }

  /** Spark applies the checks of executed plans in reverse order, so they are put in front. */
  @ParameterizedTest
  @MethodSource("serverAndBatch")
  void aHookIsAppendedUnlessItMustPrecedeOtherExtensions(List<Hook> hooks) {
    SparkSessionExtensions extensions = new SparkSessionExtensions();
    extensions.injectResolutionRule(session -> null);
    for (Hook hook : hooks) {
      List<?> before = new ArrayList<>(builders(extensions, hook.point()));
      hook.installer().accept(extensions, session -> Optional.empty());
      List<?> after = new ArrayList<>(builders(extensions, hook.point()));
      boolean isFirst = hook.point() == Point.EXECUTED_PLAN || hook.name().equals("IcebergViews");
      after.remove(isFirst ? 0 : after.size() - 1);
      if (hook.name().equals("Parameters")) {
        after.remove(0);
      }
      assertEquals(before, after, hook.name());
    }
  }

  /** Returns Spark's own, mutable list of the hooks of a point. */
  static List<?> builders(SparkSessionExtensions extensions, Point point) {
    String field =
        switch (point) {
          case PARSER -> "parserBuilders";
          case BEFORE_ANALYSIS -> "hintResolutionRuleBuilders";
          case RESOLUTION -> "resolutionRuleBuilders";
          case AFTER_ANALYSIS -> "postHocResolutionRuleBuilders";
          case CHECK_ANALYSIS -> "checkRuleBuilders";
          case BEFORE_EXECUTION -> "planNormalizationRules";
          case OPTIMIZER -> "optimizerRules";
          case PLANNER -> "plannerStrategyBuilders";
          case ADAPTIVE_PLAN -> "queryStagePrepRuleBuilders";
          case COLUMNAR, EXECUTED_PLAN -> "columnarRuleBuilders";
        };
    return CollectionConverters.asJava(
        (Buffer<?>) Errors.orThrow(() -> FieldUtils.readField(extensions, field, true)));
  }
}
