package org.libra.spark.authorization.usercatalogs;

import java.util.Optional;
import org.apache.spark.sql.catalyst.analysis.GlobalTempView$;
import org.apache.spark.sql.catalyst.plans.logical.CacheTableAsSelect;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.View;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.AlterViewAsCommand;
import org.apache.spark.sql.execution.command.CreateViewCommand;
import org.apache.spark.sql.execution.datasources.CreateTempViewUsing;
import org.libra.spark.authorization.views.GlobalTempViews;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CallStack;
import org.libra.spark.grants.Grants;

/**
 * Keeps a user's storage keys out of Spark's cache and out of global temporary views. All sessions
 * of a server share these, and Spark gives a cached table to each reader, with its keys.
 */
public record RefuseSharedPlans(SparkSession session) implements PlanRule {
  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    if (!Grants.current().separatesIdentities()
        || LoadedObject.anyCatalogIn(plan, session).isEmpty()) {
      return plan;
    }
    if (plan instanceof CacheTableAsSelect || CallStack.isAddingQueryToCache()) {
      refuse(plan, "cached", "localCheckpoint()");
    }
    for (LogicalPlan node : Plans.allNodes(plan)) {
      if (isGlobalView(node)) {
        refuse(node, "used in a global temporary view", "a temporary or persistent view");
      }
    }
    return plan;
  }

  private boolean isGlobalView(LogicalPlan node) {
    return (node instanceof CreateViewCommand create
            && create.viewType() == GlobalTempView$.MODULE$)
        || (node instanceof CreateTempViewUsing using && using.global())
        || (node instanceof AlterViewAsCommand alter
            && GlobalTempViews.isGlobal(alter.name(), session))
        || (node instanceof View view
            && view.isTempView()
            && GlobalTempViews.isGlobal(view.desc().identifier(), session));
  }

  private void refuse(LogicalPlan plan, String use, String alternative) {
    Optional<String> catalog = LoadedObject.anyCatalogIn(plan, session);
    if (catalog.isPresent()) {
      throw Errors.permissionDenied(
          ("A table or view of the catalog %s cannot be %s on a shared server, because other users"
                  + " would get its storage keys. Use %s, or a server group with sharing:"
                  + " server-per-user.")
              .formatted(catalog.get(), use, alternative));
    }
  }
}
