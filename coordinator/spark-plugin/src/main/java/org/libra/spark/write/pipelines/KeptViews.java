package org.libra.spark.write.pipelines;

import com.google.common.base.Suppliers;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.Set;
import java.util.function.Supplier;
import java.util.stream.Stream;
import org.apache.spark.sql.SaveMode;
import org.apache.spark.sql.catalyst.analysis.UnresolvedTable;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.CatalogTableType;
import org.apache.spark.sql.catalyst.plans.logical.AppendData;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.NoopCommand;
import org.apache.spark.sql.catalyst.plans.logical.TruncateTable;
import org.apache.spark.sql.catalyst.util.CharVarcharUtils;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.TableCapability;
import org.apache.spark.sql.connector.catalog.V1Table;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.pipelines.graph.DataflowGraph;
import org.apache.spark.sql.types.StructField;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.commands.FileInsert;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.Pipelines;
import org.libra.spark.request.RequestContext;
import org.libra.spark.write.load.FullOverwrite;
import scala.jdk.javaapi.CollectionConverters;

/**
 * The materialized views that keep their rows until a run has computed the new ones.
 *
 * <p>Spark truncates all views before the first flow starts, and each flow then appends to its
 * view. For these views, the plug-in skips the truncation, and turns the append into an overwrite.
 * A view has only one flow.
 */
public final class KeptViews {
  /** The formats whose files can be read after a column was dropped. */
  private static final Set<String> WITH_NAMED_COLUMNS = Set.of("avro", "json", "orc", "parquet");

  private final Set<List<String>> names = new HashSet<>();

  /**
   * Finds the views among the tables. Throws if Spark would have to empty one of them, unless the
   * user has asked for that.
   */
  public KeptViews(List<RefreshedTable> tables, DataflowGraph graph, SparkSession session) {
    // Spark resolves the graph only later, and alters each view right after its truncation.
    Supplier<DataflowGraph> resolved = Suppliers.memoize(() -> Pipelines.resolve(graph, session));
    for (RefreshedTable table : tables) {
      if (table.definition().isStreamingTable() || isRefusedBySpark(table)) {
        continue;
      }
      Optional<String> obstacle = obstacle(table, resolved, session);
      if (obstacle.isEmpty()) {
        names.add(key(table.name()));
      } else if (!table.isFullRefresh()) {
        throw Errors.raise(
            "UNSUPPORTED_FEATURE",
            "0A000",
            ("The materialized view %s cannot keep its rows during the run, because %s. To empty"
                    + " it first, select it for a full refresh, or drop it.")
                .formatted(String.join(".", table.name()), obstacle.get()));
      }
    }
  }

  /** Spark truncates no external table and no view. An overwrite would delete the files. */
  private static boolean isRefusedBySpark(RefreshedTable table) {
    return table.stored() instanceof V1Table it
        && it.catalogTable().tableType() != CatalogTableType.MANAGED();
  }

  private static Optional<String> obstacle(
      RefreshedTable table, Supplier<DataflowGraph> resolved, SparkSession session) {
    CatalogTable files = table.plainFiles(session);
    if (files != null && table.name().get(0).equalsIgnoreCase(Catalogs.SESSION_CATALOG)) {
      // Without columns, the flow is not valid, and Spark fails before it changes a table.
      return newColumns(table, resolved).flatMap(columns -> unreadableColumn(files, columns));
    }
    Set<TableCapability> abilities = table.stored().capabilities();
    return abilities.contains(TableCapability.TRUNCATE)
            || abilities.contains(TableCapability.OVERWRITE_BY_FILTER)
        ? Optional.empty()
        : Optional.of("its format cannot replace all rows in one write");
  }

  private static Optional<StructType> newColumns(
      RefreshedTable table, Supplier<DataflowGraph> resolved) {
    if (table.definition().specifiedSchema().isDefined()) {
      return Optional.of(table.definition().specifiedSchema().get());
    }
    return CollectionConverters.asJava(resolved.get().resolvedFlows()).stream()
        .filter(flow -> flow.destinationIdentifier().equals(table.definition().identifier()))
        .map(flow -> flow.schema())
        .findAny();
  }

  /** Says why the old files would be misread with the new columns. An added column is NULL. */
  private static Optional<String> unreadableColumn(CatalogTable files, StructType columns) {
    boolean hasNames = WITH_NAMED_COLUMNS.contains(files.provider().get().toLowerCase(Locale.ROOT));
    for (StructField old : files.schema().fields()) {
      Optional<StructField> column =
          Stream.of(columns.fields()).filter(it -> it.name().equals(old.name())).findAny();
      if (column.isEmpty() && !hasNames) {
        return Optional.of("its files have the dropped column " + old.name());
      }
      if (column.isPresent() && !typeOf(column.get()).equals(typeOf(old))) {
        return Optional.of("the type of its column " + old.name() + " changes");
      }
    }
    return Optional.empty();
  }

  private static String typeOf(StructField column) {
    return CharVarcharUtils.replaceCharVarcharWithString(column.dataType()).catalogString();
  }

  /** Spark's own catalog ignores the case of names. Others may not. */
  private static List<String> key(List<String> name) {
    return name.get(0).equalsIgnoreCase(Catalogs.SESSION_CATALOG)
        ? name.stream().map(it -> it.toLowerCase(Locale.ROOT)).toList()
        : name;
  }

  /** Returns whether this thread works for a run that keeps the view. */
  private static boolean isKept(List<String> name) {
    KeptViews views = RequestContext.attachmentOfThread(KeptViews.class);
    return views != null && views.names.contains(key(name));
  }

  /** Rewrites the truncations and appends of the run that is attached to this thread's request. */
  public static LogicalPlan beforeAnalysis(LogicalPlan plan) {
    if (plan instanceof TruncateTable truncate
        && truncate.table() instanceof UnresolvedTable view
        && isKept(CollectionConverters.asJava(view.multipartIdentifier()))) {
      return new NoopCommand("TRUNCATE TABLE", view.multipartIdentifier());
    }
    if (plan instanceof AppendData append
        && append.table() instanceof DataSourceV2Relation view
        && view.catalog().isDefined()
        && view.identifier().isDefined()
        && isKept(Catalogs.fullName(view.catalog().get(), view.identifier().get()))) {
      return FullOverwrite.byName(append, view.table());
    }
    FileInsert files = FileInsert.of(plan);
    if (files != null
        && files.insert().mode() == SaveMode.Append
        && files.table().exists(it -> isKept(nameOf(it)))) {
      return FileInsert.of(CaseClass.copy(files.insert(), "mode", SaveMode.Overwrite))
          .replacingAll();
    }
    return plan;
  }

  private static List<String> nameOf(CatalogTable table) {
    return List.of(Catalogs.SESSION_CATALOG, table.database(), table.identifier().table());
  }
}
