package org.libra.spark.rights;

import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import org.apache.spark.sql.AnalysisException;
import org.apache.spark.sql.catalyst.analysis.UnresolvedRelation;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.catalyst.plans.logical.InsertIntoStatement;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.common.Catalogs;
import org.libra.spark.common.PlanRule;
import org.libra.spark.grants.Caller;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.Right;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Checks a table that a statement names with options, as in {@code FROM t WITH (…)}, before the
 * analysis.
 *
 * <p>{@link RightsCheck} would be too late. The analysis connects to a database with these options,
 * and keeps the table with them in the session's cache, from which views take it too.
 */
public record CheckReaderOptions(SparkSession session) implements PlanRule {
  /** The options that change neither the SQL that a database gets, nor the connection to it. */
  private static final Set<String> JDBC_TUNING =
      Set.of("batchsize", "fetchsize", "numpartitions", "querytimeout");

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
    List<String> options = new ArrayList<>(relation.clearWritePrivileges().options().keySet());
    SessionCatalog catalog = session.sessionState().catalog();
    if (options.isEmpty() || catalog.isTempView(relation.multipartIdentifier())) {
      return;
    }
    List<String> name =
        new ObjectNames(session)
            .fullName(CollectionConverters.asJava(relation.multipartIdentifier()));
    if (name.size() != 3 || !name.get(0).equalsIgnoreCase(Catalogs.SESSION_CATALOG)) {
      return;
    }
    CatalogTable table;
    try {
      table = catalog.getTableRawMetadata(Catalogs.inMetastore(Catalogs.identifier(name)));
    } catch (AnalysisException missing) {
      // The analysis reports that.
      return;
    }
    needs.addTable(name, right, Caller.current());
    options.removeIf(key -> JDBC_TUNING.contains(key.toLowerCase(Locale.ROOT)));
    boolean isInDatabase =
        table.storage().properties().exists(it -> it._1().equalsIgnoreCase("url"));
    if (isInDatabase && !options.isEmpty()) {
      String action = "use the option " + options.get(0) + " with a JDBC table";
      needs.refuse(action, Caller.current());
    }
  }
}
