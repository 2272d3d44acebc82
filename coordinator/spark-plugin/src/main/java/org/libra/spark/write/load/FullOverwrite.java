package org.libra.spark.write.load;

import java.util.Map;
import org.apache.spark.rdd.RDD;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.OverwriteByExpression;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.V1Table;
import org.apache.spark.sql.execution.LogicalRDD;
import org.apache.spark.sql.execution.datasources.DataSourceUtils;
import org.apache.spark.sql.internal.SQLConf;
import org.libra.spark.catalog.commands.FileInsert;
import org.libra.spark.common.Errors;
import org.libra.spark.common.NodeField;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.TableFormats;

/**
 * Makes the overwrite of a load replace all rows. Depending on the session's settings and on the
 * table, INSERT OVERWRITE keeps the partitions for which the file has no row.
 */
public final class FullOverwrite {
  /** Tells the rule after the analysis what the rule before it has found. */
  private static final String NAME_OF_ROWS = "the rows that replace all rows of a table";

  private FullOverwrite() {}

  static void mark(RDD<?> rows) {
    rows.setName(NAME_OF_ROWS);
  }

  /** Delta Lake replaces a dynamic overwrite during the analysis, so this comes before it. */
  static LogicalPlan beforeAnalysis(LogicalPlan insert, Table table) {
    if (table instanceof V1Table
        || SQLConf.get().partitionOverwriteMode()
            == SQLConf.PartitionOverwriteMode$.MODULE$.STATIC()) {
      return insert;
    }
    return byName(insert, table);
  }

  /** Returns a write that replaces all rows of a V2 table with those of an unresolved insert. */
  public static LogicalPlan byName(LogicalPlan insert, Table table) {
    Map<String, String> options =
        TableFormats.isDeltaObject(table)
            ? Map.of(DataSourceUtils.PARTITION_OVERWRITE_MODE(), "static")
            : Map.of();
    return CaseClass.create(
        OverwriteByExpression.class,
        Map.of(
            "table", NodeField.TABLE.of(insert),
            "deleteExpr", Literal.TrueLiteral(),
            "query", NodeField.QUERY.of(insert),
            "writeOptions", Plans.map(options),
            "isByName", true));
  }

  /**
   * Spark chooses the mode for its own files, and for those of Hive, at the end of the analysis.
   */
  public static LogicalPlan afterAnalysis(LogicalPlan command) {
    FileInsert insert = FileInsert.of(command);
    if (insert != null) {
      return insert.keepsOtherFiles() && hasMarkedRows(command) ? insert.replacingAll() : command;
    } else if (NodeField.TABLE.of(command) instanceof CatalogTable table
        && table.partitionColumnNames().nonEmpty()
        && hasMarkedRows(command)) {
      throw Errors.raise(
          "UNSUPPORTED_FEATURE",
          "0A000",
          "Hive's writer replaces only the partitions of %s for which the file has rows. Use TRUNCATE TABLE, and then append the file"
              .formatted(table.qualifiedName()));
    }
    return command;
  }

  private static boolean hasMarkedRows(LogicalPlan command) {
    return command.exists(
        it -> it instanceof LogicalRDD rows && NAME_OF_ROWS.equals(rows.rdd().name()));
  }
}
