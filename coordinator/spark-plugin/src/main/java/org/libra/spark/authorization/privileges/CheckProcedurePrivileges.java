package org.libra.spark.authorization.privileges;

import java.util.List;
import java.util.Locale;
import java.util.Set;
import org.apache.spark.sql.catalyst.analysis.UnresolvedProcedure;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.expressions.NamedArgumentExpression;
import org.apache.spark.sql.catalyst.plans.logical.Call;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.catalog.objects.ObjectNames;
import org.libra.spark.catalog.objects.Privilege;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.common.PlanRule;
import org.libra.spark.grants.Grants;
import org.libra.spark.request.Caller;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Checks the privileges for a {@code CALL} statement before analysis. {@link PrivilegeCheck} would
 * be too late, because Spark runs procedures during analysis.
 */
public record CheckProcedurePrivileges(SparkSession session) implements PlanRule {
  /**
   * The Iceberg procedures that the owner of a table may call. Each affects only the table passed
   * as its first argument.
   */
  private static final Set<String> OWNER_PROCEDURES =
      Set.of(
          "cherrypick_snapshot",
          "compute_partition_stats",
          "compute_table_stats",
          "expire_snapshots",
          "fast_forward",
          "publish_changes",
          "remove_orphan_files",
          "rewrite_data_files",
          "rewrite_manifests",
          "rewrite_position_delete_files",
          "rollback_to_snapshot",
          "rollback_to_timestamp",
          "set_current_snapshot");

  /** The Iceberg procedures that only read the table in their first argument. They need SELECT. */
  private static final Set<String> READ_PROCEDURES =
      Set.of("ancestors_of", "create_changelog_view");

  /**
   * The Iceberg procedures whose arguments can name any file that Spark can reach. They bypass
   * table privileges just as user code can, so the caller also needs the CODE privilege.
   */
  private static final Set<String> ANY_FILE_PROCEDURES =
      Set.of("add_files", "migrate", "register_table", "rewrite_table_path", "snapshot");

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    Grants grants = Grants.current();
    RequiredPrivileges needs = new RequiredPrivileges(session, grants);
    addPrivilegesForProcedureCalls(plan, needs, session);
    PrivilegeCheck.recordAndCheck(needs, grants);
    return plan;
  }

  /** Adds the privileges required by the CALL statements in an unanalyzed plan to {@code needs}. */
  public static void addPrivilegesForProcedureCalls(
      LogicalPlan plan, RequiredPrivileges needs, SparkSession session) {
    plan.foreach(
        node -> {
          if (node instanceof Call call && !call.procedure().resolved()) {
            add(call, needs, new ObjectNames(session));
          }
          return null;
        });
  }

  private static void add(Call call, RequiredPrivileges needs, ObjectNames names) {
    Caller caller = Caller.current();
    if (!(call.procedure() instanceof UnresolvedProcedure procedure)) {
      needs.refuse("run a procedure whose name is computed", caller);
      return;
    }
    String name = procedure.nameParts().last().toLowerCase(Locale.ROOT);
    Securable catalog = names.catalog(CollectionConverters.asJava(procedure.nameParts()));
    String argument =
        OWNER_PROCEDURES.contains(name) || READ_PROCEDURES.contains(name) ? table(call) : null;
    List<String> table = argument == null ? null : names.tableIn(catalog, argument);
    if (table == null) {
      needs.addOwnership(catalog, caller);
    } else {
      needs.addTable(
          table, READ_PROCEDURES.contains(name) ? Privilege.SELECT : Privilege.OWN, caller);
    }
    if (name.equals("remove_orphan_files") && catalog.isInUserCatalog()) {
      // This procedure commits nothing, so the catalog would only authorize a load. It also lists
      // files as Spark's own user.
      needs.refuse("remove orphan files in a catalog with identity: user", caller);
    }
    if (ANY_FILE_PROCEDURES.contains(name)
        || (name.equals("remove_orphan_files") && namesFiles(call))) {
      needs.needCode(caller);
    }
  }

  /**
   * Returns whether a call of {@code remove_orphan_files} could delete files outside its table. It
   * could if it passes {@code location} (the third argument) or {@code file_list_view}.
   */
  private static boolean namesFiles(Call call) {
    return call.args().count(it -> !(it instanceof NamedArgumentExpression)) > 2
        || call.args()
            .exists(
                it ->
                    it instanceof NamedArgumentExpression named
                        && named.key().toLowerCase(Locale.ROOT).matches("location|file_list_view"));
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
