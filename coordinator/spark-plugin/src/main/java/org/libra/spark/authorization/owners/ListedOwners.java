package org.libra.spark.authorization.owners;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.stream.Stream;
import org.apache.spark.sql.catalyst.analysis.NoSuchNamespaceException;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalog;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.SupportsNamespaces;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.execution.datasources.v2.V2SessionCatalog;
import org.libra.spark.cache.StatementLookups;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.HiveClients;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.grants.Grants;
import scala.jdk.javaapi.CollectionConverters;

/** Finds the tables and views of one owner in a list, with as few calls as the catalog allows. */
public record ListedOwners(CatalogPlugin catalog, String user, SparkSession session) {
  /** Returns the names that the user owns, among names of one schema. Omits unreadable tables. */
  public Set<Identifier> ownedAmong(List<Identifier> names) {
    CatalogAdapter adapter = CatalogAdapter.of(catalog);
    Set<Identifier> owned = new HashSet<>();
    if (names.isEmpty() || user.isEmpty() || adapter.tableOwners == CatalogAdapter.Owners.NOBODY) {
      return owned;
    }
    String[] namespace = names.get(0).namespace();
    Map<String, Identifier> open = new HashMap<>();
    names.forEach(it -> open.put(it.name(), it));
    if (CatalogAdapter.extendsMetastore(catalog) && namespace.length == 1) {
      Set<String> stored = new HashSet<>(open.keySet());
      if (adapter.isIceberg() && !(catalog instanceof V2SessionCatalog)) {
        stored.retainAll(Errors.orThrow(() -> namesInMetastore(namespace)));
      }
      ownedInMetastore(namespace[0], stored).forEach(it -> owned.add(open.get(it)));
      stored.forEach(open::remove);
    }
    if (adapter.tableOwners == CatalogAdapter.Owners.LIBRA) {
      open.values().removeIf(it -> !hasRecord(it));
      // The name is enough for JDBC. In other catalogs the table must be loaded, because only its
      // id shows whether the record belongs to an earlier table.
      if (adapter == CatalogAdapter.JDBC) {
        return new HashSet<>(open.values());
      }
    }
    StatementLookups.inParallel(open.values(), it -> Optional.of(it).filter(this::loadsAsOwned))
        .forEach(it -> it.ifPresent(owned::add));
    return owned;
  }

  /** Answers {@link TableObjects#isInMetastore} for a whole schema of Iceberg's session catalog. */
  private Set<String> namesInMetastore(String[] namespace) throws NoSuchNamespaceException {
    Set<String> names = new HashSet<>();
    try {
      names.addAll(CollectionConverters.asJava(metastore().listTables(namespace[0])));
    } catch (Exception error) {
      if (Catalogs.mayExist(error)) {
        throw error;
      }
    }
    TableCatalog iceberg = TableFormats.icebergPartOf(catalog);
    if (CatalogAdapter.of(catalog) != CatalogAdapter.ICEBERG_HIVE
        && ((SupportsNamespaces) iceberg).namespaceExists(namespace)) {
      Stream.of(iceberg.listTables(namespace)).forEach(it -> names.remove(it.name()));
    }
    return names;
  }

  private List<String> ownedInMetastore(String written, Set<String> names) {
    String schema = Catalogs.schemaInMetastore(written, session);
    List<String> candidates = new ArrayList<>(names);
    // Even in one call, a metastore needs several queries of its database for each table.
    if (names.size() > 1 && metastore().getClass().getName().equals(SparkClasses.HIVE_CATALOG)) {
      StatementLookups.stopIfCancelled();
      HiveClients.tablesThatMayBelongTo(user, schema, metastore()).ifPresent(candidates::retainAll);
    }
    return records(schema, candidates, session).stream()
        .filter(it -> user.equals(TableObjects.owner(it)))
        .map(it -> it.identifier().table())
        .toList();
  }

  /** Loads records of the metastore with one call. Omits those that are gone or unreadable. */
  public static List<CatalogTable> records(
      String schema, List<String> names, SparkSession session) {
    if (names.isEmpty()) {
      return List.of();
    }
    StatementLookups.stopIfCancelled();
    ExternalCatalog metastore = session.sharedState().externalCatalog();
    try {
      return CollectionConverters.asJava(metastore.getTablesByName(schema, Plans.seq(names)));
    } catch (Exception error) {
      // One table that Spark cannot read fails the whole call. In an outage, this call throws too.
      if (!metastore.databaseExists(schema) || names.size() == 1) {
        return List.of();
      }
      int half = names.size() / 2;
      List<CatalogTable> readable =
          new ArrayList<>(records(schema, names.subList(0, half), session));
      readable.addAll(records(schema, names.subList(half, names.size()), session));
      return readable;
    }
  }

  private boolean hasRecord(Identifier name) {
    return Grants.current()
        .ownershipOf(Securable.table(catalog, name, null))
        .filter(it -> it.owner().equals(user))
        .isPresent();
  }

  private boolean loadsAsOwned(Identifier name) {
    try {
      return CatalogEntry.load(catalog, name, session).owner().equals(user);
    } catch (Exception unreadable) {
      return false;
    }
  }

  private ExternalCatalog metastore() {
    return session.sharedState().externalCatalog().unwrapped();
  }
}
