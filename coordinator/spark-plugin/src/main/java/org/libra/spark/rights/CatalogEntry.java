package org.libra.spark.rights;

import java.util.Objects;
import org.apache.spark.sql.AnalysisException;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.analysis.NoSuchNamespaceException;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.NamespaceChange;
import org.apache.spark.sql.connector.catalog.SupportsNamespaces;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.connector.catalog.TableChange;
import org.apache.spark.sql.connector.catalog.ViewCatalog;
import org.libra.spark.common.Catalogs;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.grants.Securable;

/**
 * A schema, table or view, and the place where its catalog stores the owner. Checks no rights.
 *
 * @param table the name as the catalog spells it; null for a schema
 * @param inMetastore the record in Spark's own catalog; null if it has none
 * @param owner empty if the catalog records none
 */
public record CatalogEntry(
    Securable object,
    CatalogPlugin catalog,
    Identifier table,
    CatalogTable inMetastore,
    String owner) {

  /** Reads an entry. Throws Spark's own error if there is no such object. */
  public static CatalogEntry load(Securable object, SparkSession session) {
    CatalogPlugin catalog = Catalogs.get(object.name().get(0), session);
    try {
      if (object.kind() == Securable.Kind.SCHEMA) {
        ((SupportsNamespaces) catalog).loadNamespaceMetadata(Catalogs.namespace(object.name()));
        return new CatalogEntry(
            object,
            catalog,
            null,
            null,
            Objects.toString(RecordSchemaOwner.ownerOf(object, session), ""));
      }
      Identifier table = CatalogLookupResult.spelled(catalog, object);
      SessionCatalog metastore = session.sessionState().catalog();
      if (TableObjects.isInMetastore(catalog, table, metastore)) {
        CatalogTable record = metastore.getTableRawMetadata(Catalogs.inMetastore(table));
        return new CatalogEntry(object, catalog, table, record, TableObjects.owner(record));
      }
      String owner = CatalogLookupResult.ownerOfTable(catalog, table, session);
      return new CatalogEntry(object, catalog, table, null, Objects.toString(owner, ""));
    } catch (AnalysisException missing) {
      throw Errors.throwUnchecked(missing);
    }
  }

  public boolean isView() {
    return inMetastore != null
        ? inMetastore.viewText().isDefined()
        : table != null && catalog instanceof ViewCatalog views && views.viewExists(table);
  }

  /** Returns the kind and the name, as they follow {@code ALTER}. */
  public String inSql() {
    return (isView() ? "VIEW" : object.kind()) + " " + object.fullName();
  }

  /** Stores another owner. Throws if the catalog does not keep it. */
  public void setOwner(String user, SparkSession session) {
    try {
      if (table == null) {
        ((SupportsNamespaces) catalog)
            .alterNamespace(
                Catalogs.namespace(object.name()),
                NamespaceChange.setProperty(RecordSchemaOwner.OWNER, user),
                NamespaceChange.setProperty(SupportsNamespaces.PROP_OWNER, user));
      } else if (inMetastore != null && !TableObjects.isIcebergTableOrView(inMetastore)) {
        // Write the record that was checked, even if somebody has replaced the view since.
        session.sessionState().catalog().alterTable(CaseClass.copy(inMetastore, "owner", user));
      } else {
        setOwnerProperty(user, session);
      }
    } catch (NoSuchNamespaceException error) {
      // A REST catalog that cannot alter schemas answers "not found". The check below tells which
      // it is.
    } catch (AnalysisException dropped) {
      throw Errors.throwUnchecked(dropped);
    }
    PresentOwners.forget();
    if (!load(object, session).owner().equals(user)) {
      throw unsupported(
          "The catalog did not store the new owner of " + object + ". Use GRANT" + " OWN.");
    }
  }

  private void setOwnerProperty(String user, SparkSession session) throws AnalysisException {
    if (inMetastore != null && !TableFormats.isIcebergObject(catalog)) {
      throw unsupported(object + " is managed by Iceberg. Refer to it through an Iceberg catalog.");
    }
    if (!isView()) {
      ((TableCatalog) catalog)
          .alterTable(table, TableChange.setProperty(TableCatalog.PROP_OWNER, user));
      return;
    }
    TableFormats.setViewProperty(catalog, table, TableCatalog.PROP_OWNER, user);
    if (inMetastore != null) {
      // See TableObjects.userOfView.
      setOwnerInMetastore(inMetastore.identifier(), user, session);
    }
  }

  static void setOwnerInMetastore(TableIdentifier name, String user, SparkSession session) {
    SessionCatalog metastore = session.sessionState().catalog();
    Errors.orThrow(
        () ->
            metastore.alterTable(
                CaseClass.copy(metastore.getTableRawMetadata(name), "owner", user)));
    PresentOwners.forget();
  }

  private static RuntimeException unsupported(String message) {
    return Errors.raise("UNSUPPORTED_FEATURE.TABLE_OPERATION", "0A000", message);
  }
}
