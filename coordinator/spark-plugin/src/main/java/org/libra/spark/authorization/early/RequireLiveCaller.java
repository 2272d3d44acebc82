package org.libra.spark.authorization.early;

import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRule;
import org.libra.spark.compat.CallStack;
import org.libra.spark.grants.Grants;
import org.libra.spark.request.RequestContext;
import org.libra.spark.write.streams.RunningStreams;

/**
 * Makes sure that a plan never gets a user whom its thread has only inherited. A plan without a
 * {@link RequestContext} is refused while authorization is on. Otherwise it has no user and no
 * pool.
 *
 * <p>This rule must precede all rules that use the caller or {@code current_user()}.
 */
public record RequireLiveCaller(SparkSession session) implements PlanRule {

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    RequestContext context = RequestContext.ofThread();
    if (context == null) {
      RequestContext.clearThread();
      // Table formats also maintain their logs in the background, after the statement has ended.
      if (Grants.current().mode == Grants.Mode.ON && !CallStack.isInDeltaOrIceberg()) {
        throw Errors.permissionDenied(
            "The thread \"%s\" belongs to no running statement, so its query has no user."
                    .formatted(Thread.currentThread().getName())
                + " Run the query on the thread on which Spark called your code.");
      }
    } else if (context.isStopped()) {
      throw Errors.raise("OPERATION_CANCELED", "HY008", "The statement has ended.");
    } else {
      context.applyUser();
      RunningStreams.recordPlan(context, session);
    }
    return plan;
  }
}
