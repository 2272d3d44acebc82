package org.libra.spark.authorization.pipelines;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.pipelines.graph.DataflowGraph;
import org.apache.spark.sql.pipelines.graph.Table;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.request.Caller;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Makes the user of a pipeline the owner of the tables that it creates in a catalog of Iceberg.
 * CREATE TABLE passes the property {@code owner} to the catalog, but a pipeline does not.
 */
final class NewTableOwners {
  /**
   * A property that makes a write fail unless its table is new: Iceberg ignores it in a CREATE, and
   * refuses it in an ALTER. So a run cannot take over a table that another user has created first.
   */
  private static final Map<String, String> ONLY_IF_NEW = Map.of("identifier-fields", "[]");

  private NewTableOwners() {}

  /** Returns a copy of the graph in which the new tables have the current user as their owner. */
  static DataflowGraph addTo(DataflowGraph graph, SparkSession session) {
    String user = Caller.current().name();
    if (user.isEmpty()) {
      return graph;
    }
    List<Table> tables =
        CollectionConverters.asJava(graph.tables()).stream()
            .map(it -> isNewInIcebergCatalog(it.identifier(), session) ? withOwner(it, user) : it)
            .toList();
    return CaseClass.copy(graph, "tables", CollectionConverters.asScala(tables).toList());
  }

  private static boolean isNewInIcebergCatalog(TableIdentifier table, SparkSession session) {
    // Skip spark_catalog: it can also have tables of other formats, which would accept ONLY_IF_NEW.
    if (table.catalog().forall("spark_catalog"::equalsIgnoreCase)) {
      return false;
    }
    CatalogPlugin catalog = session.sessionState().catalogManager().catalog(table.catalog().get());
    Identifier name = Identifier.of(new String[] {table.database().get()}, table.table());
    return CatalogAdapter.of(catalog).isIceberg() && !((TableCatalog) catalog).tableExists(name);
  }

  private static Table withOwner(Table table, String user) {
    Map<String, String> properties = new HashMap<>(CollectionConverters.asJava(table.properties()));
    properties.putAll(ONLY_IF_NEW);
    properties.putIfAbsent(TableCatalog.PROP_OWNER, user);
    var immutable = scala.collection.immutable.Map.from(CollectionConverters.asScala(properties));
    return CaseClass.copy(table, "properties", immutable);
  }
}
