package org.libra.spark.session;

import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.cache.tables.RefreshStaleCacheEntries;
import org.libra.spark.common.PlanRule;
import org.libra.spark.compat.CallStack;

/**
 * Records which plans a session caches. It must be the last normalization rule, because the
 * normalized plan is the key of Spark's cache.
 */
public record RecordCachedPlans(SparkSession session) implements PlanRule {

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    // Skip rebuilds and refreshes: the session that renews an entry has not asked to cache it.
    if (CallStack.isComputingCacheKey()
        && !RefreshStaleCacheEntries.isRebuilding()
        && !CallStack.isInRefreshTable()) {
      ClearOwnCache.record(plan, session);
      SessionStates.stateOf(session).ifPresent(state -> state.caches().record(plan));
    }
    return plan;
  }
}
