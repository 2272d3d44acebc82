package org.libra.spark.write.pipelines;

import java.util.ArrayList;
import java.util.List;
import org.apache.hadoop.fs.Path;
import org.apache.spark.connect.proto.PipelineCommand.StartRun;
import org.apache.spark.sql.catalyst.analysis.NoSuchTableException;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.connector.catalog.V1Table;
import org.apache.spark.sql.pipelines.graph.DataflowGraph;
import org.apache.spark.sql.pipelines.graph.GraphRegistrationContext;
import org.apache.spark.sql.pipelines.graph.Table;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.sources.Source;
import org.libra.spark.catalog.sources.SourceAdapter;
import org.libra.spark.common.Errors;
import org.libra.spark.write.streams.StreamLog;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/**
 * A table that exists before a run, and that the run is going to write.
 *
 * @param isFullRefresh whether the user has asked to discard the table's rows
 */
public record RefreshedTable(
    Table definition, org.apache.spark.sql.connector.catalog.Table stored, boolean isFullRefresh) {

  /**
   * Returns those tables of a graph that exist, and that the command selects.
   *
   * @param defaults has the catalog and schema of names that are not qualified
   */
  public static List<RefreshedTable> allOf(
      DataflowGraph graph,
      StartRun command,
      GraphRegistrationContext defaults,
      SparkSession session) {
    List<List<String>> normal = qualify(command.getRefreshSelectionList(), defaults, session);
    List<List<String>> full = qualify(command.getFullRefreshSelectionList(), defaults, session);
    List<RefreshedTable> tables = new ArrayList<>();
    for (Table table : CollectionConverters.asJava(graph.tables())) {
      List<String> name = CollectionConverters.asJava(table.identifier().nameParts());
      boolean isFull = command.getFullRefreshAll() || full.contains(name);
      if ((isFull || normal.contains(name) || (normal.isEmpty() && full.isEmpty()))
          && Catalogs.get(name.get(0), session) instanceof TableCatalog catalog) {
        try {
          tables.add(
              new RefreshedTable(table, catalog.loadTable(Catalogs.identifier(name)), isFull));
        } catch (NoSuchTableException isNew) {
          // The run creates the table.
        }
      }
    }
    return tables;
  }

  private static List<List<String>> qualify(
      List<String> names, GraphRegistrationContext defaults, SparkSession session) {
    List<List<String>> qualified = new ArrayList<>();
    for (String name : names) {
      List<String> parts =
          new ArrayList<>(
              CollectionConverters.asJava(
                  Errors.orThrow(
                      () -> session.sessionState().sqlParser().parseMultipartIdentifier(name))));
      List<String> schema = List.of(defaults.defaultCatalog(), defaults.defaultDatabase());
      parts.addAll(0, schema.subList(0, Math.max(0, 3 - parts.size())));
      qualified.add(parts);
    }
    return qualified;
  }

  List<String> name() {
    return CollectionConverters.asJava(definition.identifier().nameParts());
  }

  /** Returns the catalog's record if Spark's own writer stores the table as files, or else null. */
  CatalogTable plainFiles(SparkSession session) {
    return stored instanceof V1Table it
            && it.catalogTable()
                .provider()
                .exists(format -> Source.named(format, session).adapter() == SourceAdapter.FILES)
        ? it.catalogTable()
        : null;
  }

  /**
   * Throws if this is a streaming table with files that a stream's log would hide. When the flow
   * starts, Spark has already created that log.
   */
  public void refuseToHideFiles(SparkSession session) {
    CatalogTable files = plainFiles(session);
    if (definition.isStreamingTable() && !isFullRefresh && files != null) {
      new StreamLog(new Path(files.location()), session.sessionState().newHadoopConf())
          .refuseToHideFiles(Option.apply(files), session);
    }
  }
}
