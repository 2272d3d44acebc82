package org.libra.spark.authorization.privileges;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.analysis.ResolvedNamespace;
import org.apache.spark.sql.catalyst.plans.logical.LocalRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.ShowTables;
import org.apache.spark.sql.catalyst.plans.logical.ShowTablesExtended;
import org.apache.spark.sql.catalyst.plans.logical.ShowViews;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.CatalogV2Util;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.execution.command.RunnableCommand;
import org.apache.spark.sql.execution.command.ShowTablesCommand;
import org.apache.spark.sql.execution.command.ShowViewsCommand;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.authorization.Caller;
import org.libra.spark.authorization.grants.Grants;
import org.libra.spark.authorization.policies.VisibleDetails;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.ForwardingProxy;
import org.libra.spark.compat.Reflection;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/** Filters SHOW TABLES and SHOW VIEWS, so that users see only what they may read or change. */
public record FilterTableLists(SparkSession session) implements PlanRule {

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    if (seesAll()) {
      return plan;
    }
    if (plan instanceof ShowTables tables
        && tables.namespace() instanceof ResolvedNamespace schema) {
      return tables.copy(filtered(schema), tables.pattern(), tables.output());
    }
    if (plan instanceof ShowTablesExtended tables
        && tables.namespace() instanceof ResolvedNamespace schema) {
      LogicalPlan list = tables.copy(filtered(schema), tables.pattern(), tables.output());
      return Grants.current().hasPolicies() ? withoutHiddenDetails(list, schema) : list;
    }
    if (plan instanceof ShowViews views && views.namespace() instanceof ResolvedNamespace schema) {
      return views.copy(filtered(schema), views.pattern(), views.output());
    }
    if (plan.nodeName().equals("ShowIcebergViews")
        && Reflection.callGetterChain(plan, "namespace") instanceof ResolvedNamespace schema) {
      return CaseClass.copy(plan, "namespace", filtered(schema));
    }
    return plan;
  }

  /**
   * Returns the rule for the commands of Spark's own catalog. It replaces them only when they run,
   * because Spark's catalog API looks for them in the analyzed plan.
   */
  public static PlanRule beforeExecution(SparkSession session) {
    return plan ->
        (plan instanceof ShowTablesCommand || plan instanceof ShowViewsCommand) && !seesAll()
            ? new FilterTableLists(session).filtered((RunnableCommand) plan)
            // A command below other operators of a Spark Connect request is the root only now.
            : new FilterTableLists(session).apply(plan);
  }

  private static boolean seesAll() {
    return !Grants.current().isEnforcedFor(Caller.current()) || Caller.current().isAdmin();
  }

  /**
   * Returns a copy of the resolved schema, with its catalog wrapped in a proxy. The proxy lists
   * only the tables that the caller may see.
   */
  private ResolvedNamespace filtered(ResolvedNamespace schema) {
    CatalogPlugin catalog = schema.catalog();
    if (!(catalog instanceof TableCatalog) || ForwardingProxy.isProxy(catalog)) {
      return schema;
    }
    CatalogPlugin visible =
        ForwardingProxy.create(
            catalog,
            (method, arguments, other) -> {
              Object answer = other.run();
              return answer instanceof Identifier[] all
                  ? Arrays.stream(all)
                      .filter(it -> isVisible(catalog, it, false))
                      .toArray(Identifier[]::new)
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
      // Spark's error for a missing partition would tell which ones exist.
      TableIdentifier table =
          new TableIdentifier(show.tableIdentifierPattern().get(), show.databaseName());
      if (!new RequiredPrivileges(session, Grants.current()).isVisible(table, true)) {
        throw Errors.permissionDenied(
            Caller.current().name() + " may not see the partitions of " + table + ".");
      }
    }
    List<Row> visible = new ArrayList<>();
    for (Row row : CollectionConverters.asJava(command.run(session))) {
      boolean isTemporary = row.getBoolean(2);
      TableIdentifier table = new TableIdentifier(row.getString(1), Option.apply(row.getString(0)));
      if (isTemporary
          || new RequiredPrivileges(session, Grants.current()).isVisible(table, withDetails)) {
        visible.add(row);
      } else if (withDetails
          && new RequiredPrivileges(session, Grants.current()).isVisible(table, false)) {
        visible.add(VisibleDetails.ofListed(row));
      }
    }
    StructType columns = ((LogicalPlan) command).schema();
    return session.createDataFrame(visible, columns).queryExecution().analyzed();
  }

  /** Runs SHOW TABLE EXTENDED now, and shortens the details of the tables under a policy. */
  private LogicalPlan withoutHiddenDetails(LogicalPlan list, ResolvedNamespace schema) {
    String[] namespace = CollectionConverters.asJava(schema.namespace()).toArray(String[]::new);
    List<Row> rows = new ArrayList<>();
    for (Row row : Plans.runUnchecked(list, session)) {
      boolean isFree =
          row.getBoolean(2)
              || isVisible(schema.catalog(), Identifier.of(namespace, row.getString(1)), true);
      rows.add(isFree ? row : VisibleDetails.ofListed(row));
    }
    return LocalRelation.fromExternalRows(list.output(), Plans.seq(rows));
  }

  private boolean isVisible(CatalogPlugin catalog, Identifier table, boolean withDetails) {
    boolean isTemporary = table.namespace().length == 0 && CatalogV2Util.isSessionCatalog(catalog);
    return isTemporary
        || new RequiredPrivileges(session, Grants.current()).isVisible(catalog, table, withDetails);
  }
}
