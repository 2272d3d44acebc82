package org.libra.spark.write.formats;

import java.util.List;
import org.apache.spark.sql.catalyst.analysis.ResolvedIdentifier;
import org.apache.spark.sql.catalyst.analysis.ResolvedTable;
import org.apache.spark.sql.catalyst.analysis.UnresolvedProcedure;
import org.apache.spark.sql.catalyst.plans.logical.Command;
import org.apache.spark.sql.catalyst.plans.logical.DeleteFromTableWithFilters;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.ReplaceTable;
import org.apache.spark.sql.catalyst.plans.logical.TruncateTable;
import org.apache.spark.sql.classic.Dataset$;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.connector.write.BatchWrite;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.SparkStrategy;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.execution.streaming.sources.MicroBatchWrite;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.commands.CommandEffects.Changes;
import org.libra.spark.catalog.commands.CommandTable;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.ForwardingProxy;
import org.libra.spark.compat.ForwardingProxy.OriginalCall;
import org.libra.spark.compat.IcebergLog;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.compat.iceberg.TableLoads;
import org.libra.spark.write.locks.AddTableLocks;
import org.libra.spark.write.locks.CommitLock;
import scala.collection.immutable.Seq;

/**
 * Gives the {@link CommitLock} to the commits that {@link IcebergCommits} does not see: those of
 * streaming queries, procedures, DDL and deletions of whole files. Otherwise a REPLACE TABLE could
 * erase them between its check and its own commit.
 *
 * <p>Each table that a catalog loads takes the lock for its last step, the swap of its metadata.
 * After a wait, that metadata is outdated, and Iceberg retries only a few times, or not at all. So
 * micro-batches and ALTER TABLE take the lock earlier, before they read the metadata.
 */
public final class LockIcebergCommits extends SparkStrategy {

  /** Prepares the catalog of a procedure, because Spark runs procedures during the analysis. */
  public static PlanRule beforeAnalysis(SparkSession session) {
    return PlanRule.observer(
        plan -> {
          if (plan.find(UnresolvedProcedure.class::isInstance).getOrElse(() -> null)
              instanceof UnresolvedProcedure procedure) {
            Seq<String> name = procedure.nameParts();
            if (name.size() == 1 || Catalogs.find(name.head(), session).isEmpty()) {
              session.sessionState().catalogManager().currentCatalog();
            }
            TableLoads.interceptCommits(session, LockIcebergCommits::commit);
          }
        });
  }

  /** Prepares the catalogs of a command, and runs DDL under the lock of its table. */
  @SuppressWarnings("try")
  public static PlanRule beforeExecution(SparkSession session) {
    return plan -> {
      if (!(plan instanceof Command)) {
        return plan;
      }
      TableLoads.interceptCommits(session, LockIcebergCommits::commit);
      Table table = redefinedTable(plan);
      if (table == null || !TableFormats.isIcebergTable(table)) {
        return plan;
      }
      String lock = CommitLock.nameOf(table.name());
      if (CommitLock.isHeld(lock) || AddTableLocks.isExplained()) {
        return plan;
      }
      return Plans.wrapper(
          plan.nodeName(),
          (name, options) -> {
            try (CommitLock held = CommitLock.take(lock)) {
              Dataset$.MODULE$.ofRows(session, plan);
            }
            return new String[0];
          });
    };
  }

  /** Returns the existing table of a command that writes no rows; otherwise null. */
  private static Table redefinedTable(LogicalPlan command) {
    if (command instanceof ReplaceTable replace
        && replace.name() instanceof ResolvedIdentifier name
        && CatalogAdapter.of(name.catalog()).isIceberg()) {
      try {
        return ((TableCatalog) name.catalog()).loadTable(name.identifier());
      } catch (Exception missingOrBroken) {
        // The command reports the error, unless it may replace such a table.
        return null;
      }
    }
    return CommandTable.of(command).changes() == Changes.DDL
            && command.children().size() == 1
            && command.children().head() instanceof ResolvedTable resolved
        ? resolved.table()
        : null;
  }

  @Override
  @SuppressWarnings("deprecation")
  public Seq<SparkPlan> apply(LogicalPlan plan) {
    // These commands use the table of their analysis, which may not come from a prepared catalog.
    if (plan instanceof DeleteFromTableWithFilters delete
        && delete.table() instanceof DataSourceV2Relation relation) {
      TableLoads.interceptCommits(relation.table(), LockIcebergCommits::commit);
    } else if (plan instanceof TruncateTable truncate
        && truncate.table() instanceof ResolvedTable resolved) {
      TableLoads.interceptCommits(resolved.table(), LockIcebergCommits::commit);
    } else if (plan
            instanceof org.apache.spark.sql.execution.datasources.v2.WriteToDataSourceV2 write
        && write.batchWrite() instanceof MicroBatchWrite batch
        && TableFormats.isIcebergObject(batch.writeSupport())) {
      String table = IcebergLog.tableNameOfStream(batch.writeSupport());
      BatchWrite locked =
          ForwardingProxy.<BatchWrite>create(
              batch,
              (method, arguments, original) ->
                  method.getName().equals("commit") ? commit(table, original) : original.run());
      return Plans.seq(List.of(planLater(CaseClass.copy(plan, "batchWrite", locked))));
    }
    return Plans.seq(List.of());
  }

  @SuppressWarnings("try")
  private static Object commit(String table, OriginalCall original) throws Throwable {
    try (CommitLock lock = CommitLock.take(CommitLock.nameOf(table))) {
      return original.run();
    }
  }
}
