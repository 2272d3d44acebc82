package org.libra.spark.session;

import java.util.Map;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.execution.CacheManager;
import org.libra.spark.common.BoundedMaps;
import org.libra.spark.compat.PrivateMembers;

/**
 * Knows whether a session has cached data. Spark's cache belongs to the server, and does not record
 * who has asked for an entry.
 */
final class SessionCaches {
  private static final int MAX_PLANS = 100;

  /** The last plans that the session wanted cached, and whether each was seen in the cache. */
  private final Map<LogicalPlan, Boolean> wanted = BoundedMaps.withMaxSize(MAX_PLANS);

  /** Records a normalized plan that Spark is about to cache, or has cached already. */
  void record(LogicalPlan plan) {
    wanted.put(plan.canonicalized(), false);
  }

  /** Returns whether one of the plans is cached. Forgets those that have left the cache. */
  boolean hasAnyIn(CacheManager cache) {
    synchronized (wanted) {
      wanted
          .entrySet()
          .removeIf(
              plan -> {
                boolean isCached =
                    PrivateMembers.cachedData(cache).stream()
                        .anyMatch(entry -> entry.plan().canonicalized().equals(plan.getKey()));
                boolean wasCached = plan.setValue(isCached);
                return wasCached && !isCached;
              });
      return wanted.containsValue(true);
    }
  }
}
