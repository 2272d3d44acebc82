package org.libra.spark.catalog.commands;

import java.util.Map;
import org.apache.spark.sql.catalyst.plans.logical.InsertIntoStatement;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.MergeIntoTable;
import org.apache.spark.sql.catalyst.plans.logical.V2WriteCommand;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.TableCapability;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.types.DataType$;
import org.apache.spark.sql.types.StructField;
import org.apache.spark.sql.util.CaseInsensitiveStringMap;
import org.libra.spark.common.NodeField;
import org.libra.spark.compat.Reflection;
import org.libra.spark.compat.SparkVersion;
import org.libra.spark.compat.TableFormats;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Finds the writes that change the schema of their table before they run. Delta Lake has none,
 * because it commits the new schema together with the rows.
 */
public final class SchemaChanges {
  private SchemaChanges() {}

  /**
   * Returns whether a write has the clause WITH SCHEMA EVOLUTION. It may have nothing to change.
   */
  public static boolean hasClause(LogicalPlan write) {
    return NodeField.WITH_SCHEMA_EVOLUTION.isSetIn(write);
  }

  /** Returns whether Spark's analyzer will alter the table of this write in its next round. */
  public static boolean isPendingInAnalyzer(LogicalPlan write, SparkSession session) {
    if (!hasClause(write)) {
      return false;
    }
    // One round turns the statement into a command, and alters the table for that command.
    LogicalPlan command =
        write instanceof InsertIntoStatement
            ? session.sessionState().analyzer().ResolveInsertInto().apply(write)
            : write;
    if (!(command instanceof MergeIntoTable || command instanceof V2WriteCommand)) {
      return false;
    }
    return SparkVersion.runtimeVersion().startsWith("4.1.")
        ? Reflection.<Boolean>callGetterChain(command, "needSchemaEvolution")
        : Reflection.<Boolean>callGetterChain(command, "pendingSchemaChanges", "nonEmpty");
  }

  /** Returns whether Iceberg may commit a merged schema while Spark optimizes this command. */
  public static boolean isPendingInOptimizer(LogicalPlan command, SparkSession session) {
    return command instanceof V2WriteCommand write
        && write.table() instanceof DataSourceV2Relation target
        && TableFormats.isIcebergTable(target.table())
        && target.table().capabilities().contains(TableCapability.ACCEPT_ANY_SCHEMA)
        && mergesSchema(command, target, session)
        && !write.query().schema().forall(column -> hasColumn(target, column));
  }

  private static boolean mergesSchema(
      LogicalPlan command, DataSourceV2Relation target, SparkSession session) {
    Map<String, String> options = target.options();
    if (NodeField.WRITE_OPTIONS.of(command) instanceof scala.collection.Map<?, ?> own
        && own.nonEmpty()) {
      @SuppressWarnings("unchecked")
      var texts = (Map<String, String>) CollectionConverters.asJava(own);
      options = new CaseInsensitiveStringMap(texts);
    }
    String ofSession = session.conf().get("spark.sql.iceberg.merge-schema", "false");
    return Boolean.parseBoolean(
        options.getOrDefault("merge-schema", options.getOrDefault("mergeSchema", ofSession)));
  }

  private static boolean hasColumn(DataSourceV2Relation table, StructField column) {
    return table
        .schema()
        .exists(
            known ->
                known.name().equals(column.name())
                    && DataType$.MODULE$.equalsIgnoreCompatibleNullability(
                        column.dataType(), known.dataType())
                    && (known.nullable() || !column.nullable())
                    && (column.getComment().isEmpty()
                        || column.getComment().equals(known.getComment())));
  }
}
