package org.libra.spark.rights;

import java.util.List;
import java.util.Locale;
import org.apache.spark.sql.catalyst.analysis.ExpressionWithUnresolvedIdentifier;
import org.apache.spark.sql.catalyst.analysis.FunctionRegistry$;
import org.apache.spark.sql.catalyst.analysis.UnresolvedFunction;
import org.apache.spark.sql.catalyst.analysis.UnresolvedRelation;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.ExpressionInfo;
import org.apache.spark.sql.catalyst.expressions.SubqueryExpression;
import org.apache.spark.sql.catalyst.plans.logical.Filter;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.Project;
import org.apache.spark.sql.catalyst.plans.logical.ScriptTransformation;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.CreateTableLikeCommand;
import org.apache.spark.sql.execution.command.ResetCommand;
import org.apache.spark.sql.execution.command.SetCommand;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.grants.Caller;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.RequiredRight;
import org.libra.spark.grants.Right;
import org.libra.spark.grants.Securable;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Checks before analysis what Delta and Iceberg would hide from {@link RightsCheck}.
 *
 * <p>The plans that a format runs for itself need no rights. But it puts texts of users into them,
 * such as constraints. What was checked with the user's statement is resolved by then. So all that
 * is unresolved in such a plan must be harmless, or else the user needs the right CODE.
 */
public final class CheckTableFormatRights extends Rule<LogicalPlan> {
  /** With this setting, a Delta table can stand for any other. */
  private static final String REDIRECTS = "spark.databricks.delta.enableTableRedirectFeature";

  private final SparkSession session;

  public CheckTableFormatRights(SparkSession session) {
    this.session = session;
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    Grants grants = Grants.current();
    Caller caller = Caller.current();
    RequiredRights needs = new RequiredRights(session, grants);
    plan.foreach(
        node -> {
          if (node instanceof CreateTableLikeCommand) {
            // Delta's command for this does not name the source any more.
            needs.add(node, caller);
          } else if (node.getClass().getSimpleName().equals("CloneTableStatement")) {
            // In other catalogs than Spark's own, Delta creates the clone during analysis.
            UnresolvedRelation clone = TableFormats.callGetterChain(node, "target");
            needs.addCreation(CollectionConverters.asJava(clone.multipartIdentifier()), caller);
          }
          return null;
        });
    RightsCheck.recordAndCheck(needs, grants);

    RequiredRight code = new RequiredRight(caller, Right.CODE, Securable.ALL_CODE);
    if (grants.requiresRightsCheck(caller)
        && !grants.allows(code)
        && (followsRedirects(plan) || (mayReadOrRunCode(plan) && CallStack.isInDeltaOrIceberg()))) {
      RightsCheck.refuse(List.of(code), grants, caller);
    }
    return plan;
  }

  private boolean followsRedirects(LogicalPlan plan) {
    // Let the user take the setting back.
    return Boolean.parseBoolean(session.conf().get(REDIRECTS, "false").trim())
        && !(plan instanceof SetCommand || plan instanceof ResetCommand);
  }

  private boolean mayReadOrRunCode(LogicalPlan plan) {
    return plan.exists(node -> node.expressions().exists(it -> it.exists(this::isUnchecked)));
  }

  private boolean isUnchecked(Expression expression) {
    if (expression instanceof UnresolvedFunction function) {
      return !function.isInternal() && !isHarmless(function);
    }
    if (expression instanceof SubqueryExpression subquery) {
      return subquery.plan().exists(CheckTableFormatRights::isUncheckedNode)
          || mayReadOrRunCode(subquery.plan());
    }
    return expression instanceof ExpressionWithUnresolvedIdentifier;
  }

  /** For {@code replaceUsing}, Delta builds a subquery that filters the user's rows. */
  private static boolean isUncheckedNode(LogicalPlan node) {
    return node instanceof ScriptTransformation
        || !(node.resolved() || node instanceof Filter || node instanceof Project);
  }

  /** A session can have a function of its own with the name of a built-in one. */
  private boolean isHarmless(UnresolvedFunction function) {
    String name = function.nameParts().mkString(".").toLowerCase(Locale.ROOT);
    Option<ExpressionInfo> builtIn =
        FunctionRegistry$.MODULE$.expressions().get(name).map(it -> it._1());
    return builtIn.isDefined()
        && builtIn.equals(session.sessionState().catalog().lookupBuiltinOrTempFunction(name))
        && !SparkClasses.USER_CODE_NODES.contains(
            builtIn.get().getClassName().replaceFirst(".*\\.", ""));
  }
}
