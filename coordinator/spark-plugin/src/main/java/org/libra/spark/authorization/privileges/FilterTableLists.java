package org.libra.spark.authorization.privileges;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.Function;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.RowFactory;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.analysis.ResolvedNamespace;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.catalyst.plans.logical.Command;
import org.apache.spark.sql.catalyst.plans.logical.LocalRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.ShowTables;
import org.apache.spark.sql.catalyst.plans.logical.ShowTablesExtended;
import org.apache.spark.sql.catalyst.plans.logical.ShowViews;
import org.apache.spark.sql.catalyst.util.StringUtils;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.CatalogV2Util;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.connector.catalog.TableSummary;
import org.apache.spark.sql.execution.command.RunnableCommand;
import org.apache.spark.sql.execution.command.ShowTablesCommand;
import org.apache.spark.sql.execution.command.ShowViewsCommand;
import org.apache.spark.sql.execution.datasources.v2.V2SessionCatalog;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.authorization.owners.ListedOwners;
import org.libra.spark.authorization.policies.VisibleDetails;
import org.libra.spark.cache.ListedRecords;
import org.libra.spark.cache.StatementLookups;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.CatalogRefusal;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.FormatRecords;
import org.libra.spark.catalog.TableEntries;
import org.libra.spark.catalog.UserCatalogs;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.catalog.system.SystemCatalog;
import org.libra.spark.common.Errors;
import org.libra.spark.common.NodeField;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.ForwardingProxy;
import org.libra.spark.compat.Reflection;
import org.libra.spark.grants.Grants;
import org.libra.spark.request.Caller;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Filters SHOW TABLES and SHOW VIEWS, so that users see only what they may read or change. SHOW
 * TABLE EXTENDED then gets the details of the remaining Delta and Iceberg tables.
 */
public record FilterTableLists(SparkSession session) implements PlanRule {

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    boolean isInUserCatalog =
        plan instanceof Command
            && NodeField.NAMESPACE.of(plan) instanceof ResolvedNamespace it
            && UserCatalogs.isUserCatalog(it.catalog().name());
    // A catalog with the user's identity filters its lists, but may list what it refuses to load.
    if (isInUserCatalog ? !StatementLookups.loadsEachTable(plan) : seesAll()) {
      return plan;
    }
    if (plan instanceof ShowTables tables
        && tables.namespace() instanceof ResolvedNamespace schema) {
      return tables.copy(filtered(schema, tables.pattern()), tables.pattern(), tables.output());
    }
    if (plan instanceof ShowTablesExtended tables
        && tables.namespace() instanceof ResolvedNamespace schema) {
      LogicalPlan list =
          tables.copy(
              filtered(schema, Option.apply(tables.pattern())), tables.pattern(), tables.output());
      return Grants.current().hasPolicies() ? withoutHiddenDetails(list, schema) : list;
    }
    if (plan instanceof ShowViews views && views.namespace() instanceof ResolvedNamespace schema) {
      return views.copy(filtered(schema, views.pattern()), views.pattern(), views.output());
    }
    if (plan.nodeName().equals("ShowIcebergViews")
        && Reflection.callGetterChain(plan, "namespace") instanceof ResolvedNamespace schema) {
      return CaseClass.copy(
          plan, "namespace", filtered(schema, Reflection.callGetterChain(plan, "pattern")));
    }
    return plan;
  }

  /**
   * Returns the rule for the commands of Spark's own catalog. It replaces them only when they run,
   * because Spark's catalog API looks for them in the analyzed plan.
   */
  public static PlanRule beforeExecution(SparkSession session) {
    return plan ->
        (plan instanceof ShowTablesCommand || plan instanceof ShowViewsCommand)
                && (!seesAll() || lacksDetails(plan, session))
            ? new FilterTableLists(session).filtered((RunnableCommand) plan)
            // Apply the rule again: a command nested in a Spark Connect request becomes a root only
            // now.
            : new FilterTableLists(session).apply(plan);
  }

  private static boolean lacksDetails(Object command, SparkSession session) {
    return command instanceof ShowTablesCommand show
        && show.isExtended()
        && show.partitionSpec().isEmpty()
        && new FormatRecords(session).mayExist();
  }

  private static boolean mayLoad(CatalogPlugin catalog, Identifier table) {
    try {
      ((TableCatalog) catalog).loadTable(table);
      return true;
    } catch (Exception error) {
      if (Catalogs.mayExist(error) && CatalogRefusal.in(error).isEmpty()) {
        throw Errors.throwUnchecked(error);
      }
      return false;
    }
  }

  private static boolean seesAll() {
    return !Grants.current().isEnforcedFor(Caller.current()) || Caller.current().isAdmin();
  }

  /**
   * Returns a copy of the resolved schema, with its catalog wrapped in a proxy. The proxy lists
   * only the tables that the caller may see.
   */
  private ResolvedNamespace filtered(ResolvedNamespace schema, Option<String> pattern) {
    CatalogPlugin catalog = schema.catalog();
    if (!(catalog instanceof TableCatalog)
        || catalog instanceof SystemCatalog
        || ForwardingProxy.isProxy(catalog)) {
      return schema;
    }
    CatalogPlugin visible =
        ForwardingProxy.create(
            catalog,
            (method, arguments, other) -> {
              Object answer = other.run();
              if (answer instanceof Identifier[] all) {
                return visible(catalog, List.of(all), it -> it, pattern).toArray(Identifier[]::new);
              }
              return answer instanceof TableSummary[] all
                  ? visible(catalog, List.of(all), TableSummary::identifier, pattern)
                      .toArray(TableSummary[]::new)
                  : answer;
            });
    return schema.copy(visible, schema.namespace(), schema.metadata());
  }

  /**
   * Runs SHOW TABLES or SHOW VIEWS now, and removes the rows that the caller may not see. These
   * commands use the session catalog, which cannot be proxied.
   */
  private LogicalPlan filtered(RunnableCommand command) {
    boolean withDetails = command instanceof ShowTablesCommand show && show.isExtended();
    if (command instanceof ShowTablesCommand show && show.partitionSpec().isDefined()) {
      // Check first, because Spark's error for a missing partition would reveal which ones exist.
      TableIdentifier table =
          new TableIdentifier(show.tableIdentifierPattern().get(), show.databaseName());
      if (!new RequiredPrivileges(session, Grants.current()).areDetailsVisible(table)) {
        throw Errors.permissionDenied(
            Caller.current().name() + " may not see the partitions of " + table + ".");
      }
    }
    List<Row> visible = new ArrayList<>();
    List<Row> rows = CollectionConverters.asJava(command.run(session));
    // These rows are the metastore's, also if another catalog has replaced Spark's.
    CatalogPlugin metastore = new V2SessionCatalog(session.sessionState().catalog());
    rows = shownAmong(metastore, rows, FilterTableLists::nameIn);
    for (Row row : lacksDetails(command, session) ? withFormatDetails(rows) : rows) {
      TableIdentifier table = new TableIdentifier(row.getString(1), Option.apply(row.getString(0)));
      boolean isWhole =
          !withDetails
              || seesAll()
              || row.getBoolean(2)
              || new RequiredPrivileges(session, Grants.current()).areDetailsVisible(table);
      visible.add(isWhole ? row : VisibleDetails.ofListed(row));
    }
    StructType columns = ((LogicalPlan) command).schema();
    return session.createDataFrame(visible, columns).queryExecution().analyzed();
  }

  /** Replaces the information in the rows of Delta or Iceberg tables, which are of one schema. */
  private List<Row> withFormatDetails(List<Row> rows) {
    List<Row> stored = rows.stream().filter(it -> !it.getBoolean(2)).toList();
    if (stored.isEmpty()) {
      return rows;
    }
    FormatRecords formats = new FormatRecords(session);
    SessionCatalog metastore = session.sessionState().catalog();
    List<String> names = stored.stream().map(it -> it.getString(1)).toList();
    List<CatalogTable> records =
        ListedOwners.records(stored.get(0).getString(0), names, session).stream()
            .filter(formats::includes)
            .map(it -> TableEntries.withFullName(it, metastore))
            .toList();
    Map<String, String> details = new HashMap<>();
    for (CatalogTable table : ListedRecords.withDetails(records, formats)) {
      details.put(table.identifier().table(), table.simpleString() + "\n");
    }
    return rows.stream()
        .map(
            it ->
                it.getBoolean(2) || !details.containsKey(it.getString(1))
                    ? it
                    : RowFactory.create(it.get(0), it.get(1), false, details.get(it.getString(1))))
        .toList();
  }

  /** Runs SHOW TABLE EXTENDED now, and shortens the details of the tables under a policy. */
  private LogicalPlan withoutHiddenDetails(LogicalPlan list, ResolvedNamespace schema) {
    String[] namespace = CollectionConverters.asJava(schema.namespace()).toArray(String[]::new);
    List<Row> rows = new ArrayList<>();
    for (Row row : Plans.runUnchecked(list, session)) {
      boolean isFree =
          row.getBoolean(2)
              || areDetailsVisible(schema.catalog(), Identifier.of(namespace, row.getString(1)));
      rows.add(isFree ? row : VisibleDetails.ofListed(row));
    }
    return LocalRelation.fromExternalRows(list.output(), Plans.seq(rows));
  }

  private static Identifier nameIn(Row row) {
    return Identifier.of(
        row.getBoolean(2) ? new String[0] : new String[] {row.getString(0)}, row.getString(1));
  }

  /**
   * Returns the entries of one schema that match the pattern, and that the caller may see. It asks
   * for the owners last, together, and only where they decide.
   */
  private <T> List<T> visible(
      CatalogPlugin catalog,
      List<T> entries,
      Function<T, Identifier> nameOf,
      Option<String> pattern) {
    List<Identifier> names = entries.stream().map(nameOf).toList();
    if (pattern.isDefined()) {
      Set<String> matching =
          Set.copyOf(
              CollectionConverters.asJava(
                  StringUtils.filterPattern(
                      Plans.seq(names.stream().map(Identifier::name).toList()), pattern.get())));
      names = names.stream().filter(it -> matching.contains(it.name())).toList();
    }
    if (UserCatalogs.isUserCatalog(catalog.name())) {
      Set<Identifier> loadable = new HashSet<>();
      StatementLookups.inParallel(
              names, name -> Optional.of(name).filter(it -> mayLoad(catalog, it)))
          .forEach(it -> it.ifPresent(loadable::add));
      return entries.stream().filter(it -> loadable.contains(nameOf.apply(it))).toList();
    }
    Grants grants = Grants.current();
    String user = Caller.current().name();
    Map<Identifier, Boolean> isVisible = new HashMap<>();
    List<Identifier> dependOnOwner = new ArrayList<>();
    for (Identifier name : names) {
      if (isTemporary(catalog, name)) {
        isVisible.put(name, true);
        continue;
      }
      RequiredPrivileges check = new RequiredPrivileges(session, grants);
      Securable table = Securable.table(catalog, name, null);
      isVisible.put(name, check.isVisible(table));
      if (check.isVisible(table.withOwner(user)) != isVisible.get(name)) {
        dependOnOwner.add(name);
      }
    }
    // Ranger can also deny something to owners.
    new ListedOwners(catalog, user, session)
        .ownedAmong(dependOnOwner)
        .forEach(name -> isVisible.computeIfPresent(name, (it, toOthers) -> !toOthers));
    return entries.stream().filter(it -> isVisible.getOrDefault(nameOf.apply(it), false)).toList();
  }

  private boolean isTemporary(CatalogPlugin catalog, Identifier table) {
    String[] schema = table.namespace();
    return CatalogV2Util.isSessionCatalog(catalog)
        && (schema.length == 0
            || (CatalogAdapter.extendsMetastore(catalog)
                && schema.length == 1
                && schema[0].equals(session.sessionState().catalog().globalTempDatabase())
                && session
                    .sessionState()
                    .catalog()
                    .getRawGlobalTempView(table.name())
                    .isDefined()));
  }

  /** Returns those entries of one schema in Spark's own catalog that SHOW TABLES would list. */
  public <T> List<T> shownAmong(
      CatalogPlugin catalog, List<T> entries, Function<T, Identifier> nameOf) {
    return seesAll() ? entries : visible(catalog, entries, nameOf, Option.empty());
  }

  /** Returns whether SHOW TABLE EXTENDED has all details of a table that the caller may see. */
  public boolean showsDetails(CatalogPlugin catalog, Identifier table) {
    return seesAll() || areDetailsVisible(catalog, table);
  }

  /** Returns whether the caller may see a table's details. The table itself must be visible. */
  private boolean areDetailsVisible(CatalogPlugin catalog, Identifier table) {
    Grants grants = Grants.current();
    return catalog instanceof SystemCatalog
        || isTemporary(catalog, table)
        || (grants.ranger == null
            && grants.policiesOn(Securable.table(catalog, table, null)).isEmpty())
        || new RequiredPrivileges(session, grants).areDetailsVisible(catalog, table);
  }
}
