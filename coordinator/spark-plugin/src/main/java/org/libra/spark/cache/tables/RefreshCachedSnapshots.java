package org.libra.spark.cache.tables;

import java.util.Arrays;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import org.apache.spark.sql.catalyst.analysis.NoSuchTableException;
import org.apache.spark.sql.catalyst.analysis.UnresolvedRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.execution.CacheManager;
import org.apache.spark.sql.execution.CachedData;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.execution.datasources.v2.V2TableRefreshUtil;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.common.operations.JobGate;
import org.libra.spark.compat.PrivateMembers;

/**
 * Keeps statements from reading an old snapshot of an Iceberg table.
 *
 * <p>While such a table is cached, Spark gives all sessions the cached snapshot. This rule asks the
 * catalog whether the table has changed, and if so refreshes the cache. It runs before analysis, so
 * that new columns resolve. It runs again before execution, because a DataFrame may have been
 * analyzed earlier.
 */
public record RefreshCachedSnapshots(SparkSession session, boolean isAnalyzed) implements PlanRule {

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    CacheManager cache = session.sharedState().cacheManager();
    if (cache.isEmpty() || RefreshStaleCacheEntries.isRebuilding()) {
      return plan;
    }
    Set<String> names = new TreeSet<>(String.CASE_INSENSITIVE_ORDER);
    for (LogicalPlan node : Plans.allNodes(plan)) {
      if (node instanceof UnresolvedRelation table) {
        names.add(table.multipartIdentifier().last());
      } else if (node instanceof DataSourceV2Relation table && followsCatalog(table)) {
        names.add(table.identifier().get().name());
      }
    }
    boolean isCached = false;
    for (CachedData cached : PrivateMembers.cachedData(cache)) {
      for (LogicalPlan node : Plans.allNodes(cached.plan())) {
        if (node instanceof DataSourceV2Relation table
            && followsCatalog(table)
            && names.contains(table.identifier().get().name())) {
          isCached = true;
          if (hasChanged(table)) {
            cacheAgain(table, cache);
          }
        }
      }
    }
    // Refresh the plan too: its snapshot may come from a cache entry that was replaced since.
    return isCached && isAnalyzed ? V2TableRefreshUtil.refresh(session, plan, true) : plan;
  }

  private static boolean followsCatalog(DataSourceV2Relation table) {
    return table.isVersioned()
        && table.timeTravelSpec().isEmpty()
        && table.catalog().isDefined()
        && table.identifier().isDefined();
  }

  private static boolean hasChanged(DataSourceV2Relation cached) {
    try {
      Table now = ((TableCatalog) cached.catalog().get()).loadTable(cached.identifier().get());
      return !cached.table().version().equals(now.version())
          || !Arrays.equals(cached.table().columns(), now.columns());
    } catch (NoSuchTableException dropped) {
      return true;
    }
  }

  private void cacheAgain(DataSourceV2Relation table, CacheManager cache) {
    // A probe must not change the cache that all sessions share.
    JobGate.refuseProbe();
    List<String> name = Catalogs.fullName(table.catalog().get(), table.identifier().get());
    synchronized (RefreshStaleCacheEntries.REBUILD) {
      cache.recacheTableOrView(session, Plans.seq(name), false);
    }
  }
}
