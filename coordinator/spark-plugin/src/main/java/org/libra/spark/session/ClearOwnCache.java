package org.libra.spark.session;

import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.ClearCacheCommand$;
import org.libra.spark.common.BoundedMaps;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.PrivateMembers;
import org.libra.spark.grants.Grants;
import org.libra.spark.request.Caller;

/**
 * Makes a user's CLEAR CACHE remove only the entries that no other user has asked for. Spark's
 * cache belongs to the whole server.
 */
public record ClearOwnCache(SparkSession session) implements PlanRule {
  /**
   * Who has asked for each entry, by the hash of its plan. A plan itself can hold many rows. An
   * entry without a record stays cached.
   */
  private static final Map<Integer, Set<String>> USERS = BoundedMaps.withMaxSize(10_000);

  /** Records that the caller asks Spark to cache this normalized plan. */
  static void record(LogicalPlan plan, SparkSession session) {
    int hash = plan.semanticHash();
    boolean isCached =
        PrivateMembers.cachedData(session.sharedState().cacheManager()).stream()
            .anyMatch(entry -> entry.plan().semanticHash() == hash);
    if (!isCached) {
      USERS.put(hash, ConcurrentHashMap.newKeySet());
    }
    Set<String> users = USERS.get(hash);
    if (users != null) {
      users.add(Caller.current().name());
    }
  }

  /** Turns a request for {@code catalog.clearCache} into SQL. Spark would run it without a plan. */
  public static Object asSql(Object message) {
    if (!(message instanceof ExecutePlanRequest request)
        || !request.getPlan().getRoot().getCatalog().hasClearCache()) {
      return message;
    }
    ExecutePlanRequest.Builder changed = request.toBuilder();
    changed.getPlanBuilder().getRootBuilder().getSqlBuilder().setQuery("CLEAR CACHE");
    return changed.build();
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    if (!(plan instanceof ClearCacheCommand$) || !Grants.current().restricts(Caller.current())) {
      return plan;
    }
    String user = Caller.current().name();
    return Plans.command("CLEAR CACHE", (name, options) -> clearFor(user));
  }

  private String[] clearFor(String user) {
    Set<Integer> unwanted = new HashSet<>();
    USERS.forEach(
        (hash, users) -> {
          if (users.remove(user) && users.isEmpty()) {
            unwanted.add(hash);
          }
        });
    PrivateMembers.uncache(
        session.sharedState().cacheManager(),
        entry -> unwanted.contains(entry.plan().semanticHash()));
    return new String[0];
  }
}
