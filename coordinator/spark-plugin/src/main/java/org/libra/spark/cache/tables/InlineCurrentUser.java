package org.libra.spark.cache.tables;

import org.apache.spark.sql.catalyst.expressions.ArrayContains;
import org.apache.spark.sql.catalyst.expressions.CurrentUser;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.expressions.SubqueryExpression;
import org.apache.spark.sql.catalyst.optimizer.ReplaceCurrentLike;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.trees.TreePattern$;
import org.apache.spark.sql.catalyst.util.GenericArrayData;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DataTypes;
import org.apache.spark.unsafe.types.UTF8String;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRewrite;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.grants.HomeDirectoryOfCaller;
import org.libra.spark.grants.policies.IsMember;
import org.libra.spark.request.Caller;

/**
 * Keeps one user from getting another user's rows out of Spark's cache.
 *
 * <p>Spark looks up cached rows by plan before it evaluates {@code current_user()}, so all users of
 * a cached view would get the first user's rows. This rule replaces {@code current_user()}, {@code
 * is_member()} and similar functions by literals before that lookup. Views without these functions
 * are still cached only once.
 */
public record InlineCurrentUser(SparkSession session) implements PlanRule {

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    // A view's definition must keep current_user(), so that each reader gets their own name.
    if (Plans.definesView(plan) || !plan.containsPattern(TreePattern$.MODULE$.CURRENT_LIKE())) {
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
                        : ownFunctionFor(Caller.current(), it)));
  }

  /** Evaluates the functions that depend on the user for this user, who need not be the caller. */
  public static Expression asSeenBy(Caller user, Expression expression) {
    return Plans.rewriteParts(
        expression,
        it -> {
          if (it instanceof IsMember test) {
            Expression answer = forUser(test, user);
            return answer.foldable() ? new Literal(answer.eval(null), answer.dataType()) : answer;
          }
          return it instanceof CurrentUser
              ? Literal.create(user.name(), it.dataType())
              : ownFunctionFor(user, it);
        });
  }

  /** Evaluates a function of the plug-in for a user. Returns other expressions as they are. */
  private static Expression ownFunctionFor(Caller user, Expression expression) {
    if (expression instanceof HomeDirectoryOfCaller) {
      return HomeDirectoryOfCaller.valueFor(user);
    }
    return expression instanceof IsMember test ? forUser(test, user) : expression;
  }

  private static Expression forUser(IsMember test, Caller caller) {
    if (!caller.hasAllGroups()) {
      throw Errors.permissionDenied(
          caller.name()
              + " is in too many groups for is_member(): their names do not fit into a request to"
              + " Spark. In a policy, list the groups after TO or EXCEPT instead.");
    }
    Object[] groups = caller.groups().stream().sorted().map(UTF8String::fromString).toArray();
    DataType type = DataTypes.createArrayType(DataTypes.StringType, false);
    return new ArrayContains(new Literal(new GenericArrayData(groups), type), test.group());
  }
}
