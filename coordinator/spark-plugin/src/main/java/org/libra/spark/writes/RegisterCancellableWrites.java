package org.libra.spark.writes;

import java.util.List;
import java.util.Locale;
import org.apache.spark.sql.catalyst.analysis.ResolvedIdentifier;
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
import org.apache.spark.sql.execution.datasources.SaveIntoDataSourceCommand;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.libra.spark.cancel.CancellableWrite;
import org.libra.spark.cancel.CancellableWrite.Phase;
import org.libra.spark.common.DriverContext;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.DeltaLogStore;
import org.libra.spark.tables.AddTableLocks;
import org.libra.spark.tables.TableSettings;

/**
 * Finds the operations that consist of one write, and tells {@link CancellableWrite} how they
 * commit.
 */
public final class RegisterCancellableWrites {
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

  /** Returns the name of the class that commits a write; empty for other commands. */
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
      return catalogClassOf(create.name(), create.tableSpec());
    } else if (command instanceof ReplaceTableAsSelect replace) {
      return catalogClassOf(replace.name(), replace.tableSpec());
    }
    return "";
  }

  private static String tableClassOf(LogicalPlan table) {
    return table.collectLeaves().head() instanceof DataSourceV2Relation relation
        ? relation.table().getClass().getName()
        : "";
  }

  /**
   * Returns the class name of the catalog that creates a table. Returns "" if the table does not
   * use the catalog's native format. Such a table is not created and filled in a single commit.
   */
  private static String catalogClassOf(LogicalPlan name, TableSpecBase table) {
    String catalog =
        name instanceof ResolvedIdentifier resolved ? resolved.catalog().getClass().getName() : "";
    boolean isOwnFormat =
        table.provider().forall(it -> catalog.contains("." + it.toLowerCase(Locale.ROOT) + "."));
    return isOwnFormat ? catalog : "";
  }
}
