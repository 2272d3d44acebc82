package org.libra.spark.rights;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogManager;
import org.libra.spark.grants.Securable;
import scala.jdk.javaapi.CollectionConverters;

/** Qualifies partial names with the session's current catalog and schema, as Spark does. */
public final class ObjectNames {
  private final SparkSession session;
  private final CatalogManager catalogs;

  public ObjectNames(SparkSession session) {
    this.session = session;
    this.catalogs = session.sessionState().catalogManager();
  }

  Securable catalog(List<String> name) {
    return Securable.catalogObject(Securable.Kind.CATALOG, inCatalog(name).subList(0, 1), null);
  }

  public Securable schema(List<String> name) {
    return Securable.catalogObject(Securable.Kind.SCHEMA, inCatalog(name), null);
  }

  public Securable table(List<String> name) {
    return Securable.catalogObject(Securable.Kind.TABLE, fullName(name), null);
  }

  /** Returns the full name of a table. Case is kept, because some catalogs are case-sensitive. */
  List<String> fullName(List<String> name) {
    List<String> all = new ArrayList<>();
    if (name.size() == 1) {
      all.add(catalogs.currentCatalog().name());
      all.addAll(Arrays.asList(catalogs.currentNamespace()));
    }
    all.addAll(name.size() == 1 ? name : inCatalog(name));
    return all;
  }

  /**
   * Returns the full name of the table in a procedure's argument. Returns null if the argument
   * cannot be parsed, or if its schema is ambiguous.
   */
  List<String> tableIn(Securable catalog, String table) {
    try {
      List<String> name =
          new ArrayList<>(
              CollectionConverters.asJava(
                  session.sessionState().sqlParser().parseMultipartIdentifier(table)));
      if (name.size() == 1) {
        return catalog(name).equals(catalog) ? fullName(name) : null;
      }
      if (!name.get(0).equalsIgnoreCase(catalog.name().get(0))) {
        name.add(0, catalog.name().get(0));
      }
      return name;
    } catch (Exception unreadable) {
      return null;
    }
  }

  private List<String> inCatalog(List<String> name) {
    return name.size() > 1 && catalogs.isCatalogRegistered(name.get(0)) ? name : inCurrent(name);
  }

  private List<String> inCurrent(List<String> name) {
    List<String> all = new ArrayList<>(List.of(catalogs.currentCatalog().name()));
    all.addAll(name);
    return all;
  }
}
