package org.libra.spark.rights;

import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.SubqueryExpression;
import org.apache.spark.sql.catalyst.optimizer.ReplaceCurrentLike;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.trees.TreePattern$;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.AlterViewAsCommand;
import org.apache.spark.sql.execution.command.CreateViewCommand;
import org.libra.spark.common.PlanRewrite;
import org.libra.spark.common.PlanRule;

/**
 * Keeps one user from getting another user's rows out of Spark's cache.
 *
 * <p>Spark looks up cached rows by plan before it evaluates {@code current_user()}, so all users of
 * a cached view would get the first user's rows. This rule replaces {@code current_user()}, {@code
 * current_schema()} and similar functions by literals before that lookup. Views without these
 * functions are still cached only once.
 */
public record InlineCurrentUser(SparkSession session) implements PlanRule {

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    // A view's definition must keep current_user(), so that each reader gets their own name.
    boolean definesView = plan instanceof CreateViewCommand || plan instanceof AlterViewAsCommand;
    if (definesView || !plan.containsPattern(TreePattern$.MODULE$.CURRENT_LIKE())) {
      return plan;
    }
    return replace(plan, new ReplaceCurrentLike(session.sessionState().catalogManager()));
  }

  /** Applies Spark's rule to a plan and to its subqueries, which the rule itself skips. */
  private static LogicalPlan replace(LogicalPlan plan, ReplaceCurrentLike rule) {
    return rule.apply(plan)
        .transformAllExpressions(
            new PlanRewrite<Expression>(
                it ->
                    it instanceof SubqueryExpression subquery
                        ? (Expression) subquery.withNewPlan(replace(subquery.plan(), rule))
                        : it));
  }
}
