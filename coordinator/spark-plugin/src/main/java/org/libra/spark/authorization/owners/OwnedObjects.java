package org.libra.spark.authorization.owners;

import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.SupportsNamespaces;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.connector.catalog.ViewCatalog;
import org.libra.spark.cache.StatementLookups;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.NameRules;
import org.libra.spark.catalog.TableEntries;
import org.libra.spark.catalog.UserCatalogs;
import org.libra.spark.catalog.objects.Privilege;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.common.Errors;
import org.libra.spark.grants.Grants;
import org.libra.spark.protocol.GrantMessages;
import org.libra.spark.session.settings.OperatorSession;
import scala.jdk.javaapi.CollectionConverters;

/** Finds the schemas, tables and views of one owner. No catalog has an index, so it reads all. */
public final class OwnedObjects {
  public final Set<Securable> objects = new LinkedHashSet<>();

  /** What could not be searched, as sentences. */
  public final List<String> problems = new ArrayList<>();

  /** The names of all views that the search has seen, by owner. */
  private final Map<String, Set<String>> viewsByOwner = new TreeMap<>();

  private final String user;
  private final SparkSession session;

  public OwnedObjects(String user, SparkSession session) {
    this.user = user;
    this.session = session;
    // Spark's own catalog comes last. It may also list tables that only Iceberg's catalog can
    // alter.
    List<String> catalogs = new ArrayList<>(Catalogs.names(session));
    catalogs.removeIf(UserCatalogs::isUserCatalog);
    catalogs.remove(Catalogs.SESSION_CATALOG);
    catalogs.add(Catalogs.SESSION_CATALOG);
    for (String name : catalogs) {
      attempt("CATALOG " + name, () -> searchCatalog(name));
    }
  }

  /** Answers a coordinator. */
  public static GrantMessages.Owned reportFor(String user) {
    SparkSession session = OperatorSession.get();
    OwnedObjects owned = session.withActive(() -> new OwnedObjects(user, session));
    return new GrantMessages.Owned(
        owned.asGrants().stream().map(Grants.Grant::toMessage).toList(), owned.problems);
  }

  /** Returns the names of all views by owner. Catalogs that cannot be read are left out. */
  public static Map<String, Set<String>> viewsByOwner() {
    SparkSession session = OperatorSession.get();
    return session.withActive(() -> new OwnedObjects("", session)).viewsByOwner;
  }

  public List<Grants.Grant> asGrants() {
    return objects.stream().map(it -> new Grants.Grant(Privilege.OWN, it, user)).toList();
  }

  private void searchCatalog(String name) throws Exception {
    if (Catalogs.get(name, session) instanceof SupportsNamespaces catalog
        && CatalogAdapter.of(catalog) != CatalogAdapter.NONE) {
      for (String[] namespace : catalog.listNamespaces()) {
        searchSchema(catalog, namespace);
      }
    }
  }

  private void searchSchema(SupportsNamespaces catalog, String[] namespace) {
    Securable schema = Securable.schema(catalog, List.of(namespace));
    add(schema, RecordSchemaOwner.ownerOf(schema, session), false);
    attempt(
        schema,
        () -> {
          if (CatalogAdapter.extendsMetastore(catalog) && !CatalogAdapter.of(catalog).isIceberg()) {
            searchMetastore(catalog, namespace);
            return;
          }
          searchOneByOne(catalog, namespace);
          if (CatalogAdapter.of(catalog).names != NameRules.NESTED) {
            return;
          }
          for (String[] inner : catalog.listNamespaces(namespace)) {
            if (inner.length > namespace.length) {
              searchSchema(catalog, inner);
            }
          }
        });
  }

  /** A metastore returns all tables and views of a schema with one call. */
  private void searchMetastore(CatalogPlugin catalog, String[] namespace) throws Exception {
    SessionCatalog metastore = session.sessionState().catalog();
    var tables = metastore.getTablesByName(metastore.listTables(namespace[0], "*", false));
    for (CatalogTable table : CollectionConverters.asJava(tables)) {
      Identifier name = Identifier.of(namespace, table.identifier().table());
      add(
          Securable.table(catalog, name, null),
          TableObjects.owner(table),
          table.viewText().isDefined());
    }
  }

  private void searchOneByOne(CatalogPlugin catalog, String[] namespace) throws Exception {
    Set<Identifier> names = new LinkedHashSet<>();
    if (catalog instanceof TableCatalog tables) {
      names.addAll(TableEntries.list(tables, namespace));
    }
    Set<Identifier> viewNames = new LinkedHashSet<>();
    if (catalog instanceof ViewCatalog views) {
      attempt(
          "the views of " + catalog.name() + "." + String.join(".", namespace),
          () -> viewNames.addAll(List.of(views.listViews(namespace))));
    }
    names.addAll(viewNames);
    // A temporary view has no schema.
    names.removeIf(name -> name.namespace().length == 0);
    for (Identifier name : names) {
      Securable table = Securable.table(catalog, name, null);
      attempt(
          table,
          () ->
              add(
                  table,
                  CatalogEntry.load(catalog, name, session).owner(),
                  viewNames.contains(name)));
    }
  }

  private void add(Securable object, String owner, boolean isView) {
    if (isView && !owner.isEmpty()) {
      viewsByOwner.computeIfAbsent(owner, key -> new TreeSet<>()).add(object.fullName());
    }
    if (user.equals(owner)) {
      objects.add(object);
    }
  }

  /** One broken table or catalog must not hide all others. */
  private void attempt(Object place, Errors.Action search) {
    StatementLookups.stopIfCancelled();
    try {
      search.run();
    } catch (InterruptedException cancelled) {
      throw Errors.throwUnchecked(cancelled);
    } catch (Exception error) {
      if (Catalogs.mayExist(error)) {
        problems.add("Spark cannot read " + place + ": " + Errors.firstLine(error));
      }
    }
  }
}
