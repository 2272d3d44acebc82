package org.libra.spark.authorization.privileges;

import java.util.List;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.libra.spark.authorization.owners.PresentOwners;
import org.libra.spark.authorization.owners.TableObjects;
import org.libra.spark.cache.StatementLookups;
import org.libra.spark.catalog.CatalogRefusal;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.objects.ObjectNames;
import org.libra.spark.catalog.objects.Privilege;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.request.Caller;

/** Adds the privileges on one table, view or schema, which is given by its name or its record. */
final class ObjectPrivileges {
  private final SparkSession session;
  private final RequiredPrivileges privileges;

  ObjectPrivileges(SparkSession session, RequiredPrivileges privileges) {
    this.session = session;
    this.privileges = privileges;
  }

  /** Adds the privileges for the table or view with this full name. The object need not exist. */
  void addByFullName(List<String> name, Demand demand, Caller caller) {
    Identifier identifier = Catalogs.identifier(name);
    CatalogPlugin catalog = Catalogs.get(name.get(0), session);
    int before = privileges.demanded();
    if (catalog instanceof TableCatalog) {
      addInCatalog(catalog, identifier, demand, caller);
    }
    if (privileges.demanded() == before) {
      // The lookup did not find the table, but a later table inherits the grants on its name.
      privileges.need(demand.privilege(), Securable.table(catalog, identifier, null), caller);
    }
  }

  /** Adds the privileges for a table or view in this catalog. The object need not exist. */
  void addInCatalog(CatalogPlugin catalog, Identifier identifier, Demand demand, Caller caller) {
    String directory = TableObjects.directory(catalog, identifier);
    if (directory != null) {
      addTableOrDirectory(Securable.path(directory), Privilege.OWN, caller);
      return;
    }
    if (PresentOwners.isInMetastore(catalog, identifier, session)) {
      addInMetastore(Catalogs.inMetastore(identifier), demand, caller);
      return;
    }
    Securable table = Securable.table(catalog, identifier, null);
    // The look-up of an ambiguous name could already reach a place that the user has chosen.
    if (privileges.catalogRules().refusesLookUp(table, caller)) {
      return;
    }
    boolean exists = demand.privilege() != null;
    try {
      if (exists) {
        table = PresentOwners.load(catalog, identifier, session);
      }
    } catch (Exception error) {
      if (CatalogRefusal.in(error).isPresent()) {
        throw error;
      }
      exists = Catalogs.mayExist(error);
    }
    addExistingOrNew(table, exists, demand, caller);
  }

  void addInMetastore(TableIdentifier named, Demand demand, Caller caller) {
    SessionCatalog catalog = catalog();
    // In a CREATE command, the name never refers to a temporary view: Spark ignores them there.
    boolean isTemporary =
        !demand.creates() && named.database().isEmpty() && catalog.isTempView(named);
    // A temporary view needs no privilege.
    if (isTemporary) {
      return;
    }
    TableIdentifier table = catalog.qualifyIdentifier(named);
    CatalogPlugin plugin = session.sessionState().catalogManager().v2SessionCatalog();
    String directory =
        TableObjects.directory(
            plugin, Identifier.of(new String[] {table.database().get()}, named.table()));
    if (directory != null) {
      privileges.paths().addPath(directory, caller);
      return;
    }
    String owner = null;
    boolean exists = demand.privilege() != null;
    try {
      owner = exists ? TableObjects.owner(StatementLookups.record(table, session)) : null;
    } catch (Exception error) {
      exists = Catalogs.mayExist(error);
    }
    addExistingOrNew(TableObjects.inMetastore(table, owner), exists, demand, caller);
  }

  private void addExistingOrNew(Securable object, boolean exists, Demand demand, Caller caller) {
    if (exists) {
      privileges.need(demand.privilege(), object, caller);
    } else if (demand.creates()) {
      privileges.lineage().add(object, Privilege.CREATE);
      privileges.needToCreate(object, caller);
    }
  }

  void addCatalogTable(CatalogTable table, Privilege privilege, Caller caller) {
    privileges.need(privilege, TableObjects.of(table, session), caller);
  }

  /** Requires a privilege on a table. A table that is addressed by its path needs PATH instead. */
  void addTableOrDirectory(Securable table, Privilege privilege, Caller caller) {
    boolean isDirectory = table.kind() == Securable.Kind.PATH;
    privileges.need(isDirectory ? Privilege.PATH : privilege, table, caller);
    if (isDirectory) {
      recordTableIn(table.fullName(), privilege);
    }
  }

  void recordTableIn(String directory, Privilege privilege) {
    // Find the table for the query history. Skip the lookup for internal plans of Delta and
    // Iceberg: there are many of them, and the history omits them.
    CatalogTable table =
        CallStack.isInDeltaOrIceberg() ? null : TableObjects.inDirectory(directory, catalog());
    if (table != null) {
      // A command on the directory cannot change the table's definition, so record at most MODIFY.
      privileges
          .lineage()
          .add(
              TableObjects.inMetastore(table.identifier(), null),
              privilege == Privilege.SELECT ? privilege : Privilege.MODIFY);
    }
  }

  void addDeltaTable(TableFormats.DeltaTable table, Privilege privilege, Caller caller) {
    if (table.entry().isDefined()) {
      addCatalogTable(table.entry().get(), privilege, caller);
    } else {
      addTableOrDirectory(Securable.path(table.directory()), privilege, caller);
    }
  }

  void addSchema(String name, Demand demand, Caller caller) {
    addSchema(List.of(Catalogs.SESSION_CATALOG, name), demand, caller);
  }

  void addSchema(List<String> name, Demand demand, Caller caller) {
    Securable.Kind kind = name.size() == 1 ? Securable.Kind.CATALOG : Securable.Kind.SCHEMA;
    Securable schema = new ObjectNames(session).object(kind, name);
    if (demand.creates()) {
      privileges.needToCreate(schema, caller);
    } else if (demand.privilege() != null) {
      privileges.need(demand.privilege(), schema, caller);
    }
  }

  private SessionCatalog catalog() {
    return session.sessionState().catalog();
  }
}
