package org.libra.spark.write.streams;

import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.streaming.runtime.MetadataLogFileIndex;
import org.libra.spark.cache.listings.Inspection;
import org.libra.spark.cache.tables.RefreshFileLists;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;

/**
 * Refuses to read a directory whose files are hidden by an empty {@link StreamLog}. In a batch
 * program, Spark creates that log before the plug-in can refuse the streaming query. A query in
 * between would find no rows.
 */
public record RefuseHiddenReads(SparkSession session) implements PlanRule {
  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    for (LogicalPlan node : Plans.allNodes(plan)) {
      if (!node.isStreaming()
          && RefreshFileLists.listOf(node) instanceof MetadataLogFileIndex list
          && list.leafFiles().isEmpty()) {
        StreamLog log = new StreamLog(list.rootPaths().head(), list.hadoopConf());
        if (Errors.orThrow(log::isEmptyBesideFiles) && !Inspection.isOfCacheEntry()) {
          throw Errors.raise(
              "UNSUPPORTED_FEATURE",
              "0A000",
              ("An empty _spark_metadata log hides the files in %s. Repeat the query. If the error"
                      + " stays, and no streaming query writes there, delete that empty directory.")
                  .formatted(list.rootPaths().head()));
        }
      }
    }
    return plan;
  }
}
