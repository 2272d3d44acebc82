package org.libra.spark.catalog.system;

import java.util.HashMap;
import java.util.IdentityHashMap;
import java.util.Map;
import java.util.Objects;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.RowLevelWrite;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.request.RequestContext;

/**
 * Keeps the rows of system tables out of Spark's cache, which all users share (I37).
 *
 * <p>Each plan gets new table objects just before Spark looks it up in the cache, so no entry can
 * match. The refusal only tells the user that caching has no effect.
 *
 * <p>Spark plans a MERGE, UPDATE or DELETE with several scans of each source. If these scans had
 * different rows, the write would lose or double rows of its target. So they share one fetch.
 */
public record KeepSystemTablesFresh() implements PlanRule {
  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    Map<LogicalPlan, LogicalPlan> fresh = new IdentityHashMap<>();
    boolean changesRows = Plans.commands(plan).stream().anyMatch(RowLevelWrite.class::isInstance);
    Map<String, SystemTable> shared = new HashMap<>();
    for (LogicalPlan node : Plans.allNodes(plan)) {
      if (node instanceof DataSourceV2Relation relation
          && relation.table() instanceof SystemTable table) {
        // A stream would keep the stored rows of each micro-batch until its end.
        if (CallStack.isAddingQueryToCache() || isInStream()) {
          throw SystemCatalog.refuse(table.name());
        }
        SystemTable copy =
            changesRows
                ? shared.computeIfAbsent(table.name(), name -> table.copyWithSharedScan())
                : table.copy();
        fresh.put(node, CaseClass.copy(relation, "table", copy));
      }
    }
    return Plans.replaceLeaves(plan, fresh);
  }

  /** A request of Python's {@code foreachBatch} has its stream's job group and operation. */
  private static boolean isInStream() {
    RequestContext request = RequestContext.ofThread();
    return DriverContext.localProperty(DriverContext.STREAM_ID_PROPERTY) != null
        || (request != null
            && !Objects.equals(
                request.property(DriverContext.JOB_GROUP_PROPERTY),
                request.property(DriverContext.OPERATION_ID_PROPERTY)));
  }
}
