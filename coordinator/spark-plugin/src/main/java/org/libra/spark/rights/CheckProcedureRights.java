package org.libra.spark.rights;

import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import org.apache.spark.sql.catalyst.analysis.UnresolvedProcedure;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.expressions.NamedArgumentExpression;
import org.apache.spark.sql.catalyst.plans.logical.Call;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.grants.Caller;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.RequiredRight;
import org.libra.spark.grants.Securable;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Checks the rights for a {@code CALL} statement before analysis. {@link RightsCheck} would be too
 * late, because Spark runs procedures during analysis.
 */
public final class CheckProcedureRights extends Rule<LogicalPlan> {
  /**
   * The Iceberg procedures that the owner of a table may call. Each affects only the table that its
   * first argument names.
   */
  private static final Set<String> OF_TABLES =
      Set.of(
          "ancestors_of",
          "cherrypick_snapshot",
          "compute_table_stats",
          "expire_snapshots",
          "rewrite_data_files",
          "rewrite_manifests",
          "rewrite_position_delete_files",
          "rollback_to_snapshot",
          "rollback_to_timestamp",
          "set_current_snapshot");

  private final SparkSession session;

  public CheckProcedureRights(SparkSession session) {
    this.session = session;
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    if (!(plan instanceof Call call && call.procedure() instanceof UnresolvedProcedure procedure)) {
      return plan;
    }
    Grants grants = Grants.current();
    Caller caller = Caller.current();
    if (grants.requiresRightsCheck(caller)) {
      List<String> name = new ArrayList<>(CollectionConverters.asJava(procedure.nameParts()));
      String table = OF_TABLES.contains(name.get(name.size() - 1)) ? table(call) : null;
      ObjectNames names = new ObjectNames(session);
      Securable catalog = names.catalog(name);
      RequiredRights needs = new RequiredRights(session, grants);
      needs.addOwnership(table == null ? catalog : names.tableIn(catalog, table), caller);
      List<RequiredRight> missing = needs.missing();
      if (!missing.isEmpty()) {
        RightsCheck.refuse(missing, grants, caller);
      }
    }
    return plan;
  }

  /** Returns the value of the argument {@code table}; null if it is missing or is not a literal. */
  private static String table(Call call) {
    for (Expression argument : CollectionConverters.asJava(call.args())) {
      boolean isNamed = argument instanceof NamedArgumentExpression;
      if (!isNamed || ((NamedArgumentExpression) argument).key().equalsIgnoreCase("table")) {
        Expression value = isNamed ? ((NamedArgumentExpression) argument).value() : argument;
        return value instanceof Literal literal ? String.valueOf(literal.value()) : null;
      }
    }
    return null;
  }
}
