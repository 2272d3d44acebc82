package org.libra.spark.write.rules;

import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.DataWritingCommand;
import org.libra.spark.common.PlanRule;
import org.libra.spark.write.conflicts.FilesRead;
import org.libra.spark.write.conflicts.SnapshotRead;
import org.libra.spark.write.locks.LockedCommand;

/** Records what a write reads of its own target, so that its commit can check it (I34). */
public record RecordTargetReads(SparkSession session) implements PlanRule {

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    LockedCommand command = LockedCommand.current();
    if (command != null) {
      command.filesRead().addAll(FilesRead.of(plan, session));
    }
    return SnapshotRead.addOptions(plan);
  }

  /**
   * Call this with each optimized plan. Only an optimized write shows which partitions it reads.
   */
  public static void afterOptimization(LogicalPlan plan, SparkSession session) {
    LockedCommand command = LockedCommand.current();
    // Spark also optimizes other plans meanwhile, such as those of cached data.
    if (command != null && plan.exists(DataWritingCommand.class::isInstance)) {
      command.filesRead().forEach(files -> files.recordScans(plan));
    }
  }
}
