package org.libra.spark.writes;

import java.util.Collections;
import java.util.Locale;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.regex.Pattern;
import org.apache.spark.sql.catalyst.analysis.LeafNodeWithoutStats;
import org.apache.spark.sql.catalyst.analysis.ResolvedIdentifier;
import org.apache.spark.sql.catalyst.analysis.ResolvedNamespace;
import org.apache.spark.sql.catalyst.catalog.CreateTableEvent;
import org.apache.spark.sql.catalyst.catalog.DropTableEvent;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalogEvent;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalogWithListener;
import org.apache.spark.sql.catalyst.plans.logical.Call;
import org.apache.spark.sql.catalyst.plans.logical.DeleteFromTable;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.TruncateTable;
import org.apache.spark.sql.catalyst.plans.logical.V2WriteCommand;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.TableCapability;
import org.apache.spark.sql.execution.command.AlterTableAddPartitionCommand;
import org.apache.spark.sql.execution.command.AlterViewAsCommand;
import org.apache.spark.sql.execution.command.CreateDataSourceTableAsSelectCommand;
import org.apache.spark.sql.execution.command.CreateViewCommand;
import org.apache.spark.sql.execution.command.ExplainCommand;
import org.apache.spark.sql.execution.command.ExternalCommandExecutor;
import org.apache.spark.sql.execution.command.LeafRunnableCommand;
import org.apache.spark.sql.execution.command.TruncateTableCommand;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.internal.SQLConf;
import org.libra.spark.cancel.CancellableWrite.Phase;
import org.libra.spark.cancel.VisibleChanges;
import org.libra.spark.catalogs.CatalogAdapter;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.DeltaLogStore;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.tables.AddTableLocks;
import org.libra.spark.tables.TableSettings;
import scala.Option;

/**
 * Tells {@link VisibleChanges} about each command that is going to run, and about each change of
 * Spark's catalog. A command that this class does not know counts as a change.
 */
public final class RecordVisibleChanges extends Rule<LogicalPlan> {
  /** Spark's commands that only read, or change only the session or caches. */
  private static final Pattern WITHOUT_CHANGES =
      Pattern.compile(
          "(Show|Desc|Explain|List|Cache|Uncache|ClearCache|Refresh|Noop|Reset|Add(Jars|Files|Archives)"
              + "|Set(Command|Variable|Catalog|Namespace(Command)?$|Path)|(Create|Drop)(Variable|TempView)"
              + "|(Declare|Open|Fetch|Close)Cursor).*");

  /** Spark's commands that check their input first, and write no rows. */
  private static final Pattern DDL =
      Pattern.compile(
          "(?!.*AsSelect)(Create|Drop|Alter|Add|Rename|Set|Unset|Comment|Truncate|Analyze|Repair"
              + "|Recover|LoadData|ReplaceColumns).*");

  /** The formats that a table's commit protocol writes. */
  private static final Set<String> FILE_FORMATS =
      Set.of("avro", "csv", "json", "orc", "parquet", "text", "xml");

  /** The commands of these packages only wrap another command, which this rule sees next. */
  private static final Pattern WRAPPERS =
      Pattern.compile("org[.]libra[.]spark[.](owners|privileges|tables)[.].*");

  private static final Set<ExternalCatalogWithListener> WATCHED =
      Collections.newSetFromMap(new WeakHashMap<>());

  private final SparkSession session;

  public RecordVisibleChanges(SparkSession session) {
    this.session = session;
  }

  /** Sees the statements that Spark runs during the analysis, such as the call of a procedure. */
  public static final class BeforeAnalysis extends Rule<LogicalPlan> {
    @Override
    public LogicalPlan apply(LogicalPlan plan) {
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
      if (plan instanceof Call call && call.execute()) {
        VisibleChanges.noteScript();
        VisibleChanges.beginChange();
      }
      return plan;
    }
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    if (DriverContext.localProperty(DriverContext.OPERATION_ID_PROPERTY) == null) {
      return plan;
    }
    for (LogicalPlan command : AddTableLocks.commands(plan)) {
      if (!changesNothing(command) && !AddTableLocks.isExplained()) {
        watch(session.sharedState().externalCatalog());
        if (CallStack.isInScript()) {
          VisibleChanges.noteScript();
        }
        record(command);
      }
    }
    return plan;
  }

  private static boolean changesNothing(LogicalPlan command) {
    if (command instanceof ExternalCommandExecutor external) {
      return WRAPPERS.matcher(external.runner().getClass().getName()).matches();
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
    return SparkClasses.isBuiltIn(command.getClass())
        && WITHOUT_CHANGES.matcher(command.getClass().getSimpleName()).matches();
  }

  private void record(LogicalPlan command) {
    String name = command.getClass().getSimpleName();
    if (isGuardedWrite(command)) {
      VisibleChanges.beginGuardedWrite();
    } else if (command instanceof TruncateTable || DeltaLogStore.isSingleCommitCommand(command)) {
      // The table or its catalog commits by itself, without a hook.
      VisibleChanges.beginChange();
    } else if (SparkClasses.CREATE_TABLE_COMMANDS.contains(name)
        && !(command instanceof CreateDataSourceTableAsSelectCommand)) {
      VisibleChanges.beginCatalogCommand();
    } else if (hasMetastore() && changesOnlySessionCatalog(command)) {
      VisibleChanges.beginCatalogCommand();
    } else if (command instanceof AlterTableAddPartitionCommand add
        && add.partitionSpecsAndLocs().size()
            > Integer.parseInt(SQLConf.get().getConfString("spark.sql.addPartitionInBatch.size"))) {
      // Spark adds the partitions in batches, and the catalog can refuse a later batch.
      VisibleChanges.beginChange();
    } else if (command instanceof ExternalCommandExecutor external
        ? external.runner().getClass().getName().startsWith("org.libra.")
        : TableFormats.isDeltaObject(command)
            ? DeltaLogStore.isInstalled()
            : DDL.matcher(name).matches()) {
      VisibleChanges.beginUnseenCommand();
    } else {
      VisibleChanges.beginChange();
    }
  }

  /** Returns whether the command's changes may be left to hooks in its commit or in the catalog. */
  static boolean reliesOnHooks(LogicalPlan command) {
    return !changesNothing(command)
        && (isGuardedWrite(command)
            || SparkClasses.CREATE_TABLE_COMMANDS.contains(command.getClass().getSimpleName())
            || changesOnlySessionCatalog(command));
  }

  private boolean hasMetastore() {
    String catalog = session.sharedState().externalCatalog().unwrapped().getClass().getName();
    return catalog.equals(SparkClasses.HIVE_CATALOG);
  }

  /** Returns whether the command is DDL whose first change is a call to Spark's own catalog. */
  static boolean changesOnlySessionCatalog(LogicalPlan command) {
    if (!SparkClasses.isBuiltIn(command.getClass())
        || !DDL.matcher(command.getClass().getSimpleName()).matches()
        || command instanceof TruncateTableCommand) {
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
    if (SparkClasses.FILE_WRITE_COMMANDS.contains(command.getClass().getSimpleName())) {
      return TableSettings.usesLibraCommitProtocol();
    }
    if (command instanceof CreateDataSourceTableAsSelectCommand create) {
      // Other sources, such as JDBC, write without a command of their own.
      return create
          .table()
          .provider()
          .exists(it -> FILE_FORMATS.contains(it.toLowerCase(Locale.ROOT)));
    }
    Phase phase = RegisterCancellableWrites.phaseOf(command);
    if (phase != Phase.COMMITS_AFTER_JOBS) {
      return phase == Phase.CHECKS_CANCEL_BEFORE_COMMIT;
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
      VisibleChanges.beginCatalogCall();
    } else {
      VisibleChanges.endCatalogCall(
          event instanceof CreateTableEvent it ? it.database() + "." + it.name() : null,
          event instanceof DropTableEvent it ? it.database() + "." + it.name() : null);
    }
  }
}
