package org.libra.spark.scheduling.usage;

import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import org.apache.spark.sql.execution.ui.SparkListenerDriverAccumUpdates;
import org.libra.spark.protocol.ProfileReport.Write;
import scala.Tuple2;
import scala.jdk.javaapi.CollectionConverters;

/** Finds the files of a write. No task counts them, so the driver reports them at its end. */
public final class WrittenFiles {
  private WrittenFiles() {}

  /** Returns the write whose metrics an event has; empty for other metrics. */
  public static Optional<Write> of(SparkListenerDriverAccumUpdates event) {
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
