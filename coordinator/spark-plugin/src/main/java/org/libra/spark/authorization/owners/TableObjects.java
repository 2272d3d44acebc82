package org.libra.spark.authorization.owners;

import java.util.List;
import java.util.Locale;
import java.util.Set;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.connector.write.RowLevelOperationTable;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.NameRules;
import org.libra.spark.catalog.TableEntries;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.grants.Grants;
import scala.Option;

/**
 * Maps a table name to the object on which privileges are checked, and finds its owner. With Delta
 * and Iceberg, a name can also mean a directory, or a branch or metadata table of another table.
 */
public final class TableObjects {
  /** The formats that Delta accepts before a path, as in {@code delta.`/directory`}. */
  private static final Set<String> FORMATS = Set.of("delta", "iceberg", "parquet");

  private TableObjects() {}

  /**
   * Returns the table or path on which the privileges for this name are checked.
   *
   * @param loaded the table from the catalog; null if it was not loaded
   */
  public static Securable of(CatalogPlugin catalog, Identifier name, Table loaded) {
    Table table = loaded instanceof RowLevelOperationTable changed ? changed.table() : loaded;
    TableFormats.DeltaTable delta = TableFormats.deltaTable(table);
    if (delta != null && delta.entry().isEmpty()) {
      return Securable.path(delta.directory());
    }
    String directory = delta == null ? directory(catalog, name) : null;
    if (directory != null) {
      return Securable.path(directory);
    }
    CatalogTable entry = TableEntries.of(table);
    if (entry != null && entry.identifier().catalog().exists(catalog.name()::equalsIgnoreCase)) {
      return of(catalog, entry);
    }
    Securable object = Securable.table(catalog, name, null);
    TableFormats.IcebergTable iceberg = TableFormats.baseIcebergTable(table);
    if (iceberg == null) {
      return table == null
          ? object
          : withOwner(
              object, catalog, table.properties().get(TableCatalog.PROP_OWNER), idOf(table));
    }
    List<String> parent = object.parent().name();
    // A metadata table or branch, such as orders.snapshots, uses the privileges of its base table.
    boolean isPart = String.join(".", parent).equalsIgnoreCase(iceberg.name());
    return withOwner(
        isPart ? new Securable(Securable.Kind.TABLE, parent, "") : object,
        catalog,
        iceberg.properties().get(TableCatalog.PROP_OWNER),
        "");
  }

  /** Returns the table or view that a CatalogTable describes. */
  public static Securable of(CatalogTable entry, SparkSession session) {
    if (IcebergViews.isDescription(entry)) {
      return IcebergViews.objectOf(entry);
    }
    TableIdentifier name = entry.identifier();
    // A catalog without a name has no adapter, and no grants.
    String catalog = TableEntries.catalogOf(entry, session).orElse("");
    CatalogTable qualified =
        name.database().isDefined()
            ? entry
            : CaseClass.copy(
                entry, "identifier", session.sessionState().catalog().qualifyIdentifier(name));
    return Catalogs.find(catalog, session)
        .map(it -> of(it, qualified))
        .orElseGet(
            () ->
                Securable.catalogObject(
                    Securable.Kind.TABLE,
                    List.of(catalog, qualified.database(), name.table()),
                    null));
  }

  private static Securable of(CatalogPlugin catalog, CatalogTable entry) {
    Securable object =
        CatalogAdapter.extendsMetastore(catalog)
            ? inMetastore(entry.identifier(), null)
            : Securable.table(
                catalog,
                Identifier.of(new String[] {entry.database()}, entry.identifier().table()),
                null);
    return withOwner(object, catalog, owner(entry), idOf(entry));
  }

  /** Returns a table of Spark's own catalog. The name must have a schema; the owner may be null. */
  public static Securable inMetastore(TableIdentifier table, String owner) {
    String catalog =
        table
            .catalog()
            .filterNot(Catalogs.SESSION_CATALOG::equalsIgnoreCase)
            .getOrElse(() -> Catalogs.SESSION_CATALOG);
    List<String> name = List.of(catalog, table.database().get(), table.table());
    return Securable.catalogObject(
        Securable.Kind.TABLE, NameRules.METASTORE.canonical(name), owner);
  }

  /**
   * Spark reports an owner also if the catalog has none. So the adapter decides whom to believe.
   */
  private static Securable withOwner(
      Securable table, CatalogPlugin catalog, String reported, String id) {
    return switch (CatalogAdapter.of(catalog).tableOwners) {
      case CATALOG -> table.withOwner(reported);
      case LIBRA -> table.withOwner(Grants.current().recordedOwner(table, id));
      case NOBODY -> table;
    };
  }

  /**
   * Returns an id that distinguishes a table from earlier ones of the same name; empty if there is
   * none.
   */
  static String idOf(Table table) {
    CatalogTable entry = TableEntries.of(table);
    return entry == null ? "" : idOf(entry);
  }

  /** Unity's connector passes on the time of creation for tables of all formats. */
  private static String idOf(CatalogTable entry) {
    return Long.toString(entry.createTime());
  }

  /**
   * Returns the directory of a path identifier, such as {@code delta.`/directory`}; null for a
   * catalog table name.
   */
  public static String directory(CatalogPlugin catalog, Identifier name) {
    if (TableFormats.isIcebergObject(catalog)) {
      return TableFormats.icebergDirectory(name);
    }
    boolean isPath =
        CatalogAdapter.of(catalog) != CatalogAdapter.JDBC
            && name.name().contains("/")
            && FORMATS.contains(String.join(".", name.namespace()).toLowerCase(Locale.ROOT));
    return isPath ? name.name() : null;
  }

  /**
   * Returns whether a name should be looked up in Spark's metastore. If Iceberg's catalog replaces
   * {@code spark_catalog}, it can have tables that the metastore does not know.
   */
  public static boolean isInMetastore(
      CatalogPlugin catalog, Identifier name, SessionCatalog metastore) {
    if (!CatalogAdapter.extendsMetastore(catalog) || name.namespace().length != 1) {
      return false;
    }
    CatalogAdapter adapter = CatalogAdapter.of(catalog);
    // A table in a separate Iceberg catalog hides the metastore's table of the same name.
    return !adapter.isIceberg()
        || (metastore.tableExists(Catalogs.inMetastore(name))
            && (adapter == CatalogAdapter.ICEBERG_HIVE
                || !TableFormats.icebergPartOf(catalog).tableExists(name)));
  }

  /**
   * Returns the owner of a table. For Iceberg, the owner comes from a table property, because the
   * metastore only records the user that runs Spark.
   */
  public static String owner(CatalogTable table) {
    return isIcebergTableOrView(table)
        ? table.properties().getOrElse(TableCatalog.PROP_OWNER, table::owner)
        : table.owner();
  }

  /**
   * Returns the user whose privileges apply to a view's query. If the result is null or empty, the
   * reader's privileges apply.
   */
  public static String userOfView(CatalogTable view) {
    // Trust the owner of an Iceberg view only if the owner property and the metastore agree. Users
    // can set the property, and the metastore keeps the old owner when another user replaces the
    // view.
    boolean isCertain =
        !isIcebergTableOrView(view)
            || view.properties().get(TableCatalog.PROP_OWNER).contains(view.owner());
    return isCertain ? view.owner() : null;
  }

  static boolean isIcebergTableOrView(CatalogTable table) {
    return table
        .properties()
        .get("table_type")
        .exists(type -> type.toLowerCase(Locale.ROOT).startsWith("iceberg"));
  }

  /**
   * Returns the table stored in this directory; null if none is found. A metastore cannot search by
   * directory, so this finds only tables at their default location.
   */
  public static CatalogTable inDirectory(String directory, SessionCatalog catalog) {
    try {
      Path path = new Path(directory);
      String above = path.getParent().getName();
      String schema = above.endsWith(".db") ? above.substring(0, above.length() - 3) : "default";
      CatalogTable table =
          catalog.getTableMetadata(new TableIdentifier(path.getName(), Option.apply(schema)));
      return new Path(table.location()).equals(path) ? table : null;
    } catch (Exception notThere) {
      return null;
    }
  }
}
