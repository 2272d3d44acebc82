package org.libra.spark.rights;

import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import java.util.regex.Pattern;
import org.apache.spark.sql.catalyst.analysis.UnresolvedRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.trees.TreePattern$;
import org.libra.spark.common.PlanRule;
import org.libra.spark.grants.Caller;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.RequiredRight;
import org.libra.spark.grants.Right;
import org.libra.spark.grants.Securable;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Checks the PATH right for {@code SELECT * FROM csv.`/path`} before analysis.
 *
 * <p>Without this rule, {@link RightsCheck} would refuse the query that infers the schema. Spark
 * would then report an unrelated error instead of the missing right.
 */
public final class CheckFileQueryRights implements PlanRule {
  /** The file formats for which Spark runs a query to infer the schema. */
  private static final Set<String> FORMATS = Set.of("csv", "json", "xml");

  /**
   * Matches a path without wildcards. Paths with wildcards are left to {@link RightsCheck}, which
   * checks each matching file.
   */
  private static final Pattern PATH = Pattern.compile("([A-Za-z][A-Za-z0-9+.-]*:)?/[^*?\\[{\\\\]*");

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    Grants grants = Grants.current();
    Caller caller = Caller.current();
    if (!grants.isEnforcedFor(caller)
        || !plan.containsPattern(TreePattern$.MODULE$.UNRESOLVED_RELATION())) {
      return plan;
    }
    List<RequiredRight> missing = new ArrayList<>();
    for (LogicalPlan leaf : CollectionConverters.asJava(plan.collectLeaves())) {
      if (leaf instanceof UnresolvedRelation relation && isFile(relation)) {
        missing.add(
            new RequiredRight(
                caller, Right.PATH, Securable.path(relation.multipartIdentifier().last())));
      }
    }
    missing.removeIf(grants::allows);
    RightsCheck.refuseOwnPlan(missing, grants, caller);
    return plan;
  }

  private static boolean isFile(UnresolvedRelation relation) {
    List<String> name = CollectionConverters.asJava(relation.multipartIdentifier());
    return name.size() == 2
        && FORMATS.contains(name.get(0).toLowerCase(Locale.ROOT))
        && PATH.matcher(name.get(1)).matches();
  }
}
