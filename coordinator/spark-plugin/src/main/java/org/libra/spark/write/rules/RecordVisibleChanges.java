package org.libra.spark.write.rules;

import java.util.Collections;
import java.util.Locale;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.regex.Pattern;
import org.apache.spark.sql.catalyst.SqlScriptingContextManager$;
import org.apache.spark.sql.catalyst.analysis.LeafNodeWithoutStats;
import org.apache.spark.sql.catalyst.analysis.ResolvedIdentifier;
import org.apache.spark.sql.catalyst.analysis.ResolvedNamespace;
import org.apache.spark.sql.catalyst.analysis.UnresolvedProcedure;
import org.apache.spark.sql.catalyst.catalog.CreateTableEvent;
import org.apache.spark.sql.catalyst.catalog.DropTableEvent;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalogEvent;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalogWithListener;
import org.apache.spark.sql.catalyst.plans.logical.Call;
import org.apache.spark.sql.catalyst.plans.logical.DeleteFromTable;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.V2WriteCommand;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.TableCapability;
import org.apache.spark.sql.execution.command.AlterTableAddPartitionCommand;
import org.apache.spark.sql.execution.command.AlterViewAsCommand;
import org.apache.spark.sql.execution.command.CreateDataSourceTableAsSelectCommand;
import org.apache.spark.sql.execution.command.CreateViewCommand;
import org.apache.spark.sql.execution.command.ExplainCommand;
import org.apache.spark.sql.execution.command.ExternalCommandExecutor;
import org.apache.spark.sql.execution.command.LeafRunnableCommand;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.internal.SQLConf;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.UserCatalogs;
import org.libra.spark.catalog.commands.CommandEffects.Changes;
import org.libra.spark.catalog.commands.CommandTable;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.compat.delta.DeltaLogStore;
import org.libra.spark.storage.TableSettings;
import org.libra.spark.write.WriteAttempt.State;
import org.libra.spark.write.WriteAttempts;
import org.libra.spark.write.locks.AddTableLocks;
import org.libra.spark.write.reruns.RepeatableWrite;
import scala.Option;

/**
 * Tells {@link WriteAttempts} about each command that is going to run, and about each change of
 * Spark's catalog.
 */
public record RecordVisibleChanges(SparkSession session) implements PlanRule {

  /** The formats that a table's commit protocol writes. */
  private static final Set<String> FILE_FORMATS =
      Set.of("avro", "csv", "json", "orc", "parquet", "text", "xml");

  /** Matches Iceberg's procedures that have changed no row if one of their commits is rejected. */
  private static final Pattern ATOMIC_PROCEDURES =
      Pattern.compile(
          "(?i)rewrite_(data_files|manifests|position_delete_files)|expire_snapshots|fast_forward"
              + "|(cherrypick|rollback_to|set_current)_snapshot|rollback_to_timestamp|publish_changes");

  private static final Set<ExternalCatalogWithListener> WATCHED =
      Collections.newSetFromMap(new WeakHashMap<>());

  /** Sees the statements that Spark runs during the analysis, such as the call of a procedure. */
  public static void beforeAnalysis(LogicalPlan plan) {
    if (plan instanceof ExplainCommand explain
        && explain
            .logicalPlan()
            .exists(it -> SparkClasses.isScriptOrExecuteImmediate(it.nodeName()))) {
      throw Errors.raise(
          "UNSUPPORTED_FEATURE",
          "0A000",
          "EXPLAIN does not support EXECUTE IMMEDIATE, because Spark would run the inner"
              + " statement. Use EXPLAIN on the inner statement.");
    }
    // Check this now, because Spark 4.1 hides the script from the text of an EXECUTE IMMEDIATE.
    if (SqlScriptingContextManager$.MODULE$.get().isDefined()) {
      WriteAttempts.current().markScript();
    }
    if (plan.exists(node -> node instanceof Call call && call.execute())) {
      if (isAtomicProcedure(plan)
          && RegisterCancellableWrites.isWholeOperation()
          && WriteAttempts.current().isRepeatable(CallStack::isInClientsRelation)) {
        WriteAttempts.current().markAtomicProcedure();
      }
      WriteAttempts.current().markScript();
      WriteAttempts.beginChange();
    }
  }

  private static boolean isAtomicProcedure(LogicalPlan plan) {
    return plan instanceof Call call
        && call.procedure() instanceof UnresolvedProcedure name
        && ATOMIC_PROCEDURES.matcher(name.nameParts().last()).matches();
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    if (DriverContext.localProperty(DriverContext.OPERATION_ID_PROPERTY) == null) {
      return plan;
    }
    for (LogicalPlan command : Plans.commands(plan)) {
      if (!changesNothing(command) && !AddTableLocks.isExplained()) {
        watch(session.sharedState().externalCatalog());
        CatalogPlugin catalog = Catalogs.ofTarget(command);
        WriteAttempts.current()
            .recordCommand(catalog != null && UserCatalogs.isUserCatalog(catalog.name()));
        record(command);
      }
    }
    return plan;
  }

  private static boolean changesNothing(LogicalPlan command) {
    if (command instanceof ExternalCommandExecutor external) {
      return external.runner() instanceof Plans.Wrapper;
    }
    if (command instanceof RepeatableWrite) {
      return true;
    }
    if (command instanceof CreateViewCommand view) {
      return view.viewType().toString().contains("TempView");
    }
    DataSourceV2Relation target = targetOf(command);
    if (target != null) {
      String table = target.table().getClass().getSimpleName();
      return SparkClasses.isBuiltIn(target.table().getClass())
          && SparkClasses.SOURCES_WITHOUT_STORED_DATA.contains(table);
    }
    return CommandTable.of(command).changes() == Changes.NONE;
  }

  private void record(LogicalPlan command) {
    Changes changes = CommandTable.of(command).changes();
    if (isGuardedWrite(command)) {
      WriteAttempts.current().beginGuardedWrite();
    } else if (changes.beginsInCatalog()
        || (hasMetastore() && changesOnlySessionCatalog(command))) {
      WriteAttempts.current().beginCatalogCommand();
    } else if (command instanceof AlterTableAddPartitionCommand add
        && add.partitionSpecsAndLocs().size()
            > Integer.parseInt(SQLConf.get().getConfString("spark.sql.addPartitionInBatch.size"))) {
      // Spark adds the partitions in batches, and the catalog can refuse a later batch.
      begin(command, WriteAttempts::beginChange);
    } else if (command instanceof ExternalCommandExecutor external
        ? external.runner().getClass().getName().startsWith("org.libra.")
        : changes == Changes.DELTA
            ? DeltaLogStore.isInstalled()
            : changes == Changes.DDL || changes == Changes.FILE_DDL) {
      begin(command, WriteAttempts::beginUnseenCommand);
    } else {
      begin(command, WriteAttempts::beginChange);
    }
  }

  /**
   * Records the changes of a command only after its planning, because the optimizer and the planner
   * refuse what a table does not support. But a connector builds its write in the optimizer, and an
   * unknown command may do anything there.
   */
  private static void begin(LogicalPlan command, Runnable record) {
    if (CommandTable.of(command).isListed() && !(command instanceof V2WriteCommand)) {
      WriteAttempts.current().recordAfterPlanning(record);
    } else {
      record.run();
    }
  }

  /**
   * Call this for each physical plan, before it runs. The plan of a subquery or of another thread
   * then records a command too early, which is safe.
   */
  public static void afterPlanning() {
    WriteAttempts.current().runRecordsOfPlannedCommands();
  }

  /** Returns whether the command's changes may be left to hooks in its commit or in the catalog. */
  static boolean reliesOnHooks(LogicalPlan command) {
    Changes changes = CommandTable.of(command).changes();
    return !changesNothing(command)
        && (isGuardedWrite(command)
            || changes.beginsInCatalog()
            || changes == Changes.FILE_CTAS
            || changesOnlySessionCatalog(command));
  }

  private boolean hasMetastore() {
    String catalog = session.sharedState().externalCatalog().unwrapped().getClass().getName();
    return catalog.equals(SparkClasses.HIVE_CATALOG);
  }

  /** Returns whether the command is DDL whose first change is a call to Spark's own catalog. */
  static boolean changesOnlySessionCatalog(LogicalPlan command) {
    Changes changes = CommandTable.of(command).changes();
    if (!SparkClasses.isBuiltIn(command.getClass())
        || (changes != Changes.DDL && changes != Changes.CREATE)) {
      return false;
    }
    Option<Object> target = command.productIterator().find(LeafNodeWithoutStats.class::isInstance);
    if (target.isEmpty()) {
      return command instanceof LeafRunnableCommand
          || command instanceof CreateViewCommand
          || command instanceof AlterViewAsCommand;
    }
    if (target.get() instanceof ResolvedNamespace schema) {
      return Set.of(CatalogAdapter.HIVE, CatalogAdapter.DELTA)
          .contains(CatalogAdapter.of(schema.catalog()));
    }
    return target.get() instanceof ResolvedIdentifier name
        && CatalogAdapter.of(name.catalog()) == CatalogAdapter.HIVE;
  }

  /** Returns whether the command changes nothing before a commit that the plug-in sees. */
  static boolean isGuardedWrite(LogicalPlan command) {
    if (RegisterCancellableWrites.hasUnguardedCatalog(command)) {
      return false;
    }
    Changes changes = CommandTable.of(command).changes();
    if (changes == Changes.FILE_COMMIT || changes == Changes.INNER_COMMIT) {
      return TableSettings.usesLibraCommitProtocol();
    }
    if (changes == Changes.FILE_CTAS
        && command instanceof CreateDataSourceTableAsSelectCommand create) {
      // Other sources, such as JDBC, write without a command of their own.
      return create
          .table()
          .provider()
          .exists(it -> FILE_FORMATS.contains(it.toLowerCase(Locale.ROOT)));
    }
    State state = RegisterCancellableWrites.stateOf(command);
    if (state != State.COMMITS_AFTER_JOBS) {
      return state == State.CHECKS_CANCEL_BEFORE_COMMIT;
    }
    // Iceberg commits a merged schema while it plans the write.
    DataSourceV2Relation target = targetOf(command);
    return !(command instanceof DeleteFromTable)
        && (target == null
            || !target.table().capabilities().contains(TableCapability.ACCEPT_ANY_SCHEMA));
  }

  private static DataSourceV2Relation targetOf(LogicalPlan command) {
    return command instanceof V2WriteCommand write
            && write.table() instanceof DataSourceV2Relation relation
        ? relation
        : null;
  }

  private void watch(ExternalCatalogWithListener catalog) {
    synchronized (WATCHED) {
      if (WATCHED.contains(catalog)) {
        return;
      }
      if (hasMetastore()) {
        MetastoreChanges.watch(catalog.unwrapped());
      } else {
        catalog.addListener(RecordVisibleChanges::onCatalogEvent);
      }
      WATCHED.add(catalog);
    }
  }

  /** Spark calls this in the thread that changes the catalog, before and after the change. */
  private static void onCatalogEvent(ExternalCatalogEvent event) {
    if (event.getClass().getSimpleName().endsWith("PreEvent")) {
      WriteAttempts.beginCatalogCall();
    } else {
      WriteAttempts.current()
          .endCatalogCall(
              event instanceof CreateTableEvent it ? it.database() + "." + it.name() : null,
              event instanceof DropTableEvent it ? it.database() + "." + it.name() : null);
    }
  }
}
