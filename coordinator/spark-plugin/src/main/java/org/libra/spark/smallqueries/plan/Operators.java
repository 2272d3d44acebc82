package org.libra.spark.smallqueries.plan;

import java.util.Set;
import org.apache.spark.sql.execution.SortExec;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.TakeOrderedAndProjectExec;
import org.libra.spark.catalog.system.SystemRelation;

/** The physical operators of the small path. Others can show partitions, or run user code. */
public final class Operators {
  /** Spark allocates an array of twice the limit for ORDER BY with LIMIT. */
  private static final int MAX_SORTED_LIMIT = 1 << 21;

  private static final Set<String> PLANNED =
      Set.of(
          "BroadcastHashJoinExec",
          "BroadcastNestedLoopJoinExec",
          "CartesianProductExec",
          "CollectLimitExec",
          "CollectTailExec",
          "ExpandExec",
          "FilterExec",
          "GenerateExec",
          "GlobalLimitExec",
          "HashAggregateExec",
          "LocalLimitExec",
          "ObjectHashAggregateExec",
          "ProjectExec",
          "ShuffledHashJoinExec",
          "SortAggregateExec",
          "SortExec",
          "SortMergeJoinExec",
          "TakeOrderedAndProjectExec",
          "UnionExec",
          "WindowExec",
          "WindowGroupLimitExec");

  /** What the preparation of a plan adds, and the leaves. */
  private static final Set<String> PREPARED =
      Set.of(
          "BatchScanExec",
          "ColumnarToRowExec",
          "FileSourceScanExec",
          "InputAdapter",
          "LocalTableScanExec",
          "OneRowRelationExec",
          "RangeExec");

  private Operators() {}

  /** Returns whether {@link SmallPlanner} takes an operator that has children. */
  public static boolean isAccepted(SparkPlan planned) {
    // Before the preparation, only sortWithinPartitions and SORT BY have a sort that is not global.
    return isIn(PLANNED, planned)
        && !(planned instanceof SortExec sort && !sort.global())
        && !(planned instanceof TakeOrderedAndProjectExec top && top.limit() > MAX_SORTED_LIMIT);
  }

  static boolean mayRunInTask(SparkPlan prepared) {
    return prepared instanceof OnePartitionExec
        || prepared instanceof SmallStageExec
        || SystemRelation.of(prepared) != null
        || isIn(PLANNED, prepared)
        || isIn(PREPARED, prepared);
  }

  private static boolean isIn(Set<String> names, SparkPlan operator) {
    Class<?> type = operator.getClass();
    return type.getName().startsWith("org.apache.spark.sql.execution.")
        && names.contains(type.getSimpleName());
  }
}
