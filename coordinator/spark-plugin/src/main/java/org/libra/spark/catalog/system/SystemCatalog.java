package org.libra.spark.catalog.system;

import java.util.List;
import java.util.Map;
import java.util.function.Function;
import org.apache.spark.sql.catalyst.analysis.NoSuchTableException;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.NamespaceChange;
import org.apache.spark.sql.connector.catalog.SupportsNamespaces;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.connector.catalog.TableChange;
import org.apache.spark.sql.util.CaseInsensitiveStringMap;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.CatalogRefusal;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.common.Errors;

/**
 * Lets Spark's own SHOW and DESCRIBE commands work on system tables. Spark's catalog manager does
 * not know this catalog, because {@code libra.t} would then miss the table of a schema {@code
 * libra}.
 *
 * @param tables creates the table of a definition
 */
public record SystemCatalog(Function<Definition, SystemTable> tables)
    implements TableCatalog, SupportsNamespaces {
  public static final String NAME = "libra";

  /** The schemas of the catalog {@link #NAME}, sorted by name. */
  public static final List<String> SCHEMAS =
      List.of(Definition.INFORMATION_SCHEMA, Definition.SYSTEM);

  /** Returns whether a name means the catalog of Libra. A configured catalog of that name wins. */
  public static boolean isNamed(String name, SparkSession session) {
    return name.equalsIgnoreCase(NAME)
        && Catalogs.names(session).stream().noneMatch(NAME::equalsIgnoreCase);
  }

  /** Returns whether a schema has system tables. A catalog's own schema of that name wins. */
  public static boolean isSystemSchema(String catalog, List<String> schema, SparkSession session) {
    if (schema.size() != 1) {
      return false;
    } else if (isNamed(catalog, session)) {
      return SCHEMAS.stream().anyMatch(schema.get(0)::equalsIgnoreCase);
    }
    return schema.get(0).equalsIgnoreCase(Definition.INFORMATION_SCHEMA)
        && CatalogAdapter.of(catalog, session) != CatalogAdapter.NONE
        && !hasSchema(catalog, schema.get(0), session);
  }

  /** Returns whether a catalog of Spark shows this thread's user a top-level schema. */
  public static boolean hasSchema(String catalog, String schema, SparkSession session) {
    try {
      return Catalogs.get(catalog, session) instanceof SupportsNamespaces schemas
          && schemas.namespaceExists(new String[] {schema});
    } catch (RuntimeException error) {
      if (CatalogRefusal.in(error).isEmpty()) {
        throw error;
      }
      return false;
    }
  }

  /** Returns the error for any use of an object other than a query, SHOW and DESCRIBE. */
  public static RuntimeException refuse(String object) {
    return Errors.raise(
        "LIBRA_UNSUPPORTED_ON_SYSTEM_TABLE",
        "0A000",
        object
            + " is a system table or schema. It supports only queries, SHOW and DESCRIBE, with its"
            + " qualified name. For a cache, a stream or a change, first copy its rows into a"
            + " table.");
  }

  @Override
  public String name() {
    return NAME;
  }

  @Override
  public void initialize(String name, CaseInsensitiveStringMap options) {}

  @Override
  public String[][] listNamespaces() {
    return SCHEMAS.stream().map(it -> new String[] {it}).toArray(String[][]::new);
  }

  @Override
  public String[][] listNamespaces(String[] parent) {
    return parent.length == 0 ? listNamespaces() : new String[0][];
  }

  @Override
  public Map<String, String> loadNamespaceMetadata(String[] schema) {
    return Map.of();
  }

  @Override
  public Identifier[] listTables(String[] schema) {
    return Definition.in(schema[0]).stream()
        .map(it -> Identifier.of(schema, it.name()))
        .toArray(Identifier[]::new);
  }

  @Override
  public Table loadTable(Identifier name) throws NoSuchTableException {
    return Definition.named(name.namespace()[0], name.name())
        .map(tables)
        .orElseThrow(() -> new NoSuchTableException(name));
  }

  @Override
  public Table alterTable(Identifier name, TableChange... changes) {
    throw refuse(name.toString());
  }

  @Override
  public boolean dropTable(Identifier name) {
    throw refuse(name.toString());
  }

  @Override
  public void renameTable(Identifier name, Identifier newName) {
    throw refuse(name.toString());
  }

  @Override
  public void createNamespace(String[] schema, Map<String, String> properties) {
    throw refuse(schema[0]);
  }

  @Override
  public void alterNamespace(String[] schema, NamespaceChange... changes) {
    throw refuse(schema[0]);
  }

  @Override
  public boolean dropNamespace(String[] schema, boolean cascade) {
    throw refuse(schema[0]);
  }
}
