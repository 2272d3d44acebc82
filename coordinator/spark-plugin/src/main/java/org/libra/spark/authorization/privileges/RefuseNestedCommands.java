package org.libra.spark.authorization.privileges;

import java.util.List;
import org.apache.spark.sql.catalyst.plans.logical.Command;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.libra.spark.catalog.commands.CommandTable;
import org.libra.spark.catalog.objects.Privilege;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.grants.Grants;
import org.libra.spark.request.Caller;

/**
 * Refuses a command that would run as part of another plan. A request of Spark Connect can put one
 * into a union or a subquery. The rules that filter the result of a command, or limit its effect,
 * see only the root of a plan.
 */
public record RefuseNestedCommands() implements PlanRule {
  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    if (!Grants.current().restricts(Caller.current())
        || SparkClasses.isScriptOrExecuteImmediate(plan.nodeName())) {
      return plan;
    }
    List<LogicalPlan> roots = Plans.commands(plan);
    for (LogicalPlan node : Plans.allNodes(plan)) {
      if (node instanceof Command
          && SparkClasses.isBuiltIn(node.getClass())
          && !(roots.contains(node) && (roots.size() == 1 || isWrite(node)))
          && !CallStack.isPrintingPlan()) {
        throw Errors.permissionDenied(
            "%s may not run %s inside a union or a subquery. Run it as a statement of its own."
                .formatted(Caller.current().name(), node.nodeName()));
      }
    }
    return plan;
  }

  /** An INSERT into several tables is a union of writes. */
  private static boolean isWrite(LogicalPlan command) {
    Privilege privilege = CommandTable.named(command.getClass().getSimpleName()).privilege();
    return privilege == Privilege.MODIFY || privilege == Privilege.PATH;
  }
}
