package org.libra.spark.write.rules;

import java.util.List;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.catalog.HiveTableRelation;
import org.apache.spark.sql.catalyst.plans.logical.DeleteFromTable;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.MergeIntoTable;
import org.apache.spark.sql.catalyst.plans.logical.UpdateTable;
import org.apache.spark.sql.errors.QueryCompilationErrors;
import org.apache.spark.sql.errors.QueryExecutionErrors;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.SparkStrategy;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.TableFormats;
import scala.collection.immutable.Seq;

/**
 * Refuses UPDATE, DELETE and MERGE on plain files as Spark's planner does, but names the remedy.
 * For a DELETE from a directory, Spark would report an internal error.
 */
public final class RefuseRowChangesInFiles extends SparkStrategy {
  /** Continues Spark's sentence "Table … does not support UPDATE TABLE". */
  private static final String REMEDY =
      ". Plain files such as Parquet allow only INSERT and INSERT OVERWRITE. To change single rows,"
          + " create the table with USING delta or USING iceberg";

  @Override
  public Seq<SparkPlan> apply(LogicalPlan plan) {
    if (plan instanceof UpdateTable update) {
      refuseIfFiles(update.table(), "UPDATE TABLE");
    } else if (plan instanceof MergeIntoTable merge) {
      refuseIfFiles(merge.targetTable(), "MERGE INTO TABLE");
    } else if (plan instanceof DeleteFromTable delete) {
      refuseIfFiles(delete.table(), "DELETE");
    }
    return Plans.seq(List.of());
  }

  private static void refuseIfFiles(LogicalPlan target, String operation) {
    TableIdentifier name;
    if (target instanceof HiveTableRelation table) {
      name = table.tableMeta().identifier();
    } else if (target instanceof LogicalRelation table
        && table.relation() instanceof HadoopFsRelation files
        && !TableFormats.isDeltaObject(files.location())) {
      name = table.catalogTable().isDefined() ? table.catalogTable().get().identifier() : null;
    } else {
      return;
    }
    // Clients see the type of the exception, so each statement keeps that of plain Spark.
    throw Errors.throwUnchecked(
        operation.equals("DELETE") && name != null && name.catalog().isDefined()
            ? QueryCompilationErrors.unsupportedTableOperationError(name, operation + REMEDY)
            : QueryExecutionErrors.ddlUnsupportedTemporarilyError(
                operation + REMEDY, name == null ? "unknown" : name.quotedString()));
  }
}
