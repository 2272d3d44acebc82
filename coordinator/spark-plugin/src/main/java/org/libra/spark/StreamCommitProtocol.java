package org.libra.spark;

import java.util.Set;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.mapreduce.JobContext;
import org.apache.spark.internal.io.FileCommitProtocol.TaskCommitMessage;
import org.apache.spark.sql.execution.streaming.ManifestFileCommitProtocol;
import org.libra.spark.cache.tables.TableVersions;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.write.streams.StreamLog;
import scala.collection.immutable.Seq;

/**
 * The commit protocol for streaming file sinks. Each commit locks the table's directory, and gives
 * it a new version, so that all servers refresh their cached file lists.
 */
public final class StreamCommitProtocol extends ManifestFileCommitProtocol {
  private static final long serialVersionUID = 1;

  private final String jobId;
  private final String table;

  /** Spark calls this constructor by reflection for each micro-batch. */
  public StreamCommitProtocol(String jobId, String path) {
    super(jobId, path);
    this.jobId = jobId;
    table = path;
  }

  /**
   * Serializes this object as Spark's own ManifestFileCommitProtocol, so that executors do not need
   * the plug-in's jar.
   */
  private Object writeReplace() {
    return new ManifestFileCommitProtocol(jobId, table);
  }

  @Override
  public void commitJob(JobContext job, Seq<TaskCommitMessage> tasks) {
    Path directory = new Path(table);
    Configuration conf = job.getConfiguration();
    Runnable addBatch =
        () ->
            TableVersions.runAndBumpVersions(
                Set.of(directory), conf, () -> super.commitJob(job, tasks));
    String queryId = DriverContext.localProperty(DriverContext.STREAM_ID_PROPERTY);
    Errors.orThrow(() -> new StreamLog(directory, conf).commit(queryId, addBatch));
  }
}
