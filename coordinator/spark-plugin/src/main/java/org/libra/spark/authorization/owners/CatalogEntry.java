package org.libra.spark.authorization.owners;

import java.util.Objects;
import java.util.Optional;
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
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.connector.catalog.TableChange;
import org.apache.spark.sql.connector.catalog.ViewCatalog;
import org.libra.spark.cache.StatementLookups;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.CatalogRefusal;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.TableEntries;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.grants.Grants;

/**
 * A schema, table or view, and the place where its catalog stores the owner. Checks no privileges.
 *
 * @param object has the canonical name
 * @param table the name as the catalog spells it; null for a schema
 * @param inMetastore the record in Spark's own catalog; null if it has none
 * @param owner empty if the object has none
 * @param recordId the id that Libra's record of the owner must have; null if Libra keeps none
 */
public record CatalogEntry(
    Securable object,
    CatalogPlugin catalog,
    Identifier table,
    CatalogTable inMetastore,
    String owner,
    boolean isView,
    String recordId) {

  /** Reads an entry. Throws Spark's own error if there is no such object. */
  public static CatalogEntry load(Securable object, SparkSession session) {
    CatalogPlugin catalog = Catalogs.get(object.name().get(0), session);
    if (object.kind() == Securable.Kind.TABLE) {
      return load(catalog, Catalogs.identifier(object.name()), session);
    }
    Errors.orThrow(
        () ->
            ((SupportsNamespaces) catalog)
                .loadNamespaceMetadata(Catalogs.namespace(object.name())));
    String owner = Objects.toString(RecordSchemaOwner.ownerOf(object, session), "");
    boolean isRecorded = RecordSchemaOwner.storeOf(catalog) == CatalogAdapter.Owners.LIBRA;
    return new CatalogEntry(object, catalog, null, null, owner, false, isRecorded ? "" : null);
  }

  /** Reads the entry of a table or view. Throws Spark's own error if there is none. */
  public static CatalogEntry load(CatalogPlugin catalog, Identifier name, SparkSession session) {
    SessionCatalog metastore = session.sessionState().catalog();
    if (TableObjects.isInMetastore(catalog, name, metastore)) {
      CatalogTable record =
          Errors.orThrow(() -> metastore.getTableRawMetadata(Catalogs.inMetastore(name)));
      Securable table = TableObjects.of(record, session);
      return new CatalogEntry(
          table.withOwner(""),
          catalog,
          name,
          record,
          table.owner(),
          record.viewText().isDefined(),
          null);
    }
    CatalogAdapter adapter = CatalogAdapter.of(catalog);
    try {
      // Another session may have changed the owner of a table that this catalog has cached.
      Table loaded = TableEntries.reload((TableCatalog) catalog, name);
      Securable table = TableObjects.of(catalog, name, loaded);
      String id =
          adapter.tableOwners == CatalogAdapter.Owners.LIBRA ? TableObjects.idOf(loaded) : null;
      return new CatalogEntry(table.withOwner(""), catalog, name, null, table.owner(), false, id);
    } catch (Exception error) {
      Securable object = Securable.table(catalog, name, null);
      if (CatalogRefusal.in(error).isPresent()) {
        throw Errors.throwUnchecked(error);
      }
      if (adapter.isIceberg()) {
        var view =
            TableFormats.icebergView(catalog, name).orElseThrow(() -> Errors.throwUnchecked(error));
        return new CatalogEntry(
            object,
            catalog,
            name,
            null,
            IcebergViews.ownerOf(object, view),
            true,
            IcebergViews.idOf(view.query(), view.context()));
      }
      if (catalog instanceof ViewCatalog views && views.viewExists(name)) {
        return new CatalogEntry(object, catalog, name, null, "", true, null);
      }
      throw Errors.throwUnchecked(error);
    }
  }

  /** Reads an entry; empty if the catalog says that there is no such object. */
  public static Optional<CatalogEntry> find(Securable object, SparkSession session) {
    try {
      return Optional.of(load(object, session));
    } catch (Exception error) {
      if (Catalogs.mayExist(error)) {
        throw error;
      }
      return Optional.empty();
    }
  }

  /** Returns whether {@link #setOwner} would change nothing. */
  public boolean hasStoredOwner(String user) {
    return user.equals(recordId == null ? owner : Grants.current().recordedOwner(object, recordId));
  }

  /** Returns the kind and the name, as they follow {@code ALTER}. */
  public String inSql() {
    return (isView() ? "VIEW" : object.kind()) + " " + object.fullName();
  }

  /** Stores another owner. Throws if the catalog does not keep it. */
  public void setOwner(String user, SparkSession session) {
    if (CatalogAdapter.of(catalog) == CatalogAdapter.NONE) {
      throw unsupported(
          "Libra has no adapter for the catalog "
              + catalog.name()
              + ", so its objects have no owners.");
    }
    if (recordId != null) {
      if (isView) {
        // Update the property too, or the old owner would return if Libra's record became invalid.
        TableFormats.setViewProperty(catalog, table, TableCatalog.PROP_OWNER, user);
      }
      RecordOwners.store(object, user, recordId);
      return;
    }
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
      // A REST catalog also answers "not found" if it cannot alter schemas. The reload below tells
      // that from a missing schema.
    } catch (AnalysisException dropped) {
      throw Errors.throwUnchecked(dropped);
    }
    StatementLookups.forgetAll();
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
      // A view's owner is trusted only if property and metastore agree: see
      // TableObjects.userOfView.
      setOwnerInMetastore(inMetastore.identifier(), user, session);
    }
  }

  static void setOwnerInMetastore(TableIdentifier name, String user, SparkSession session) {
    SessionCatalog metastore = session.sessionState().catalog();
    Errors.orThrow(
        () ->
            metastore.alterTable(
                CaseClass.copy(metastore.getTableRawMetadata(name), "owner", user)));
    StatementLookups.forgetAll();
  }

  private static RuntimeException unsupported(String message) {
    return Errors.raise("UNSUPPORTED_FEATURE.TABLE_OPERATION", "0A000", message);
  }
}
