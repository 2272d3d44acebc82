package org.libra.spark.metadata;

import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.Callable;
import java.util.regex.Pattern;
import org.apache.commons.io.FilenameUtils;
import org.apache.commons.io.IOCase;
import org.apache.spark.sql.AnalysisException;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.CatalogTableType;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.catalyst.util.QuotingUtils;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogV2Util;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.SupportsNamespaces;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.common.Catalogs;
import org.libra.spark.common.Plans;
import org.libra.spark.protocol.Listing;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Finds the catalogs, schemas and tables that a {@link Listing} selects. The names of tables come
 * from SHOW statements, so users get only those that their rights let them see.
 */
final class CatalogSearch {

  private static final Logger LOG = LoggerFactory.getLogger(CatalogSearch.class);

  /** An escaped character, or a wildcard. impyla sends {@code .*} in place of {@code %}. */
  private static final Pattern SPECIAL = Pattern.compile("\\\\(.)|[.][*]|[%_]");

  private static final Pattern ALTERNATIVES = Pattern.compile("(?<!\\\\)[|]");

  record Schema(String catalog, String name) {
    String inSql() {
      return QuotingUtils.quoteIdentifier(catalog) + "." + QuotingUtils.quoteIdentifier(name);
    }
  }

  /**
   * A table or view. Catalog and schema of a temporary view are null.
   *
   * @param columns empty if the catalog's entry does not have them
   */
  record Relation(Schema schema, String name, boolean isView, String comment, StructType columns) {
    String type() {
      return isView ? "VIEW" : "TABLE";
    }
  }

  private final SparkSession session;
  private final SessionCatalog sessionCatalog;
  private final Listing listing;

  CatalogSearch(SparkSession session, Listing listing) {
    this.session = session;
    this.listing = listing;
    sessionCatalog = session.sessionState().catalog();
  }

  /**
   * Returns whether a name matches a pattern of JDBC. Null and "" match all names. As in Spark's
   * Thrift Server, {@code |} separates alternatives.
   */
  static boolean matches(String pattern, String name) {
    return pattern == null
        || pattern.isEmpty()
        || ALTERNATIVES.splitAsStream(pattern).anyMatch(it -> matchesWhole(it, name));
  }

  private static boolean matchesWhole(String pattern, String name) {
    String wildcards =
        SPECIAL
            .matcher(pattern)
            .replaceAll(it -> it.group(1) != null ? "$1" : it.group().equals("_") ? "?" : "*");
    return FilenameUtils.wildcardMatch(name, wildcards, IOCase.INSENSITIVE);
  }

  Set<String> catalogs() {
    Set<String> names = Catalogs.names(session);
    String wanted = listing.catalog();
    // Spark's Thrift Server has no catalogs, so clients send SPARK, hive, or the schema's name.
    if (wanted != null
        && names.stream().noneMatch(wanted::equalsIgnoreCase)
        && (wanted.matches("|(?i)spark|hive") || isSchema(wanted))) {
      return Set.of(session.catalog().currentCatalog());
    }
    names.removeIf(name -> !matches(wanted, name));
    return names;
  }

  private boolean isSchema(String name) {
    return CollectionConverters.asJava(sessionCatalog.listDatabases()).stream()
        .anyMatch(name::equalsIgnoreCase);
  }

  List<Schema> schemas() throws AnalysisException {
    List<Schema> schemas = new ArrayList<>();
    for (String catalog : catalogs()) {
      Set<String> names = new TreeSet<>();
      try {
        if (Catalogs.get(catalog, session) instanceof SupportsNamespaces namespaces) {
          for (String[] name : namespaces.listNamespaces()) {
            names.add(name[0]);
          }
        }
      } catch (Exception error) {
        if (catalog.equals(Catalogs.SESSION_CATALOG) || catalogs().size() == 1) {
          throw error;
        }
        LOG.warn("Skipping the catalog {} in the listing: {}", catalog, error.toString());
      }
      if (catalog.equals(Catalogs.SESSION_CATALOG)) {
        names.add(sessionCatalog.globalTempDatabase());
      }
      names.stream()
          .filter(it -> matches(listing.schema(), it))
          .forEach(it -> schemas.add(new Schema(catalog, it)));
    }
    return schemas;
  }

  List<Relation> relations() throws AnalysisException {
    List<Relation> found = new ArrayList<>();
    for (Schema schema : schemas()) {
      if (!schema.catalog().equals(Catalogs.SESSION_CATALOG)) {
        addOfOtherCatalog(schema, found);
      } else if (schema.name().equals(sessionCatalog.globalTempDatabase())) {
        for (String name : matching(sessionCatalog.globalTempViewManager().listViewNames("*"))) {
          sessionCatalog
              .getRawGlobalTempView(name)
              .foreach(it -> found.add(relation(schema, it.tableMeta())));
        }
      } else {
        List<TableIdentifier> names =
            shown("TABLES", schema).stream()
                .map(it -> new TableIdentifier(it, Option.apply(schema.name())))
                .toList();
        sessionCatalog
            .getTablesByName(Plans.seq(names))
            .foreach(it -> found.add(relation(schema, it)));
      }
    }
    for (String name : matching(sessionCatalog.getTempViewNames())) {
      sessionCatalog
          .getRawTempView(name)
          .foreach(it -> found.add(relation(new Schema(null, null), it.tableMeta())));
    }
    found.removeIf(
        it ->
            !listing.types().isEmpty()
                && listing.types().stream().noneMatch(it.type()::equalsIgnoreCase));
    return found;
  }

  /** Delta keeps the columns of a table in its log, and a view of Iceberg must be analyzed. */
  StructType columnsOf(Relation relation) {
    if (!relation.columns().isEmpty() || relation.schema().name() == null) {
      return relation.columns();
    }
    String name = relation.schema().inSql() + "." + QuotingUtils.quoteIdentifier(relation.name());
    return relation.isView()
        ? details(name, () -> session.table(name).schema()).orElseGet(StructType::new)
        : load(relation.schema(), relation.name()).columns();
  }

  /** One table that is broken, or has just been dropped, must not hide all others. */
  private static <T> Optional<T> details(String name, Callable<T> load) {
    try {
      return Optional.of(load.call());
    } catch (Exception error) {
      LOG.warn("{} is listed without its columns: {}", name, error.toString());
      return Optional.empty();
    }
  }

  private void addOfOtherCatalog(Schema schema, List<Relation> found) throws AnalysisException {
    List<String> views;
    try {
      views = shown("VIEWS", schema);
    } catch (AnalysisException hasNoViews) {
      views = List.of();
    }
    views.forEach(name -> found.add(new Relation(schema, name, true, "", new StructType())));
    for (String name : shown("TABLES", schema)) {
      if (!views.contains(name)) {
        found.add(load(schema, name));
      }
    }
  }

  private Relation load(Schema schema, String name) {
    TableCatalog catalog = (TableCatalog) Catalogs.get(schema.catalog(), session);
    Optional<Table> table =
        details(name, () -> catalog.loadTable(Identifier.of(new String[] {schema.name()}, name)));
    return new Relation(
        schema,
        name,
        false,
        table.map(it -> it.properties().get(TableCatalog.PROP_COMMENT)).orElse(""),
        table
            .map(it -> CatalogV2Util.v2ColumnsToStructType(it.columns()))
            .orElseGet(StructType::new));
  }

  private static Relation relation(Schema schema, CatalogTable table) {
    boolean isView =
        table.viewText().isDefined() || table.tableType().equals(CatalogTableType.VIEW());
    return new Relation(
        schema,
        table.identifier().table(),
        isView,
        table.comment().getOrElse(() -> ""),
        table.schema());
  }

  private List<String> shown(String what, Schema schema) throws AnalysisException {
    return session.sql("SHOW " + what + " IN " + schema.inSql()).collectAsList().stream()
        .filter(row -> !row.getBoolean(2))
        .map(row -> row.getString(1))
        .filter(name -> matches(listing.name(), name))
        .toList();
  }

  private List<String> matching(scala.collection.Seq<String> names) {
    return CollectionConverters.asJava(names).stream()
        .filter(it -> matches(listing.name(), it))
        .toList();
  }
}
