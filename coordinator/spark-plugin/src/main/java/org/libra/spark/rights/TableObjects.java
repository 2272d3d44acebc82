package org.libra.spark.rights;

import java.util.List;
import java.util.Locale;
import java.util.Set;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.connector.catalog.ViewCatalog;
import org.apache.spark.sql.connector.write.RowLevelOperationTable;
import org.libra.spark.common.Catalogs;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.grants.Securable;
import scala.Option;

/**
 * Maps a table name to the object on which rights are checked, and finds its owner. With Delta and
 * Iceberg, a name can also mean a folder, or a branch or metadata table of another table.
 */
final class TableObjects {
  /** The formats that Delta accepts before a path, as in {@code delta.`/folder`}. */
  private static final Set<String> FORMATS = Set.of("delta", "iceberg", "parquet");

  private TableObjects() {}

  /**
   * Returns the table or path on which the rights for this name are checked.
   *
   * @param loaded the table from the catalog; null if it was not loaded
   */
  static Securable of(CatalogPlugin catalog, Identifier name, Table loaded) {
    Table table = loaded instanceof RowLevelOperationTable changed ? changed.table() : loaded;
    TableFormats.DeltaTable delta = TableFormats.deltaTable(table);
    if (delta != null) {
      return delta.entry().isEmpty()
          ? Securable.path(delta.folder())
          : Securable.table(catalog, name, delta.entry().get().owner());
    }
    String folder = folder(catalog, name);
    if (folder != null) {
      return Securable.path(folder);
    }
    TableFormats.IcebergTable iceberg = TableFormats.baseIcebergTable(table);
    if (iceberg == null) {
      String owner = table == null ? null : table.properties().get(TableCatalog.PROP_OWNER);
      return Securable.table(catalog, name, owner);
    }
    Securable object =
        Securable.table(catalog, name, iceberg.properties().get(TableCatalog.PROP_OWNER));
    List<String> parent = object.parent().name();
    // A metadata table or branch, such as orders.snapshots, uses the rights of its base table.
    boolean isPart = String.join(".", parent).equalsIgnoreCase(iceberg.name());
    return isPart ? new Securable(Securable.Kind.TABLE, parent, object.owner()) : object;
  }

  /**
   * Returns the folder of a path identifier, such as {@code delta.`/folder`}; null for a catalog
   * table name.
   */
  static String folder(CatalogPlugin catalog, Identifier name) {
    if (TableFormats.isIcebergObject(catalog)) {
      return TableFormats.icebergFolder(name);
    }
    boolean isPath =
        name.name().contains("/")
            && FORMATS.contains(String.join(".", name.namespace()).toLowerCase(Locale.ROOT));
    return isPath ? name.name() : null;
  }

  /**
   * Returns whether a name should be looked up in Spark's metastore. If Iceberg's catalog replaces
   * {@code spark_catalog}, it can have tables that the metastore does not know.
   */
  static boolean isInMetastore(CatalogPlugin catalog, Identifier name, SessionCatalog metastore) {
    return catalog.name().equals(Catalogs.SESSION_CATALOG)
        && name.namespace().length == 1
        && (!TableFormats.isIcebergObject(catalog)
            || metastore.tableExists(Catalogs.inMetastore(name)));
  }

  /**
   * Returns the owner of a table. For Iceberg, the owner comes from a table property, because the
   * metastore only records the user that runs Spark.
   */
  static String owner(CatalogTable table) {
    return isIcebergTableOrView(table)
        ? table.properties().getOrElse(TableCatalog.PROP_OWNER, table::owner)
        : table.owner();
  }

  /**
   * Returns the user whose rights apply to a view's query. If the result is null or empty, the
   * reader's rights apply.
   */
  static String userOfView(CatalogTable view) {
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

  static String ownerOfView(ViewCatalog catalog, Identifier view) {
    return TableFormats.viewProperties(catalog, view).get(TableCatalog.PROP_OWNER);
  }

  /**
   * Returns the table stored in this folder; null if none is found. A metastore cannot search by
   * folder, so this finds only tables at their default location.
   */
  static CatalogTable inFolder(String folder, SessionCatalog catalog) {
    try {
      Path path = new Path(folder);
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
