package org.libra.spark.authorization.policies;

import java.util.List;
import java.util.Locale;
import java.util.Set;
import org.apache.spark.sql.SaveMode;
import org.apache.spark.sql.catalyst.analysis.FieldName;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.HiveTableRelation;
import org.apache.spark.sql.catalyst.expressions.AttributeSet;
import org.apache.spark.sql.catalyst.plans.logical.AppendData;
import org.apache.spark.sql.catalyst.plans.logical.DropColumns;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.RenameColumn;
import org.apache.spark.sql.catalyst.plans.logical.ReplaceColumns;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.jdbc.JDBCRelation;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.catalog.commands.CommandEffects.Trait;
import org.libra.spark.catalog.commands.CommandTable;
import org.libra.spark.catalog.commands.SchemaChanges;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.common.NodeField;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.compat.TableFormats;
import scala.Tuple2;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Says what a user whom a policy binds may do with the table: query it, describe its columns, cache
 * it and append to it. All other uses could show hidden rows, delete them, or store masks as data.
 *
 * <p>Each method returns null for an allowed use. Otherwise it returns words that complete the
 * sentence "bob may not use hr.pay …".
 */
public final class UsesUnderPolicies {

  /** Spark adds these options itself: the directory, and one for Hive's Parquet tables. */
  private static final Set<String> OPTIONS_OF_SPARK = Set.of("path", "mergeschema");

  private UsesUnderPolicies() {}

  /** Checks what a command does with its target. */
  public static String refusalOfCommand(LogicalPlan command, String name, SparkSession session) {
    if (command instanceof AppendData append && isMerge(append)) {
      return "with MERGE";
    }
    if ((command instanceof AppendData append && addsColumns(append))
        || SchemaChanges.isPendingInAnalyzer(command, session)
        || SchemaChanges.isPendingInOptimizer(command, session)) {
      return "with new columns";
    }
    if (!CommandTable.named(name).has(Trait.UNDER_POLICIES)) {
      return "with " + name;
    }
    if (NodeField.PARTITION_SPEC.of(command) instanceof scala.collection.Map<?, ?> partition
        && partition.nonEmpty()) {
      return "with DESCRIBE PARTITION";
    }
    boolean overwrites =
        NodeField.OVERWRITE.isSetIn(command)
            || (NodeField.MODE.of(command) instanceof SaveMode mode && mode != SaveMode.Append)
            || (command instanceof AppendData append
                && append.writeOptions().keys().exists(key -> key.matches("(?is)replace.*")));
    return overwrites ? "with an overwrite" : null;
  }

  /**
   * Returns the columns that a command renames, drops or replaces. An empty path means all columns.
   */
  public static List<List<String>> removedColumns(LogicalPlan command) {
    if (command instanceof ReplaceColumns) {
      return List.of(List.of());
    }
    List<FieldName> columns =
        command instanceof RenameColumn rename
            ? List.of(rename.column())
            : command instanceof DropColumns drop
                ? CollectionConverters.asJava(drop.columnsToDrop())
                : List.of();
    return columns.stream()
        .map(
            it ->
                CollectionConverters.asJava(it.name()).stream()
                    .map(part -> part.toLowerCase(Locale.ROOT))
                    .toList())
        .toList();
  }

  /**
   * Spark turns a MERGE that only inserts into an append, which would miss the keys of hidden rows.
   * Only that append reads the very relation that it writes; a query has a copy with other ids.
   */
  private static boolean isMerge(AppendData append) {
    AttributeSet target = ((LogicalPlan) append.table()).outputSet();
    return append.query().collectLeaves().exists(leaf -> leaf.output().exists(target::contains));
  }

  /** A new column could capture a name in a policy, such as {@code current_date}. */
  private static boolean addsColumns(AppendData append) {
    StructType table = ((LogicalPlan) append.table()).schema();
    return append
        .query()
        .schema()
        .exists(column -> !table.exists(it -> it.name().equalsIgnoreCase(column.name())));
  }

  /** Checks a relation that reads this table. Policies fit only its plain, present rows. */
  public static String refusalOfRelation(LogicalPlan relation, Securable table) {
    if (relation.isStreaming()) {
      return "in a stream";
    }
    if (relation.output().exists(it -> it.metadata().contains("__metadata_col"))) {
      return "with its metadata columns";
    }
    if (relation instanceof HiveTableRelation) {
      return null;
    }
    if (relation instanceof LogicalRelation it && it.catalogTable().isDefined()) {
      if (it.relation() instanceof HadoopFsRelation files) {
        return refusalOfFiles(files, it.catalogTable().get());
      }
      return it.relation() instanceof JDBCRelation ? null : "as " + nameOf(it.relation());
    }
    if (relation instanceof DataSourceV2Relation it
        && it.catalog().isDefined()
        && it.identifier().isDefined()) {
      if (!Securable.table(it.catalog().get(), it.identifier().get(), null)
          .lowerCaseName()
          .equals(table.policyKey())) {
        return "through a metadata table, a branch or a tag";
      }
      if (it.timeTravelSpec().isDefined()) {
        return "with time travel";
      }
      if (!it.options().isEmpty()) {
        return "with read options";
      }
      boolean isKnown =
          TableFormats.isIcebergTable(it.table()) || SparkClasses.isBuiltIn(it.table().getClass());
      return isKnown ? null : "as " + nameOf(it.table());
    }
    return "as "
        + (relation instanceof LogicalRelation it ? nameOf(it.relation()) : relation.nodeName());
  }

  private static String refusalOfFiles(HadoopFsRelation files, CatalogTable entry) {
    if (TableFormats.isDeltaObject(files.location())
        && !TableFormats.isLatestDeltaVersion(files.location())) {
      return "with time travel";
    }
    boolean hasOwnOptions =
        files
            .options()
            .forall(
                option ->
                    OPTIONS_OF_SPARK.contains(option._1().toLowerCase(Locale.ROOT))
                        || has(entry.storage().properties(), option)
                        || has(entry.properties(), option));
    return hasOwnOptions ? null : "with read options";
  }

  private static boolean has(
      scala.collection.Map<String, String> properties, Tuple2<String, String> option) {
    return properties.exists(
        it -> it._1().equalsIgnoreCase(option._1()) && it._2().equals(option._2()));
  }

  private static String nameOf(Object source) {
    return source.getClass().getSimpleName();
  }
}
