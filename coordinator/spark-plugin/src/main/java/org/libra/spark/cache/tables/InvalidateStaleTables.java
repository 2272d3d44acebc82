package org.libra.spark.cache.tables;

import com.google.common.collect.MapMaker;
import java.util.Map;
import org.apache.spark.sql.catalyst.QualifiedTableName;
import org.apache.spark.sql.catalyst.QueryPlanningTracker;
import org.apache.spark.sql.catalyst.analysis.PlanWithUnresolvedIdentifier;
import org.apache.spark.sql.catalyst.analysis.UnresolvedRelation;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.catalyst.plans.logical.InsertIntoStatement;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.PrivateMembers;
import org.libra.spark.storage.TableSettings;

/**
 * Invalidates stale entries in the session's table relation cache.
 *
 * <p>Spark caches the columns and files of each table that a session has read. Before analysis,
 * this rule evicts the statement's tables if they may have changed since they were cached. If the
 * cluster does not know all writers, {@link UnchangedRelations} replaces the cache.
 */
public record InvalidateStaleTables(SparkSession session) implements PlanRule {
  /** The {@link System#nanoTime} at which the analysis of each statement began. */
  private static final Map<QueryPlanningTracker, Long> BEGAN_AT =
      new MapMaker().weakKeys().makeMap();

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    PrivateMembers.enableRelationCache(
        session.sessionState().catalog(),
        TableSettings.cachesFileLists(),
        () -> new UnchangedRelations(session));
    SharedOptions.forgetInView();
    Plans.allNodes(plan).forEach(this::look);
    QueryPlanningTracker.get().foreach(it -> BEGAN_AT.putIfAbsent(it, System.nanoTime()));
    return plan;
  }

  /**
   * Returns whether this server knew the version before the current statement's analysis began. If
   * so, the file lists made during the analysis are at least as new as that version.
   */
  static boolean isOlderThanAnalysis(TableVersions.Version version) {
    return QueryPlanningTracker.get()
        .exists(it -> BEGAN_AT.containsKey(it) && version.isOlderThan(BEGAN_AT.get(it)));
  }

  private void look(LogicalPlan node) {
    if (node instanceof UnresolvedRelation relation) {
      forgetIfOld(relation);
    } else if (node instanceof InsertIntoStatement insert) {
      look(insert.table());
    } else if (node instanceof PlanWithUnresolvedIdentifier) {
      // The table behind an IDENTIFIER clause is not known yet, so invalidate all cached tables.
      session.sessionState().catalog().invalidateAllCachedTables();
    }
  }

  /**
   * Evicts stale cached tables that have this relation's name. Searches all schemas, because a view
   * or {@code SET PATH} can resolve the name outside the current schema.
   */
  private void forgetIfOld(UnresolvedRelation relation) {
    SessionCatalog catalog = session.sessionState().catalog();
    String name = relation.multipartIdentifier().last();
    if (PrivateMembers.relationCacheOf(catalog) instanceof UnchangedRelations unchanged) {
      unchanged.prepare(name);
    }
    for (QualifiedTableName key : PrivateMembers.cachedTableNames(catalog)) {
      if (key.name().equalsIgnoreCase(name)
          && catalog.getCachedTable(key) instanceof LogicalRelation known
          && (lacksBuckets(known)
              || SharedOptions.differsFromTable(known)
              || !RefreshFileLists.isCurrent(known, session))) {
        catalog.invalidateCachedTable(key);
      }
    }
  }

  /**
   * Returns whether the cached relation of a bucketed table lacks the bucket spec. Spark omits the
   * spec when it reads a Hive table. An INSERT that reused the relation would write unbucketed
   * files.
   */
  private static boolean lacksBuckets(LogicalRelation cached) {
    return cached.catalogTable().exists(table -> table.bucketSpec().isDefined())
        && cached.relation() instanceof HadoopFsRelation files
        && files.bucketSpec().isEmpty();
  }
}
