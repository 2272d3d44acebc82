package org.libra.spark.rights;

import java.util.List;
import java.util.Set;
import org.apache.spark.sql.AnalysisException;
import org.apache.spark.sql.catalyst.analysis.UnresolvedRelation;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.catalyst.plans.logical.InsertIntoStatement;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.libra.spark.catalogs.CatalogAdapter;
import org.libra.spark.common.Catalogs;
import org.libra.spark.common.PlanRule;
import org.libra.spark.grants.Caller;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.Right;
import org.libra.spark.owners.ObjectNames;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Checks a table that a statement names with options, as in {@code FROM t WITH (…)}, before the
 * analysis.
 *
 * <p>{@link RightsCheck} would be too late. The analysis connects to a database with these options,
 * and keeps the table with them in the session's cache, from which views take it too.
 */
public record CheckReaderOptions(SparkSession session) implements PlanRule {

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    Grants grants = Grants.current();
    Caller caller = Caller.current();
    if (!grants.requiresRightsCheck(caller)) {
      return plan;
    }
    RequiredRights needs = new RequiredRights(session, grants);
    plan.foreach(
        node -> {
          if (node instanceof UnresolvedRelation table) {
            add(table, Right.SELECT, needs);
          } else if (node instanceof InsertIntoStatement insert
              && insert.table() instanceof UnresolvedRelation table) {
            add(table, Right.MODIFY, needs);
          }
          return null;
        });
    RightsCheck.refuseOwnPlan(needs.missing(), grants, caller);
    return plan;
  }

  private void add(UnresolvedRelation relation, Right right, RequiredRights needs) {
    Set<String> options = relation.clearWritePrivileges().options().keySet();
    SessionCatalog metastore = session.sessionState().catalog();
    if (options.isEmpty() || metastore.isTempView(relation.multipartIdentifier())) {
      return;
    }
    List<String> name =
        new ObjectNames(session)
            .fullName(CollectionConverters.asJava(relation.multipartIdentifier()));
    CatalogPlugin catalog = Catalogs.get(name.get(0), session);
    needs.catalogRules().addOptions(catalog, options, Caller.current());
    if (name.size() != 3 || !CatalogAdapter.extendsMetastore(catalog)) {
      return;
    }
    try {
      CatalogTable table =
          metastore.getTableRawMetadata(Catalogs.inMetastore(Catalogs.identifier(name)));
      needs.addTable(name, right, Caller.current());
      needs.catalogRules().addOptions(table, options, Caller.current());
    } catch (AnalysisException missing) {
      // The analysis reports that.
    }
  }
}
