package org.libra.spark.writes;

import java.util.List;
import org.apache.spark.sql.catalyst.analysis.ResolvedIdentifier;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.plans.logical.CreateTableAsSelect;
import org.apache.spark.sql.catalyst.plans.logical.DeleteFromTable;
import org.apache.spark.sql.catalyst.plans.logical.InsertIntoStatement;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.MergeIntoTable;
import org.apache.spark.sql.catalyst.plans.logical.ReplaceTableAsSelect;
import org.apache.spark.sql.catalyst.plans.logical.RowLevelWrite;
import org.apache.spark.sql.catalyst.plans.logical.TableSpecBase;
import org.apache.spark.sql.catalyst.plans.logical.UpdateTable;
import org.apache.spark.sql.catalyst.plans.logical.V2CreateTableAsSelectPlan;
import org.apache.spark.sql.catalyst.plans.logical.V2WriteCommand;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.execution.datasources.InsertIntoHadoopFsRelationCommand;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.SaveIntoDataSourceCommand;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.libra.spark.cancel.CancellableWrite;
import org.libra.spark.cancel.CancellableWrite.Phase;
import org.libra.spark.catalogs.CatalogAdapter;
import org.libra.spark.catalogs.CatalogAdapter.Commits;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.DeltaLogStore;
import org.libra.spark.tables.AddTableLocks;
import org.libra.spark.tables.TableSettings;
import scala.Option;

/**
 * Finds the operations that consist of one write, and tells {@link CancellableWrite} how they
 * commit.
 */
public final class RegisterCancellableWrites {
  /** The fields in which the write commands of Spark and Delta name their table. */
  private static final List<String> TARGET_FIELDS =
      List.of("catalogTable", "table", "tableDesc", "target");

  private RegisterCancellableWrites() {}

  /**
   * Registers a write before its analysis. The analysis can take seconds with Delta or Iceberg, and
   * a cancellation may arrive during that time.
   */
  public static final class BeforeAnalysis extends Rule<LogicalPlan> {
    @Override
    public LogicalPlan apply(LogicalPlan plan) {
      if (isWrite(plan) && isWholeOperation()) {
        CancellableWrite.register();
      }
      return plan;
    }
  }

  /** Tells {@link CancellableWrite} how a write will commit, just before the write runs. */
  public static final class BeforeExecution extends Rule<LogicalPlan> {
    @Override
    public LogicalPlan apply(LogicalPlan plan) {
      List<LogicalPlan> commands = AddTableLocks.commands(plan);
      if (commands.isEmpty()) {
        return plan;
      }
      Phase phase = commands.size() == 1 ? phaseOf(commands.get(0)) : Phase.COMMIT_NOT_TRACKED;
      if (CancellableWrite.current() != null
          || (phase != Phase.COMMIT_NOT_TRACKED && isWholeOperation())) {
        CancellableWrite.register().beginRunning(phase);
      }
      return plan;
    }
  }

  static boolean isWholeOperation() {
    return !DriverContext.clientOperationId().isEmpty() && CallStack.isPlanningTopLevelStatement();
  }

  private static boolean isWrite(LogicalPlan plan) {
    return plan instanceof InsertIntoStatement
        || plan instanceof MergeIntoTable
        || plan instanceof UpdateTable
        || plan instanceof DeleteFromTable
        || plan instanceof V2WriteCommand
        || plan instanceof V2CreateTableAsSelectPlan
        || (plan.children().size() == 1 && isWrite(plan.children().head()));
  }

  static Phase phaseOf(LogicalPlan command) {
    if (hasUnguardedCatalog(command)) {
      return Phase.COMMIT_NOT_TRACKED;
    }
    if (command instanceof InsertIntoHadoopFsRelationCommand) {
      return TableSettings.usesLibraCommitProtocol()
          ? Phase.CHECKS_CANCEL_BEFORE_COMMIT
          : Phase.COMMIT_NOT_TRACKED;
    }
    String writer = writerOf(command);
    if (writer.startsWith(DeltaLogStore.DELTA_PACKAGE)) {
      return DeltaLogStore.isInstalled()
          ? Phase.CHECKS_CANCEL_BEFORE_COMMIT
          : Phase.MAY_HAVE_CHANGED_DATA;
    }
    return writer.startsWith(TableSettings.ICEBERG_PACKAGE)
        ? Phase.COMMITS_AFTER_JOBS
        : Phase.COMMIT_NOT_TRACKED;
  }

  /** Returns the class or package that commits a write; empty for other commands. */
  private static String writerOf(LogicalPlan command) {
    if (DeltaLogStore.isSingleCommitCommand(command)) {
      return command.getClass().getName();
    } else if (command instanceof SaveIntoDataSourceCommand save) {
      return save.dataSource().getClass().getName();
    } else if (command instanceof RowLevelWrite write) {
      return tableClassOf((LogicalPlan) write.originalTable());
    } else if (command instanceof V2WriteCommand write) {
      return tableClassOf((LogicalPlan) write.table());
    } else if (command instanceof DeleteFromTable delete) {
      return tableClassOf(delete.table());
    } else if (command instanceof CreateTableAsSelect create) {
      return packageOfFormat(create.name(), create.tableSpec());
    } else if (command instanceof ReplaceTableAsSelect replace) {
      return packageOfFormat(replace.name(), replace.tableSpec());
    }
    return "";
  }

  private static String tableClassOf(LogicalPlan table) {
    return table.collectLeaves().head() instanceof DataSourceV2Relation relation
        ? relation.table().getClass().getName()
        : "";
  }

  /**
   * Returns the package of the format that creates a table. Returns "" if the table does not use
   * the catalog's native format. Such a table is not created and filled in a single commit.
   */
  private static String packageOfFormat(LogicalPlan name, TableSpecBase table) {
    CatalogAdapter adapter =
        name instanceof ResolvedIdentifier it
            ? CatalogAdapter.of(it.catalog())
            : CatalogAdapter.NONE;
    if (adapter == CatalogAdapter.DELTA && table.provider().forall("delta"::equalsIgnoreCase)) {
      return DeltaLogStore.DELTA_PACKAGE;
    }
    return adapter.isIceberg() && table.provider().forall("iceberg"::equalsIgnoreCase)
        ? TableSettings.ICEBERG_PACKAGE
        : "";
  }

  /** Returns whether a write changes a table of a catalog whose commits Libra cannot guard. */
  static boolean hasUnguardedCatalog(LogicalPlan command) {
    return TARGET_FIELDS.stream().anyMatch(it -> isInUnguardedCatalog(Plans.field(command, it)));
  }

  private static boolean isInUnguardedCatalog(Object target) {
    if (target instanceof Option<?> option) {
      return option.isDefined() && isInUnguardedCatalog(option.get());
    } else if (target instanceof CatalogTable table) {
      return CatalogAdapter.of(table).commits == Commits.UNGUARDED;
    } else if (target instanceof DataSourceV2Relation relation) {
      return relation.catalog().exists(it -> CatalogAdapter.of(it).commits == Commits.UNGUARDED);
    } else if (target instanceof LogicalRelation relation) {
      return isInUnguardedCatalog(relation.catalogTable());
    }
    return target instanceof LogicalPlan plan
        && plan.children().exists(it -> isInUnguardedCatalog(it));
  }
}
