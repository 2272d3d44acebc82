package org.libra.spark.write.rules;

import java.util.List;
import org.apache.spark.sql.catalyst.analysis.ResolvedIdentifier;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.plans.logical.CreateTableAsSelect;
import org.apache.spark.sql.catalyst.plans.logical.DeleteFromTable;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.ReplaceTableAsSelect;
import org.apache.spark.sql.catalyst.plans.logical.TableSpecBase;
import org.apache.spark.sql.catalyst.plans.logical.V2CreateTableAsSelectPlan;
import org.apache.spark.sql.catalyst.plans.logical.V2WriteCommand;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.SaveIntoDataSourceCommand;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.CatalogAdapter.Commits;
import org.libra.spark.catalog.commands.CommandEffects.Changes;
import org.libra.spark.catalog.commands.CommandEffects.Trait;
import org.libra.spark.catalog.commands.CommandTable;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.NodeField;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.delta.DeltaLogStore;
import org.libra.spark.storage.TableSettings;
import org.libra.spark.write.WriteAttempt;
import org.libra.spark.write.WriteAttempt.State;
import org.libra.spark.write.WriteAttempts;
import scala.Option;

/**
 * Finds the operations that consist of one write, and tells {@link WriteAttempts} how they commit.
 */
public final class RegisterCancellableWrites {
  /** The fields in which the write commands of Spark and Delta name their table. */
  private static final List<NodeField> TARGET_FIELDS =
      List.of(NodeField.CATALOG_TABLE, NodeField.TABLE, NodeField.TABLE_DESC, NodeField.TARGET);

  private RegisterCancellableWrites() {}

  /**
   * Registers a write before its analysis. The analysis can take seconds with Delta or Iceberg, and
   * a cancellation may arrive during that time.
   */
  public static void beforeAnalysis(LogicalPlan plan) {
    if (isWrite(plan) && isWholeOperation()) {
      WriteAttempts.register();
    }
  }

  /** Tells {@link WriteAttempts} how a write will commit, just before the write runs. */
  public static void beforeExecution(LogicalPlan plan) {
    List<LogicalPlan> commands = Plans.commands(plan);
    if (commands.isEmpty()) {
      return;
    }
    State state = commands.size() == 1 ? stateOf(commands.get(0)) : State.COMMIT_NOT_TRACKED;
    WriteAttempt attempt = WriteAttempts.ofClient();
    if (attempt.state() == State.UNREGISTERED
        && state != State.COMMIT_NOT_TRACKED
        && isWholeOperation()) {
      attempt = WriteAttempts.register();
    }
    attempt.beginRunning(state);
  }

  static boolean isWholeOperation() {
    return !DriverContext.clientOperationId().isEmpty() && CallStack.isPlanningTopLevelStatement();
  }

  private static boolean isWrite(LogicalPlan plan) {
    return CommandTable.named(plan.getClass().getSimpleName()).has(Trait.PARSED_WRITE)
        || plan instanceof V2WriteCommand
        || plan instanceof V2CreateTableAsSelectPlan
        || (plan.children().size() == 1 && isWrite(plan.children().head()));
  }

  static State stateOf(LogicalPlan command) {
    if (hasUnguardedCatalog(command)) {
      return State.COMMIT_NOT_TRACKED;
    }
    Changes changes = CommandTable.of(command).changes();
    if (changes == Changes.FILE_COMMIT) {
      return TableSettings.usesLibraCommitProtocol()
          ? State.CHECKS_CANCEL_BEFORE_COMMIT
          : State.COMMIT_NOT_TRACKED;
    }
    String writer = changes == Changes.BY_FORMAT ? writerOf(command) : "";
    if (changes == Changes.DELTA_COMMIT || writer.startsWith(DeltaLogStore.DELTA_PACKAGE)) {
      return DeltaLogStore.isInstalled()
          ? State.CHECKS_CANCEL_BEFORE_COMMIT
          : State.MAY_HAVE_CHANGED_DATA;
    }
    return writer.startsWith(TableSettings.ICEBERG_PACKAGE)
        ? State.COMMITS_AFTER_JOBS
        : State.COMMIT_NOT_TRACKED;
  }

  /** Returns the class or package that commits a write; empty for other commands. */
  private static String writerOf(LogicalPlan command) {
    LogicalPlan relation = CommandTable.writtenRelation(command);
    if (relation != null) {
      return tableClassOf(relation);
    } else if (command instanceof SaveIntoDataSourceCommand save) {
      return save.dataSource().getClass().getName();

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
    return TARGET_FIELDS.stream().anyMatch(it -> isInUnguardedCatalog(it.of(command)));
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
