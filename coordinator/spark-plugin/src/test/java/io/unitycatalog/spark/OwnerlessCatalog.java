package io.unitycatalog.spark;

import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.analysis.NoSuchNamespaceException;
import org.apache.spark.sql.catalyst.analysis.NoSuchTableException;
import org.apache.spark.sql.catalyst.analysis.TableAlreadyExistsException;
import org.apache.spark.sql.catalyst.catalog.CatalogStorageFormat;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.CatalogTableType;
import org.apache.spark.sql.connector.catalog.CatalogV2Util;
import org.apache.spark.sql.connector.catalog.Column;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.NamespaceChange;
import org.apache.spark.sql.connector.catalog.SupportsNamespaces;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.connector.catalog.TableChange;
import org.apache.spark.sql.connector.catalog.V1Table;
import org.apache.spark.sql.connector.expressions.Transform;
import org.apache.spark.sql.types.StructType;
import org.apache.spark.sql.util.CaseInsensitiveStringMap;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.CaseClass;
import scala.Option;

/** A catalog in memory, which all sessions share. It stores no owners. */
@SuppressWarnings("deprecation")
public class OwnerlessCatalog implements TableCatalog, SupportsNamespaces {
  /** The description of a table with this name does not name its catalog. */
  public static final String WITHOUT_CATALOG = "anonymous";

  /** Counts the calls of {@link #loadTable}. */
  public static final AtomicLong LOADS = new AtomicLong();

  private record Entry(StructType columns, Map<String, String> properties, long createdAt) {}

  private static final Map<String, Map<String, Map<String, Entry>>> BY_DIRECTORY =
      new ConcurrentHashMap<>();
  private static final AtomicLong CLOCK = new AtomicLong();

  private String name;
  private Map<String, Map<String, Entry>> schemas;

  private Map<String, Entry> tables(String[] schema) {
    return schemas.getOrDefault(String.join(".", schema), new HashMap<>());
  }

  @Override
  public void initialize(String name, CaseInsensitiveStringMap options) {
    this.name = name;
    schemas =
        BY_DIRECTORY.computeIfAbsent(options.get("directory"), it -> new ConcurrentHashMap<>());
  }

  @Override
  public String name() {
    return name;
  }

  @Override
  public Table loadTable(Identifier table) throws NoSuchTableException {
    LOADS.incrementAndGet();
    Entry entry = tables(table.namespace()).get(table.name());
    if (entry == null) {
      throw new NoSuchTableException(table);
    }
    var location = java.net.URI.create(entry.properties().get(TableCatalog.PROP_LOCATION));
    return new V1Table(
        CaseClass.create(
            CatalogTable.class,
            Map.of(
                "identifier",
                    new TableIdentifier(
                        table.name(),
                        Option.apply(table.namespace()[0]),
                        Option.apply(table.name().equals(WITHOUT_CATALOG) ? null : name)),
                "tableType", CatalogTableType.MANAGED(),
                "storage",
                    CaseClass.copy(
                        CatalogStorageFormat.empty(), "locationUri", Option.apply(location)),
                "schema", entry.columns(),
                "provider", Option.apply(entry.properties().get(PROP_PROVIDER)),
                "createTime", entry.createdAt())));
  }

  @Override
  public Table createTable(
      Identifier table, Column[] columns, Transform[] partitions, Map<String, String> properties) {
    tables(table.namespace())
        .put(
            table.name(),
            new Entry(
                CatalogV2Util.v2ColumnsToStructType(columns), properties, CLOCK.incrementAndGet()));
    return Errors.orThrow(() -> loadTable(table));
  }

  @Override
  public Identifier[] listTables(String[] schema) {
    return tables(schema).keySet().stream()
        .map(it -> Identifier.of(schema, it))
        .toArray(Identifier[]::new);
  }

  @Override
  public boolean dropTable(Identifier table) {
    return tables(table.namespace()).remove(table.name()) != null;
  }

  @Override
  public void renameTable(Identifier from, Identifier to) throws TableAlreadyExistsException {
    if (tableExists(to)) {
      throw new TableAlreadyExistsException(to);
    }
    tables(to.namespace()).put(to.name(), tables(from.namespace()).remove(from.name()));
  }

  @Override
  public Table alterTable(Identifier table, TableChange... changes) {
    throw new UnsupportedOperationException();
  }

  @Override
  public String[][] listNamespaces() {
    return schemas.keySet().stream().map(it -> new String[] {it}).toArray(String[][]::new);
  }

  @Override
  public String[][] listNamespaces(String[] parent) {
    throw new UnsupportedOperationException();
  }

  @Override
  public Map<String, String> loadNamespaceMetadata(String[] schema)
      throws NoSuchNamespaceException {
    if (!schemas.containsKey(String.join(".", schema))) {
      throw new NoSuchNamespaceException(schema);
    }
    return Map.of();
  }

  @Override
  public void createNamespace(String[] schema, Map<String, String> properties) {
    schemas.putIfAbsent(schema[0], new ConcurrentHashMap<>());
  }

  @Override
  public void alterNamespace(String[] schema, NamespaceChange... changes) {
    throw new UnsupportedOperationException();
  }

  @Override
  public boolean dropNamespace(String[] schema, boolean cascade) {
    return schemas.remove(schema[0]) != null;
  }
}
