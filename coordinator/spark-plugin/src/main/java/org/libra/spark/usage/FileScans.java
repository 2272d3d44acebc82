package org.libra.spark.usage;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.spark.sql.catalyst.expressions.Attribute;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.IsNotNull;
import org.apache.spark.sql.execution.FileSourceScanLike;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.adaptive.AdaptiveSparkPlanExec;
import org.apache.spark.sql.execution.adaptive.QueryStageExec;
import org.apache.spark.sql.execution.metric.SQLMetric;
import org.libra.spark.protocol.ProfileReport.Partitions;
import org.libra.spark.protocol.ProfileReport.Scan;
import scala.jdk.javaapi.CollectionConverters;

/** Finds the files and partitions that a plan has selected. It only reads metrics: no listing. */
final class FileScans {
  private FileScans() {}

  /** Returns the scans that have selected files, by the id of the metric that counts these. */
  static Map<Long, Scan> of(SparkPlan plan) {
    Map<Long, Scan> scans = new HashMap<>();
    collect(plan, scans);
    return scans;
  }

  private static void collect(SparkPlan plan, Map<Long, Scan> scans) {
    if (plan instanceof AdaptiveSparkPlanExec adaptive) {
      collect(adaptive.executedPlan(), scans);
    } else if (plan instanceof QueryStageExec stage) {
      collect(stage.plan(), scans);
    } else {
      CollectionConverters.asJava(plan.children()).forEach(it -> collect(it, scans));
      CollectionConverters.asJava(plan.subqueries()).forEach(it -> collect(it, scans));
      Map<String, SQLMetric> metrics = CollectionConverters.asJava(plan.metrics());
      // The second names are those of Iceberg.
      SQLMetric files = metrics.getOrDefault("numFiles", metrics.get("resultDataFiles"));
      SQLMetric bytes = metrics.getOrDefault("filesSize", metrics.get("totalDataFileSize"));
      if (files != null && bytes != null && files.value() > 0) {
        Partitions partitions = partitions(plan, metrics.get("numPartitions"));
        scans.put(files.id(), new Scan(files.value(), bytes.value(), partitions));
      }
    }
  }

  private static Partitions partitions(SparkPlan plan, SQLMetric count) {
    if (count == null || !(plan instanceof FileSourceScanLike scan)) {
      return null;
    }
    return new Partitions(
        count.value(),
        List.of(scan.relation().partitionSchema().fieldNames()),
        CollectionConverters.asJava(scan.partitionFilters()).stream()
            .anyMatch(FileScans::selectsValues));
  }

  /** For a join, Spark itself adds IS NOT NULL, and TRUE if it gives up dynamic pruning. */
  private static boolean selectsValues(Expression filter) {
    return filter.references().nonEmpty()
        && !(filter instanceof IsNotNull check && check.child() instanceof Attribute);
  }
}
