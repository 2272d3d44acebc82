package org.libra.spark.authorization.early;

import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.plans.Inner$;
import org.apache.spark.sql.catalyst.plans.logical.Filter;
import org.apache.spark.sql.catalyst.plans.logical.Join;
import org.apache.spark.sql.catalyst.plans.logical.JoinHint;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.MergeIntoTable;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.authorization.policies.rules.ApplyPolicies;
import org.libra.spark.authorization.privileges.PrivilegeCheck;
import org.libra.spark.authorization.privileges.RequiredPrivileges;
import org.libra.spark.common.Plans;
import org.libra.spark.grants.Grants;
import org.libra.spark.request.Caller;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Checks a write in the middle of its analysis, before Spark alters the schema of its table. The
 * target and the source are resolved by then, so this makes the checks that would follow later.
 */
public final class CheckSchemaEvolution {
  private CheckSchemaEvolution() {}

  /** Throws if a privilege or a policy forbids the plan, and records its tables for the history. */
  public static void check(LogicalPlan plan, SparkSession session) {
    Grants grants = PrivilegeCheck.grantsForCheck();
    Caller caller = Caller.current();
    RequiredPrivileges needs = new RequiredPrivileges(session, grants);
    needs.add(plan, caller);
    for (LogicalPlan node : Plans.allNodes(plan)) {
      if (node instanceof MergeIntoTable merge) {
        readsOf(merge, session).forEach(query -> needs.add(query, caller));
      }
    }
    PrivilegeCheck.recordAndCheck(needs, grants);
    // This finds the policies that no longer work. The rule runs again for the final plan.
    new ApplyPolicies(session).apply(plan);
  }

  /**
   * Returns queries that read what a MERGE reads besides its source. Spark alters the table even if
   * the functions and subqueries of a condition are not resolved yet.
   */
  private static List<LogicalPlan> readsOf(MergeIntoTable merge, SparkSession session) {
    List<Expression> conditions = new ArrayList<>(List.of(merge.mergeCondition()));
    Stream.of(merge.matchedActions(), merge.notMatchedActions(), merge.notMatchedBySourceActions())
        .flatMap(actions -> CollectionConverters.asJava(actions).stream())
        .forEach(action -> action.condition().foreach(conditions::add));
    LogicalPlan rows =
        new Join(
            merge.targetTable(),
            merge.sourceTable(),
            Inner$.MODULE$,
            Option.empty(),
            JoinHint.NONE());
    List<LogicalPlan> reads = new ArrayList<>(List.of(merge.targetTable()));
    for (Expression condition : conditions) {
      if (!condition.resolved()) {
        reads.add(session.sessionState().analyzer().execute(new Filter(condition, rows)));
      }
    }
    return reads;
  }
}
