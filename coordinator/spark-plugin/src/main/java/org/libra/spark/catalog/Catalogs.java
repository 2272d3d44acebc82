package org.libra.spark.catalog;

import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.commons.lang3.StringUtils;
import org.apache.spark.sql.AnalysisException;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.SubqueryAlias;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogManager;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.internal.SQLConf;
import org.libra.spark.common.NodeField;
import org.libra.spark.compat.PrivateMembers;
import org.libra.spark.compat.SparkClasses;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/** Finds the catalogs of a session, and converts between the forms of their names. */
public final class Catalogs {
  public static final String SESSION_CATALOG = "spark_catalog";

  private static final Pattern SETTING = Pattern.compile("spark[.]sql[.]catalog[.]([^.]+)");

  private Catalogs() {}

  /** Returns all names. SHOW CATALOGS would list only those that the session has used. */
  public static Set<String> names(SparkSession session) {
    Set<String> names = new TreeSet<>(Set.of(SESSION_CATALOG));
    for (String key : CollectionConverters.asJava(session.conf().getAll()).keySet()) {
      Matcher setting = SETTING.matcher(key);
      if (setting.matches()) {
        names.add(setting.group(1));
      }
    }
    return names;
  }

  /** Returns the catalog with this name. Throws Spark's error if there is none. */
  public static CatalogPlugin get(String name, SparkSession session) {
    return session.sessionState().catalogManager().catalog(name);
  }

  /**
   * Returns the session's current schema, starting with the catalog. Loads none of the {@link
   * UserCatalogs}, because that needs a user's token.
   */
  public static List<String> currentSchema(SparkSession session) {
    CatalogManager catalogs = session.sessionState().catalogManager();
    String name =
        PrivateMembers.chosenCatalog(catalogs)
            .getOrElse(() -> session.conf().get(SQLConf.DEFAULT_CATALOG().key()));
    String[] namespace;
    if (!UserCatalogs.isUserCatalog(name)) {
      name = catalogs.currentCatalog().name();
      namespace = catalogs.currentNamespace();
    } else {
      String standard = session.conf().get("spark.sql.catalog." + name + ".default-namespace", "");
      namespace =
          PrivateMembers.chosenNamespace(catalogs)
              .getOrElse(() -> StringUtils.split(standard, '.'));
    }
    return Stream.concat(Stream.of(name), Stream.of(namespace)).toList();
  }

  /** Returns the parts of a table's name, starting with the catalog. */
  public static List<String> fullName(CatalogPlugin catalog, Identifier table) {
    List<String> name = new ArrayList<>(List.of(catalog.name()));
    name.addAll(List.of(table.namespace()));
    name.add(table.name());
    return name;
  }

  /** Returns the name of a table within its catalog. */
  public static Identifier identifier(List<String> fullName) {
    int last = fullName.size() - 1;
    return Identifier.of(fullName.subList(1, last).toArray(String[]::new), fullName.get(last));
  }

  /** Returns the name of a schema within its catalog. */
  public static String[] namespace(List<String> fullName) {
    return fullName.stream().skip(1).toArray(String[]::new);
  }

  /** Returns the name of a table in the form that Spark's own catalog takes. */
  public static TableIdentifier inMetastore(Identifier table) {
    return new TableIdentifier(table.name(), Option.apply(table.namespace()[0]));
  }

  /** Returns the name of a schema as Spark passes it to its metastore. */
  public static String schemaInMetastore(String name, SparkSession session) {
    return session.sessionState().conf().caseSensitiveAnalysis()
        ? name
        : name.toLowerCase(Locale.ROOT);
  }

  /** Returns the catalog with this name; empty if the session has none. */
  public static Optional<CatalogPlugin> find(String name, SparkSession session) {
    boolean exists = session.sessionState().catalogManager().isCatalogRegistered(name);
    return exists ? Optional.of(get(name, session)) : Optional.empty();
  }

  /**
   * Returns whether an object may exist although loading it failed with this error. Only a "not
   * found" error proves that it does not exist.
   */
  public static boolean mayExist(Exception error) {
    // The session catalog cannot have an object whose name has too many parts.
    boolean isImpossible =
        error instanceof AnalysisException it
            && "REQUIRES_SINGLE_PART_NAMESPACE".equals(it.getCondition());
    return !isImpossible
        && !SparkClasses.NOT_FOUND_ERRORS.contains(error.getClass().getSimpleName());
  }

  /** Returns the catalog of the object that a command changes; null if the command has none. */
  public static CatalogPlugin ofTarget(LogicalPlan command) {
    for (NodeField field :
        List.of(NodeField.TABLE, NodeField.NAME, NodeField.NAMESPACE, NodeField.CHILD)) {
      if (field.of(command) instanceof LogicalPlan target) {
        Object catalog =
            NodeField.CATALOG.of(target instanceof SubqueryAlias alias ? alias.child() : target);
        return (catalog instanceof Option<?> option ? option.getOrElse(() -> null) : catalog)
                instanceof CatalogPlugin it
            ? it
            : null;
      }
    }
    return null;
  }
}
