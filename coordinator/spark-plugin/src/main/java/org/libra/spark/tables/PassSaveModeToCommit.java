package org.libra.spark.tables;

import java.io.IOException;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.SaveMode;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.datasources.InsertIntoHadoopFsRelationCommand;
import org.libra.spark.common.PlanRewrite;
import scala.collection.immutable.Map;

/**
 * Tells {@code JobFolderCommitProtocol} the save mode of each write.
 *
 * <p>Spark applies the mode before the job begins, depending on whether the folder exists at that
 * time. So two concurrent writes into a new folder would both add their files, whatever their mode.
 * The commit applies the mode again, under its lock.
 */
public final class PassSaveModeToCommit extends Rule<LogicalPlan> {
  /**
   * The write option that carries the save mode. Its name is all lower case, because Spark
   * sometimes lower-cases option names when it copies them into the job's settings.
   */
  private static final String OPTION = "libra.save-mode";

  private final SparkSession session;

  public PassSaveModeToCommit(SparkSession session) {
    this.session = session;
  }

  /**
   * Returns the save mode that the commit applies if the output folder already has files. For a
   * partition overwrite this is {@code Append}, so that the other partitions are kept.
   */
  public static SaveMode saveModeOf(Configuration job) {
    return job.getEnum(OPTION, SaveMode.Append);
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    if (AddTableLocks.commands(plan).isEmpty()) {
      return plan;
    }
    IgnoreDefaultCommitProtocol.undo(session);
    return plan.transformDown(
        new PlanRewrite<>(
            node -> node instanceof InsertIntoHadoopFsRelationCommand it ? withOption(it) : node));
  }

  @SuppressWarnings("unchecked")
  private LogicalPlan withOption(InsertIntoHadoopFsRelationCommand write) {
    if (!TableSettings.commitsWrites() || AddTableLocks.isExplained()) {
      return write;
    }
    boolean isForPartitions =
        write.dynamicPartitionOverwrite() || write.staticPartitions().nonEmpty();
    SaveMode atCommit = isForPartitions ? SaveMode.Append : write.mode();
    return write.copy(
        write.outputPath(),
        write.staticPartitions(),
        write.ifPartitionNotExists(),
        write.partitionColumns(),
        write.bucketSpec(),
        write.fileFormat(),
        (Map<String, String>) write.options().updated(OPTION, atCommit.name()),
        write.query(),
        isBlockedByUnfinishedJobs(write) ? SaveMode.Append : write.mode(),
        write.catalogTable(),
        write.fileIndex(),
        write.outputColumnNames());
  }

  /**
   * Returns whether the output folder holds only the files of unfinished jobs, and the save mode is
   * ErrorIfExists or Ignore. Spark would then refuse or skip the write, although there is no data.
   */
  private boolean isBlockedByUnfinishedJobs(InsertIntoHadoopFsRelationCommand write) {
    if (write.mode() != SaveMode.ErrorIfExists && write.mode() != SaveMode.Ignore) {
      return false;
    }
    try {
      Path folder = write.outputPath();
      FileSystem fs =
          folder.getFileSystem(session.sessionState().newHadoopConfWithOptions(write.options()));
      return !JobFolder.hasCommittedFiles(fs, folder)
          && JobFolder.hasOnlyUnfinishedJobs(fs, folder);
    } catch (IOException error) {
      // Leave the write unchanged. Spark accesses the same folder, and will report the I/O error.
      return false;
    }
  }
}
