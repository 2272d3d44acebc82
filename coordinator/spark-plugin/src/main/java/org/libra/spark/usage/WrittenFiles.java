package org.libra.spark.usage;

import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import org.apache.spark.scheduler.SparkListenerEvent;
import org.apache.spark.sql.catalyst.plans.logical.V2WriteCommand;
import org.apache.spark.sql.connector.catalog.StagedTable;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.execution.ui.SparkListenerDriverAccumUpdates;
import org.apache.spark.sql.execution.ui.SparkListenerSQLExecutionEnd;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.protocol.ProfileReport.Write;
import scala.Tuple2;
import scala.jdk.javaapi.CollectionConverters;

/** Finds the files of a write. No task counts them, so the driver reports them at its end. */
public final class WrittenFiles {
  private WrittenFiles() {}

  /** Returns the write whose files an event reports; empty for all other events. */
  public static Optional<Write> of(SparkListenerEvent event) {
    if (event instanceof SparkListenerDriverAccumUpdates metrics) {
      return ofMetrics(metrics);
    }
    // Iceberg has no metrics for the write of CREATE or REPLACE TABLE AS.
    if (event instanceof SparkListenerSQLExecutionEnd end
        && end.qe() != null
        && end.executionFailure().isEmpty()
        && end.qe().logical() instanceof V2WriteCommand write
        && write.table() instanceof DataSourceV2Relation target
        && target.table() instanceof StagedTable table
        && TableFormats.isIcebergObject(table)) {
      Map<String, String> summary = TableFormats.icebergSummary(table);
      return Optional.of(
          new Write(
              Long.parseLong(summary.getOrDefault("added-data-files", "0")),
              Long.parseLong(summary.getOrDefault("added-files-size", "0")),
              null));
    }
    return Optional.empty();
  }

  private static Optional<Write> ofMetrics(SparkListenerDriverAccumUpdates event) {
    Map<String, Long> metrics = new HashMap<>();
    for (Tuple2<Object, Object> update : CollectionConverters.asJava(event.accumUpdates())) {
      metrics.put(TaskUsage.nameOf((Long) update._1()), (Long) update._2());
    }
    // Hive's writer and Delta Lake use Spark's metrics. The second names are those of Iceberg.
    Long files =
        metrics.getOrDefault("number of written files", metrics.get("number of added data files"));
    Long bytes =
        metrics.getOrDefault("written output", metrics.get("total size of added files (bytes)"));
    return files == null || bytes == null
        ? Optional.empty()
        : Optional.of(new Write(files, bytes, metrics.get("number of dynamic part")));
  }
}
