package org.libra.spark.metadata;

import java.util.ArrayList;
import java.util.Collection;
import java.util.Comparator;
import java.util.HashMap;
import java.util.Iterator;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.Callable;
import java.util.function.Predicate;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.commons.io.FilenameUtils;
import org.apache.commons.io.IOCase;
import org.apache.spark.sql.AnalysisException;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.CatalogTableType;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.util.QuotingUtils;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.CatalogV2Util;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.SupportsNamespaces;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.execution.CommandExecutionMode;
import org.apache.spark.sql.execution.datasources.v2.jdbc.JDBCTableCatalog;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.authorization.owners.ListedOwners;
import org.libra.spark.authorization.privileges.FilterTableLists;
import org.libra.spark.cache.ListedRecords;
import org.libra.spark.cache.StatementLookups;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.CatalogRefusal;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.FormatRecords;
import org.libra.spark.catalog.NameRules;
import org.libra.spark.catalog.system.Definition;
import org.libra.spark.catalog.system.SystemCatalog;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.protocol.Listing;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Finds the catalogs, schemas and tables that a {@link Listing} selects, for all ports. The names
 * of tables are those of SHOW statements, so users get only what their privileges let them see.
 */
final class CatalogSearch {

  private static final Logger LOG = LoggerFactory.getLogger(CatalogSearch.class);

  /** An escaped character, or a wildcard. impyla sends {@code .*} in place of {@code %}. */
  private static final Pattern SPECIAL = Pattern.compile("\\\\(.)|[.][*]|[%_]");

  private static final Pattern ALTERNATIVES = Pattern.compile("(?<!\\\\)[|]");

  /**
   * A guard against a catalog whose namespaces never end, such as directories with a cyclic link.
   */
  private static final int MAX_DEPTH = 16;

  /** Up to eight names that a metastore can have, without wildcards. */
  private static final Pattern FEW_PLAIN_NAMES =
      Pattern.compile("(?:(?:[A-Za-z0-9]|\\\\_){1,128}+(?:[|]|$)){1,8}");

  /** Finds a wildcard that is not escaped. */
  private static final Pattern WILDCARD = Pattern.compile("(?<!\\\\)[%_]|[*?]");

  /**
   * A namespace at any depth.
   *
   * @param isSystem whether it has system tables, and is unknown to the catalog itself
   */
  record Schema(String catalog, List<String> parts, boolean isSystem) {
    /** The place of temporary views. Its catalog and name are null. */
    static final Schema NONE = new Schema(null, List.of());

    Schema(String catalog, List<String> parts) {
      this(catalog, parts, false);
    }

    /** Returns the name for clients that know one level of schemas, such as {@code hr.eu}. */
    String name() {
      return catalog == null ? null : parts.size() == 1 ? parts.get(0) : dotted();
    }

    /** Returns the name within the catalog, with backquotes where SQL needs them. */
    String dotted() {
      return parts.stream().map(QuotingUtils::quoteIfNeeded).collect(Collectors.joining("."));
    }

    String inSql() {
      return Stream.concat(Stream.of(catalog), parts.stream())
          .map(QuotingUtils::quoteIdentifier)
          .collect(Collectors.joining("."));
    }

    String[] namespace() {
      return parts.toArray(String[]::new);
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

    Identifier identifier() {
      return Identifier.of(schema.namespace(), name);
    }
  }

  private final SparkSession session;
  private final SessionCatalog sessionCatalog;
  private final Listing listing;

  /** Set for {@code information_schema}: the catalog of the listing is a name, not a pattern. */
  private final boolean isOfOneCatalog;

  /** The metastore's records of the listed tables and views. */
  private final Map<Relation, CatalogTable> records = new HashMap<>();

  /** The schemas of Spark's own catalog; null until they are needed. */
  private List<String> ownSchemas;

  CatalogSearch(SparkSession session, Listing listing) {
    this(session, withCatalogOfSchema(listing, session), false);
  }

  private CatalogSearch(SparkSession session, Listing listing, boolean isOfOneCatalog) {
    this.session = session;
    this.listing = listing;
    this.isOfOneCatalog = isOfOneCatalog;
    sessionCatalog = session.sessionState().catalog();
  }

  /**
   * Returns a search in one catalog. It fails if the catalog cannot list a schema, because a query
   * would otherwise compute with missing rows. The other arguments are those of a {@link Listing}.
   */
  static CatalogSearch inCatalog(
      SparkSession session, String catalog, String schema, String name, List<String> types) {
    return new CatalogSearch(session, new Listing("", catalog, schema, name, null, types), true);
  }

  /** As in SQL, {@code a.b} is a nested schema only if there is no catalog {@code a}. */
  private static Listing withCatalogOfSchema(Listing listing, SparkSession session) {
    if (listing.catalog() != null || listing.schema() == null) {
      return listing;
    }
    String[] parts = listing.schema().split("[.](?![*])", 2);
    String first = parts[0].replace("\\", "");
    return parts.length == 2
            && (first.equalsIgnoreCase(SystemCatalog.NAME)
                || Catalogs.names(session).stream().anyMatch(first::equalsIgnoreCase))
        ? new Listing(
            listing.what(), parts[0], parts[1], listing.name(), listing.column(), listing.types())
        : listing;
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
    String wanted = listing.catalog();
    if (isOfOneCatalog) {
      return Set.of(wanted);
    }
    Set<String> names = Catalogs.names(session);
    // Spark's Thrift Server has no catalogs, so clients send SPARK, hive, or the schema's name.
    if (wanted != null
        && names.stream().noneMatch(wanted::equalsIgnoreCase)
        && (wanted.matches("|(?i)spark|hive") || isSchema(wanted))) {
      names = new TreeSet<>(Set.of(session.catalog().currentCatalog()));
    } else {
      names.removeIf(name -> !matches(wanted, name));
    }
    if (!"".equals(wanted) && matches(wanted, SystemCatalog.NAME) && isLibra(SystemCatalog.NAME)) {
      names.add(SystemCatalog.NAME);
    }
    return names;
  }

  /** Returns whether a catalog is the one with the tables of {@code libra.system}. */
  boolean isLibra(String catalog) {
    return SystemCatalog.isNamed(catalog, session);
  }

  /** Returns the schema with this name, which need not exist. */
  Schema schemaNamed(String catalog, List<String> parts) {
    return new Schema(catalog, parts, SystemCatalog.isSystemSchema(catalog, parts, session));
  }

  private boolean isSchema(String name) {
    if (ownSchemas == null) {
      ownSchemas = CollectionConverters.asJava(sessionCatalog.listDatabases());
    }
    return name.equalsIgnoreCase(Definition.INFORMATION_SCHEMA)
        || ownSchemas.stream().anyMatch(name::equalsIgnoreCase);
  }

  /** Returns the schemas, and that of the global temporary views. */
  List<Schema> schemas() {
    List<Schema> schemas = storedSchemas();
    globalTempSchema().ifPresent(schemas::add);
    schemas.sort(Comparator.comparing(Schema::catalog).thenComparing(Schema::name));
    return schemas;
  }

  private Optional<Schema> globalTempSchema() {
    return Optional.of(
            new Schema(Catalogs.SESSION_CATALOG, List.of(sessionCatalog.globalTempDatabase())))
        .filter(it -> catalogs().contains(it.catalog()) && isSelected(it));
  }

  List<Schema> storedSchemas() {
    List<Schema> schemas = fromEach(catalogs(), this::isLibra, this::schemasOf);
    schemas.removeIf(it -> !isSelected(it));
    return schemas;
  }

  private boolean isSelected(Schema schema) {
    return matches(listing.schema(), schema.name())
        || matches(listing.schema(), String.join(".", schema.parts()));
  }

  /** Returns the schemas of a catalog at all depths, sorted by name. */
  List<Schema> schemasOf(String catalog) throws AnalysisException {
    if (isLibra(catalog)) {
      return SystemCatalog.SCHEMAS.stream()
          .map(name -> new Schema(SystemCatalog.NAME, List.of(name), true))
          .toList();
    }
    List<Schema> schemas = new ArrayList<>(unlessRefused(catalog, this::askForSchemas));
    if (CatalogAdapter.of(catalog, session) != CatalogAdapter.NONE
        && schemas.stream()
            .noneMatch(it -> it.name().equalsIgnoreCase(Definition.INFORMATION_SCHEMA))) {
      schemas.add(new Schema(catalog, List.of(Definition.INFORMATION_SCHEMA), true));
    }
    return schemas.stream().distinct().sorted(Comparator.comparing(Schema::name)).toList();
  }

  /** What a catalog with the user's identity refuses to list is empty for this user. */
  private static <P, T> List<T> unlessRefused(P place, Lister<P, T> lister)
      throws AnalysisException {
    try {
      return lister.list(place);
    } catch (Exception error) {
      if (CatalogRefusal.in(error).isEmpty()) {
        throw error;
      }
      return List.of();
    }
  }

  private List<Schema> askForSchemas(String catalog) throws AnalysisException {
    List<Schema> found = new ArrayList<>();
    if (Catalogs.get(catalog, session) instanceof SupportsNamespaces namespaces) {
      // Each question for children is a remote call, and these catalogs have none.
      boolean isFlat =
          catalog.equals(Catalogs.SESSION_CATALOG)
              || namespaces instanceof JDBCTableCatalog
              || Set.of(NameRules.METASTORE, NameRules.FLAT)
                  .contains(CatalogAdapter.of(namespaces).names);
      for (String[] name : namespaces.listNamespaces()) {
        found.add(new Schema(catalog, List.of(name)));
      }
      for (int next = 0; next < found.size() && !isFlat; next++) {
        if (maySelectBelow(found.get(next))) {
          found.addAll(childrenOf(found.get(next), namespaces));
        }
      }
    }
    return found;
  }

  /** A pattern without wildcards selects a nested schema only if it names the parent too. */
  private boolean maySelectBelow(Schema parent) {
    String pattern = listing.schema();
    if (pattern == null || pattern.isEmpty() || WILDCARD.matcher(pattern).find()) {
      return true;
    }
    String name = String.join(".", parent.parts()).replaceAll("[`\\\\]", "");
    return pattern
        .replaceAll("[`\\\\]", "")
        .toLowerCase(Locale.ROOT)
        .contains(name.toLowerCase(Locale.ROOT) + ".");
  }

  private static List<Schema> childrenOf(Schema parent, SupportsNamespaces catalog) {
    StatementLookups.stopIfCancelled();
    try {
      // Some catalogs ignore the parent, and list their top level again.
      return Stream.of(catalog.listNamespaces(parent.namespace()))
          .filter(it -> it.length > parent.parts().size() && it.length <= MAX_DEPTH)
          .map(it -> new Schema(parent.catalog(), List.of(it)))
          .toList();
    } catch (Exception error) {
      // Catalogs without nested namespaces refuse the question, each in its own way.
      LOG.debug("{} is listed without nested schemas: {}", parent.inSql(), error.toString());
      return List.of();
    }
  }

  private interface Lister<P, T> {
    List<T> list(P place) throws AnalysisException;
  }

  /**
   * Joins the lists of catalogs or schemas. Skips broken ones, and fails only if all are broken.
   *
   * @param isSystem finds the places that cannot be broken, and so do not count
   */
  private <P, T> List<T> fromEach(
      Collection<P> places, Predicate<P> isSystem, Lister<P, T> lister) {
    List<T> found = new ArrayList<>();
    long unbroken = places.stream().filter(isSystem.negate()).count();
    for (P place : places) {
      StatementLookups.stopIfCancelled();
      try {
        found.addAll(lister.list(place));
      } catch (Exception | LinkageError error) {
        boolean isDropped = error instanceof Exception failure && !Catalogs.mayExist(failure);
        if ((isOfOneCatalog ? !isDropped : --unbroken == 0)
            || error instanceof InterruptedException) {
          throw Errors.throwUnchecked(error);
        }
        LOG.warn("Skipping {} in the listing: {}", place, error.toString());
      }
    }
    return found;
  }

  /** Returns the tables and views with their comments, and the temporary views. */
  List<Relation> relations() {
    List<Relation> found = storedRelationsWithComments();
    globalTempSchema()
        .ifPresent(
            schema -> {
              for (String name :
                  matching(sessionCatalog.globalTempViewManager().listViewNames("*"))) {
                sessionCatalog
                    .getRawGlobalTempView(name)
                    .foreach(it -> found.add(relation(schema, it.tableMeta())));
              }
            });
    for (String name : temporaryViews()) {
      sessionCatalog
          .getRawTempView(name)
          .foreach(it -> found.add(relation(Schema.NONE, it.tableMeta())));
    }
    return found.stream().filter(this::hasSelectedType).toList();
  }

  List<String> temporaryViews() {
    return matching(sessionCatalog.getTempViewNames());
  }

  /**
   * Returns the tables and views. Only those that a metastore defines have comments and columns.
   */
  List<Relation> storedRelations() {
    return fromEachSchema(this::relationsIn);
  }

  /** Like {@link #storedRelations}, but loads no entry of a metastore. */
  List<Relation> storedNames() {
    return fromEachSchema(this::namesIn);
  }

  private List<Relation> fromEachSchema(Lister<Schema, Relation> lister) {
    Lister<Schema, Relation> fastest =
        schema -> namesItsTables(schema) ? lookUpIn(schema) : lister.list(schema);
    List<Relation> found =
        fromEach(namesItsSchemas() ? namedSchemas() : storedSchemas(), Schema::isSystem, fastest);
    return found.stream().filter(this::hasSelectedType).toList();
  }

  /**
   * Returns whether the selected schemas are known without a list. That holds only in a metastore,
   * which stores names in lower case. Other catalogs can take a name for a path or a branch.
   */
  private boolean namesItsSchemas() {
    return isOfOneCatalog
        && areFewPlainNames(listing.schema())
        && !namesOf(listing.schema()).contains(Definition.INFORMATION_SCHEMA)
        && !session.sessionState().conf().caseSensitiveAnalysis()
        && !isLibra(listing.catalog())
        && (CatalogAdapter.of(listing.catalog(), session) == CatalogAdapter.ICEBERG_HIVE
            || isOnlyMetastore(listing.catalog()));
  }

  /**
   * Returns whether one call can load the selected tables by name. Iceberg's Hive catalog has no
   * such call.
   */
  private boolean namesItsTables(Schema schema) {
    return areFewPlainNames(listing.name())
        && !schema.isSystem()
        && !session.sessionState().conf().caseSensitiveAnalysis()
        && isOnlyMetastore(schema.catalog());
  }

  private boolean isOnlyMetastore(String catalog) {
    return catalog.equals(Catalogs.SESSION_CATALOG)
        && CatalogAdapter.isOnlyMetastore(Catalogs.get(catalog, session));
  }

  private static boolean areFewPlainNames(String pattern) {
    return pattern != null && FEW_PLAIN_NAMES.matcher(pattern).matches();
  }

  private List<Schema> namedSchemas() {
    return namesOf(listing.schema()).stream()
        .map(name -> new Schema(listing.catalog(), List.of(name)))
        .toList();
  }

  private static List<String> namesOf(String plainNames) {
    return ALTERNATIVES
        .splitAsStream(plainNames.replace("\\", "").toLowerCase(Locale.ROOT))
        .distinct()
        .toList();
  }

  private List<Relation> lookUpIn(Schema schema) {
    List<Relation> found = List.copyOf(entriesIn(schema, namesOf(listing.name())).values());
    return new FilterTableLists(session)
        .shownAmong(Catalogs.get(schema.catalog(), session), found, Relation::identifier);
  }

  /** Loads entries of the metastore with one call, and returns them by name. */
  private Map<String, Relation> entriesIn(Schema schema, List<String> names) {
    Map<String, Relation> entries = new TreeMap<>();
    for (CatalogTable record : ListedOwners.records(schema.name(), names, session)) {
      Relation relation =
          relation(schema, formats().includes(record) ? formats().withoutDetails(record) : record);
      entries.put(relation.name(), relation);
      records.put(relation, record);
    }
    return entries;
  }

  /**
   * Like {@link #storedRelations}, but loads the tables of Delta and Iceberg, and those of other
   * catalogs, which have no bulk call.
   */
  List<Relation> storedRelationsWithComments() {
    List<Relation> found = new ArrayList<>(storedRelations());
    List<Integer> ofIceberg = new ArrayList<>();
    List<Integer> withRecord = new ArrayList<>();
    for (int i = 0; i < found.size(); i++) {
      Relation it = found.get(i);
      if (records.containsKey(it)) {
        if (formats().includes(records.get(it))) {
          withRecord.add(i);
        }
        continue;
      } else if (it.isView() || it.schema().isSystem()) {
        continue;
      }
      CatalogAdapter adapter = CatalogAdapter.of(it.schema().catalog(), session);
      if (adapter.isIceberg()) {
        ofIceberg.add(i);
      } else if (adapter != CatalogAdapter.JDBC) {
        // A JDBC table has no comment. Other catalogs may run a query, which needs this thread.
        found.set(i, load(it));
      }
    }
    StatementLookups.inParallel(ofIceberg, i -> found.set(i, load(found.get(i))));
    if (!withRecord.isEmpty()) {
      List<CatalogTable> listed = withRecord.stream().map(i -> records.get(found.get(i))).toList();
      Iterator<CatalogTable> complete = ListedRecords.withDetails(listed, formats()).iterator();
      withRecord.forEach(i -> found.set(i, relation(found.get(i).schema(), complete.next())));
    }
    return found;
  }

  private FormatRecords formats() {
    return new FormatRecords(session);
  }

  private boolean hasSelectedType(Relation relation) {
    return listing.types().isEmpty()
        || listing.types().stream().anyMatch(relation.type()::equalsIgnoreCase);
  }

  private List<Relation> relationsIn(Schema schema) throws AnalysisException {
    if (!schema.isSystem() && isOnlyMetastore(schema.catalog())) {
      List<String> names = shownInMetastore(schema);
      Map<String, Relation> entries = entriesIn(schema, names);
      // The entries tell views from tables, unless one of them is unreadable.
      return entries.keySet().containsAll(names)
          ? List.copyOf(entries.values())
          : namesIn(schema).stream().map(it -> entries.getOrDefault(it.name(), it)).toList();
    }
    List<Relation> names = namesIn(schema);
    if (schema.isSystem()
        || !CatalogAdapter.extendsMetastore(Catalogs.get(schema.catalog(), session))) {
      return names;
    }
    // The metastore lacks the entries that a replacement of Spark's catalog keeps elsewhere.
    Map<String, Relation> entries = entriesIn(schema, names.stream().map(Relation::name).toList());
    return names.stream().map(it -> entries.getOrDefault(it.name(), it)).toList();
  }

  /** Returns the tables and views of a schema, sorted by name. Loads no comments and columns. */
  List<Relation> namesIn(Schema schema) throws AnalysisException {
    if (schema.isSystem()) {
      return Definition.in(schema.name()).stream()
          .filter(it -> matches(listing.name(), it.name()))
          .map(it -> new Relation(schema, it.name(), false, it.comment(), it.columns()))
          .sorted(Comparator.comparing(Relation::name))
          .toList();
    }
    Set<String> views = new TreeSet<>();
    boolean isInMetastore = isOnlyMetastore(schema.catalog());
    Set<String> names =
        new TreeSet<>(
            isInMetastore
                ? shownInMetastore(schema)
                : unlessRefused(schema, it -> shown("TABLES", it)));
    try {
      if (!isInMetastore) {
        views.addAll(unlessRefused(schema, it -> shown("VIEWS", it)));
      } else if (!names.isEmpty()) {
        // A metastore lists its views among the tables, so the privileges have been checked.
        StatementLookups.stopIfCancelled();
        String stored = Catalogs.schemaInMetastore(schema.name(), session);
        views.addAll(
            CollectionConverters.asJava(sessionCatalog.externalCatalog().listViews(stored, "*")));
        views.retainAll(names);
      }
    } catch (AnalysisException | UnsupportedOperationException hasNoViews) {
      LOG.debug("{} is listed without views: {}", schema.inSql(), hasNoViews.toString());
    }
    names.addAll(views);
    return names.stream()
        .map(it -> new Relation(schema, it, views.contains(it), "", new StructType()))
        .toList();
  }

  /** A view of Iceberg must be analyzed, and a JDBC table is loaded only for its columns. */
  StructType columnsOf(Relation relation) {
    if (!relation.columns().isEmpty() || relation.schema().name() == null) {
      return relation.columns();
    }
    String name = relation.schema().inSql() + "." + QuotingUtils.quoteIdentifier(relation.name());
    return relation.isView()
        ? details(name, () -> session.table(name).schema()).orElseGet(StructType::new)
        : load(relation).columns();
  }

  /** Returns the query of a view from {@link #storedRelations}; null if it cannot be loaded. */
  String definitionOf(Relation view) {
    if (records.containsKey(view)) {
      return records.get(view).viewText().getOrElse(() -> null);
    }
    CatalogPlugin catalog = Catalogs.get(view.schema().catalog(), session);
    return details(view.name(), () -> TableFormats.icebergView(catalog, view.identifier()))
        .flatMap(found -> found.map(TableFormats.IcebergView::query))
        .orElse(null);
  }

  /** One table that is broken, or has just been dropped, must not hide all others. */
  private static <T> Optional<T> details(String name, Callable<T> load) {
    StatementLookups.stopIfCancelled();
    try {
      return Optional.of(load.call());
    } catch (Exception error) {
      LOG.warn("{} is listed without its details: {}", name, error.toString());
      return Optional.empty();
    }
  }

  /** Adds comment and columns. */
  private Relation load(Relation listed) {
    Callable<Relation> withDetails =
        () -> {
          TableCatalog catalog = (TableCatalog) Catalogs.get(listed.schema().catalog(), session);
          Table table = catalog.loadTable(listed.identifier());
          return new Relation(
              listed.schema(),
              listed.name(),
              false,
              Objects.toString(table.properties().get(TableCatalog.PROP_COMMENT), ""),
              CatalogV2Util.v2ColumnsToStructType(table.columns()));
        };
    return details(listed.name(), withDetails).orElse(listed);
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

  /** Returns what SHOW TABLES would, without the cost of planning it. */
  private List<String> shownInMetastore(Schema schema) {
    StatementLookups.stopIfCancelled();
    String stored = Catalogs.schemaInMetastore(schema.name(), session);
    return new FilterTableLists(session)
        .shownAmong(
            Catalogs.get(schema.catalog(), session),
            matching(sessionCatalog.externalCatalog().listTables(stored)),
            name -> Identifier.of(schema.namespace(), name));
  }

  /** The analysis checks the SHOW. An execution of its own would make the statement a command. */
  private List<String> shown(String what, Schema schema) throws AnalysisException {
    String text = "SHOW " + what + " IN " + schema.inSql() + likeClause();
    LogicalPlan parsed = session.sessionState().sqlParser().parsePlan(text);
    LogicalPlan show =
        session.sessionState().executePlan(parsed, CommandExecutionMode.SKIP()).analyzed();
    return Plans.runUnchecked(FilterTableLists.beforeExecution(session).apply(show), session)
        .stream()
        .filter(row -> !row.getBoolean(2))
        .map(row -> row.getString(1))
        .filter(name -> matches(listing.name(), name))
        .toList();
  }

  /** Returns a clause that keeps at least the selected names, so that no others are checked. */
  private String likeClause() {
    if (listing.name() == null || listing.name().isEmpty()) {
      return "";
    }
    return ALTERNATIVES
        .splitAsStream(listing.name())
        .map(it -> it.replaceAll("[^A-Za-z0-9]+", "*"))
        .collect(Collectors.joining("|", " LIKE '", "'"));
  }

  private List<String> matching(scala.collection.Seq<String> names) {
    return CollectionConverters.asJava(names).stream()
        .filter(it -> matches(listing.name(), it))
        .toList();
  }
}
