package org.libra.spark;

import java.util.Set;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.mapreduce.JobContext;
import org.apache.spark.internal.io.FileCommitProtocol.TaskCommitMessage;
import org.apache.spark.sql.execution.streaming.ManifestFileCommitProtocol;
import org.libra.spark.cache.tables.TableVersions;
import org.libra.spark.common.Errors;
import org.libra.spark.write.conflicts.WriteConflict;
import org.libra.spark.write.streams.StreamLog;
import scala.Option;
import scala.collection.immutable.Seq;

/**
 * The commit protocol for streaming file sinks. Each commit gives the table a new version, so that
 * all servers refresh their cached file lists.
 */
public final class StreamCommitProtocol extends ManifestFileCommitProtocol {
  private static final long serialVersionUID = 1;

  private final String jobId;
  private final String table;

  /** Whether the table had the log when this micro-batch began. */
  private boolean hadLog;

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

  /** An overwrite of the whole table can have removed the log since the last micro-batch. */
  @Override
  public void setupJob(JobContext job) {
    StreamLog log = new StreamLog(new Path(table), job.getConfiguration());
    hadLog = Errors.orThrow(log::hidesOtherFiles);
    if (!hadLog) {
      log.refuseToHideFiles(Option.empty(), null);
    }
    super.setupJob(job);
  }

  @Override
  public void commitJob(JobContext job, Seq<TaskCommitMessage> tasks) {
    // After an overwrite, this commit could begin a new log that lacks the earlier micro-batches.
    // Spark could then no longer read the table.
    StreamLog log = new StreamLog(new Path(table), job.getConfiguration());
    if (hadLog && !Errors.orThrow(log::hidesOtherFiles)) {
      throw WriteConflict.of(table, null);
    }
    TableVersions.runAndBumpVersions(
        Set.of(new Path(table)), job.getConfiguration(), () -> super.commitJob(job, tasks));
  }
}
