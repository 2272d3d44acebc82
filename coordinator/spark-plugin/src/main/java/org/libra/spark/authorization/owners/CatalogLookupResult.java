package org.libra.spark.authorization.owners;

import java.util.ArrayList;
import java.util.List;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.analysis.NoSuchNamespaceException;
import org.apache.spark.sql.catalyst.analysis.NoSuchTableException;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.CatalogV2Util;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.SupportsNamespaces;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.connector.catalog.ViewCatalog;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.cache.StatementLookups;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.NameRules;
import org.libra.spark.catalog.objects.ObjectNames;
import org.libra.spark.catalog.objects.Privilege;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.grants.Grants;
import org.libra.spark.protocol.GrantMessages;
import org.libra.spark.session.settings.OperatorSession;

/**
 * Says whether the table, schema or catalog in a grant exists, and who owns it. Libra stores only
 * the grants, so it must ask Spark.
 *
 * @param exists false only if the catalog says that there is no such object
 * @param owners the owners of the object and of its schema. Each is given as an {@code OWN} grant
 * @param name the canonical name of the object
 */
public record CatalogLookupResult(boolean exists, List<Grants.Grant> owners, List<String> name) {

  public static CatalogLookupResult lookUp(Securable object, SparkSession session) {
    if (object.kind() == Securable.Kind.PATH || object.kind() == Securable.Kind.CODE) {
      return new CatalogLookupResult(true, List.of(), object.name());
    }
    List<String> name = object.name();
    if (!session.sessionState().catalogManager().isCatalogRegistered(name.get(0))) {
      return new CatalogLookupResult(false, List.of(), object.name());
    }
    CatalogPlugin catalog = Catalogs.get(name.get(0), session);
    boolean isTable = object.kind() == Securable.Kind.TABLE;
    Securable schema = isTable ? object.parent() : object;
    String[] namespace = Catalogs.namespace(schema.name());
    NameRules rules = CatalogAdapter.of(catalog).names;
    if (name.size() > 1 && rules.ambiguity(name, isTable).isPresent()) {
      return new CatalogLookupResult(true, List.of(), name);
    }
    if (rules == NameRules.METASTORE && namespace.length > 1) {
      return new CatalogLookupResult(false, List.of(), object.name());
    }
    List<Grants.Grant> owners = new ArrayList<>();
    boolean exists = true;
    try {
      if (isTable) {
        CatalogEntry entry = CatalogEntry.load(object, session);
        // A branch or a metadata table has no grants of its own.
        exists = entry.object().name().size() == name.size();
        if (exists) {
          name = entry.object().name();
          addOwner(entry.owner(), entry.object(), owners);
        }
      } else if (namespace.length > 0 && catalog instanceof SupportsNamespaces schemas) {
        exists = schemas.namespaceExists(namespace);
      }
    } catch (Exception error) {
      exists = Catalogs.mayExist(error);
    }
    if (namespace.length > 0) {
      addOwner(RecordSchemaOwner.ownerOf(schema, session), schema, owners);
    }
    return new CatalogLookupResult(exists, owners, name);
  }

  /**
   * Returns whether the object of a grant exists, and who owns it. Coordinators call this before
   * they apply a grant from the REST API or the CLI.
   */
  public static GrantMessages.ObjectInfo lookUpObjectOf(GrantMessages.Grant grant) {
    SparkSession session = OperatorSession.get();
    return session
        .withActive(() -> lookUp(resolve(Securable.of(grant), session), session))
        .toMessage();
  }

  /** Takes a name as a user has written it. An empty first part means the default catalog. */
  private static Securable resolve(Securable written, SparkSession session) {
    if (!written.isInCatalog()) {
      return written;
    }
    List<String> name = new ArrayList<>(written.name());
    if (name.get(0).isEmpty()) {
      name.set(0, session.sessionState().catalogManager().currentCatalog().name());
    }
    return new ObjectNames(session).object(written.kind(), name);
  }

  /** Returns the columns of a table or view; none if it does not exist. */
  public static StructType columnsOf(Securable table, SparkSession session) {
    return StatementLookups.once(
        List.of("columns", table.name()), session, () -> loadColumns(table, session));
  }

  private static StructType loadColumns(Securable table, SparkSession session) {
    try {
      CatalogPlugin catalog = Catalogs.get(table.name().get(0), session);
      Identifier name = Catalogs.identifier(table.name());
      if (CatalogAdapter.of(catalog).isIceberg() && ((ViewCatalog) catalog).viewExists(name)) {
        return TableFormats.icebergView(catalog, name).orElseThrow().columns();
      }
      return CatalogV2Util.v2ColumnsToStructType(
          ((TableCatalog) catalog).loadTable(name).columns());
    } catch (Exception error) {
      if (Catalogs.mayExist(error)) {
        throw Errors.throwUnchecked(error);
      }
      return new StructType();
    }
  }

  /** Returns the owner of a table or view in Spark's own catalog. */
  public static String ownerOfTable(TableIdentifier table, SparkSession session)
      throws NoSuchTableException, NoSuchNamespaceException {
    return TableObjects.owner(session.sessionState().catalog().getTableMetadata(table));
  }

  private static void addOwner(String owner, Securable object, List<Grants.Grant> owners) {
    if (owner != null && !owner.isEmpty()) {
      owners.add(new Grants.Grant(Privilege.OWN, object, owner));
    }
  }

  public GrantMessages.ObjectInfo toMessage() {
    return new GrantMessages.ObjectInfo(
        exists, owners.stream().map(Grants.Grant::toMessage).toList(), name);
  }
}
