package org.libra.spark.catalog;

import java.util.Arrays;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Stream;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.analysis.NoSuchNamespaceException;
import org.apache.spark.sql.catalyst.analysis.NoSuchTableException;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.CatalogTableType;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.catalyst.util.CharVarcharUtils;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.SupportsNamespaces;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.connector.catalog.V1Table;
import org.apache.spark.sql.types.StructField;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.TableFormats;
import scala.Option;

/**
 * Finds the {@link CatalogTable} of a file-based or Delta table, in the metastore or in any other
 * catalog.
 */
public final class TableEntries {
  private TableEntries() {}

  /** Asks the catalog in the name, or else Spark's own. Returns null if it has no such table. */
  public static CatalogTable load(TableIdentifier name, SparkSession session) {
    CatalogPlugin catalog =
        Catalogs.get(name.catalog().getOrElse(() -> Catalogs.SESSION_CATALOG), session);
    SessionCatalog metastore = session.sessionState().catalog();
    try {
      if (CatalogAdapter.extendsMetastore(catalog) || name.database().isEmpty()) {
        CatalogTable raw = loadRaw(name, metastore);
        return CaseClass.copy(
            raw, "schema", CharVarcharUtils.replaceCharVarcharWithStringInSchema(raw.schema()));
      }
      return catalog instanceof TableCatalog tables
          ? of(tables.loadTable(Identifier.of(new String[] {name.database().get()}, name.table())))
          : null;
    } catch (NoSuchNamespaceException | NoSuchTableException missing) {
      return null;
    }
  }

  /** Like {@code getTableRawMetadata}, which makes three calls in Spark 4.1. */
  public static CatalogTable loadRaw(TableIdentifier table, SessionCatalog metastore)
      throws NoSuchNamespaceException, NoSuchTableException {
    TableIdentifier name = metastore.qualifyIdentifier(table);
    return withFullName(
        metastore.externalCatalog().getTable(name.database().get(), name.table()), metastore);
  }

  /** Loads a table without the catalog's cache. */
  public static Table reload(TableCatalog catalog, Identifier name) throws NoSuchTableException {
    // Iceberg's session catalog forwards invalidateTable to Spark's own, which rejects names such
    // as hr.pay.files.
    boolean isOnlyForIceberg = isIcebergSessionCatalog(catalog) && name.namespace().length != 1;
    (isOnlyForIceberg ? TableFormats.icebergPartOf(catalog) : catalog).invalidateTable(name);
    return catalog.loadTable(name);
  }

  private static boolean isIcebergSessionCatalog(CatalogPlugin catalog) {
    return CatalogAdapter.extendsMetastore(catalog) && CatalogAdapter.of(catalog).isIceberg();
  }

  /** Returns whether a DROP deletes the table's files. Hive 4 stores such tables as external. */
  public static boolean ownsFiles(CatalogTable table) {
    return table.storage().locationUri().isDefined()
        && (table.tableType() == CatalogTableType.MANAGED()
            || (isSet(table, "TRANSLATED_TO_EXTERNAL") && isSet(table, "external.table.purge")));
  }

  private static boolean isSet(CatalogTable table, String property) {
    return table.properties().get(property).exists("true"::equalsIgnoreCase);
  }

  /** Adds the catalog to the name in a record of the metastore. */
  public static CatalogTable withFullName(CatalogTable record, SessionCatalog metastore) {
    return CaseClass.copy(record, "identifier", metastore.qualifyIdentifier(record.identifier()));
  }

  /**
   * Lists the tables of a schema. In place of Spark's catalog, Iceberg would omit its own tables.
   */
  public static Set<Identifier> list(TableCatalog catalog, String[] namespace)
      throws NoSuchNamespaceException {
    Set<Identifier> names = new LinkedHashSet<>(List.of(catalog.listTables(namespace)));
    if (isIcebergSessionCatalog(catalog)) {
      TableCatalog iceberg = TableFormats.icebergPartOf(catalog);
      if (((SupportsNamespaces) iceberg).namespaceExists(namespace)) {
        names.addAll(List.of(iceberg.listTables(namespace)));
      }
    }
    return names;
  }

  /**
   * Returns the {@link CatalogTable} of a loaded Delta or V1 table; null for other tables, and for
   * a Delta table that is addressed by its path.
   */
  public static CatalogTable of(Table table) {
    TableFormats.DeltaTable delta = TableFormats.deltaTable(table);
    if (delta != null) {
      return delta.entry().getOrElse(() -> null);
    }
    return table instanceof V1Table files ? files.catalogTable() : null;
  }

  /**
   * Returns the catalog of a table; empty if no catalog has it. If the entry names no catalog, this
   * searches all catalogs for the same data under the same name.
   */
  public static Optional<String> catalogOf(CatalogTable entry, SparkSession session) {
    TableIdentifier name = entry.identifier();
    if (name.catalog().isDefined()) {
      return Optional.of(name.catalog().get());
    }
    return Stream.concat(Stream.of(Catalogs.SESSION_CATALOG), Catalogs.names(session).stream())
        .distinct()
        .filter(catalog -> isIn(catalog, entry, session))
        .findFirst();
  }

  private static boolean isIn(String catalog, CatalogTable entry, SparkSession session) {
    TableIdentifier name = entry.identifier();
    try {
      CatalogTable found =
          load(new TableIdentifier(name.table(), name.database(), Option.apply(catalog)), session);
      return found != null
          && found.storage().locationUri().equals(entry.storage().locationUri())
          && found.viewText().equals(entry.viewText());
    } catch (Exception unavailable) {
      return false;
    }
  }

  /** Returns whether a table still exists with this layout. Appended columns are allowed. */
  public static boolean hasSameLayout(CatalogTable planned, SparkSession session) {
    CatalogTable present = load(planned.identifier(), session);
    int columns = planned.dataSchema().size();
    return present != null && layout(present, columns).equals(layout(planned, columns));
  }

  /**
   * Returns a table's location, format, partitioning, bucketing and first {@code columns} data
   * columns.
   */
  private static List<Object> layout(CatalogTable table, int columns) {
    StructField[] first =
        Arrays.stream(table.dataSchema().fields()).limit(columns).toArray(StructField[]::new);
    return List.of(
        table.storage().locationUri(),
        table.provider(),
        new StructType(first).catalogString().toLowerCase(Locale.ROOT),
        table.partitionColumnNames(),
        table.bucketSpec());
  }
}
