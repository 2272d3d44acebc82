package org.libra.spark.write.rules;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.Objects;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.SaveMode;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalogUtils;
import org.apache.spark.sql.catalyst.expressions.Attribute;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.datasources.InsertIntoHadoopFsRelationCommand;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRewrite;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.common.UnknownExtensions;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.request.Caller;
import org.libra.spark.storage.Directories;
import org.libra.spark.storage.IgnoreCommitProtocolSetting;
import org.libra.spark.storage.TableSettings;
import org.libra.spark.write.files.Committers;
import org.libra.spark.write.files.JobDirectory;
import org.libra.spark.write.files.WrittenPartitions;
import org.libra.spark.write.locks.AddTableLocks;
import org.libra.spark.write.locks.LockedCommand;
import scala.Option;
import scala.collection.immutable.Map;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Tells {@code JobDirectoryCommitProtocol} the save mode of each write.
 *
 * <p>Spark applies the mode before the job begins, depending on whether the directory exists at
 * that time. So two concurrent writes into a new directory would both add their files, whatever
 * their mode. The commit applies the mode again, under its lock.
 *
 * <p>Where it can, this rule also leaves the partitions to the commit: see {@link
 * WrittenPartitions}.
 */
public record PassSaveModeToCommit(SparkSession session) implements PlanRule {
  /**
   * The write option that carries the save mode. Its name is all lower case, because Spark
   * sometimes lower-cases option names when it copies them into the job's settings.
   */
  private static final String OPTION = "libra.save-mode";

  /**
   * The write option that carries the directory of the static partitions, relative to the table.
   */
  private static final String PARTITION_OPTION = "libra.static-partitions";

  private static final String DEPTH_OPTION = "libra.partition-depth";

  /** Matches the extensions that never replace the writer of plain files. */
  private static final String EXTENSIONS_WITH_SPARKS_WRITER =
      "(org[.]libra|io[.]delta|org[.]apache[.]iceberg)[.].*";

  /**
   * Returns the save mode to apply at commit if the directory has files. Dynamic partition
   * overwrites get {@code Append}, so that other partitions survive.
   */
  public static SaveMode saveModeOf(Configuration job) {
    return job.getEnum(OPTION, SaveMode.Append);
  }

  /** Returns the number of a job's partition columns; 0 if it is not known. */
  public static int partitionDepth(Configuration job) {
    return job.getInt(DEPTH_OPTION, 0);
  }

  /**
   * Returns the directory that an overwrite replaces: the static partition's directory if there is
   * one, or else the table's directory.
   */
  public static Path replacedDirectory(Path table, Configuration job) {
    String partitions = Objects.requireNonNullElse(job.getRaw(PARTITION_OPTION), "");
    return partitions.isEmpty() ? table : Directories.child(table, partitions.substring(1));
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    if (Plans.commands(plan).isEmpty()) {
      return plan;
    }
    IgnoreCommitProtocolSetting.undo(session);
    return plan.transformDown(
        new PlanRewrite<>(
            node -> node instanceof InsertIntoHadoopFsRelationCommand it ? withOption(it) : node));
  }

  @SuppressWarnings("unchecked")
  private LogicalPlan withOption(InsertIntoHadoopFsRelationCommand write) {
    if (!TableSettings.usesLibraCommitProtocol() || AddTableLocks.isExplained()) {
      return write;
    }
    StringBuilder partitions = new StringBuilder();
    for (Attribute column : CollectionConverters.asJava(write.partitionColumns())) {
      Option<String> value = write.staticPartitions().get(column.name());
      if (value.isDefined()) {
        partitions
            .append('/')
            .append(ExternalCatalogUtils.getPartitionPathString(column.name(), value.get()));
      }
    }
    Map<String, String> options =
        (Map<String, String>) write.options().updated(OPTION, modeAtCommit(write).name());
    return write.copy(
        write.outputPath(),
        write.staticPartitions(),
        write.ifPartitionNotExists(),
        write.partitionColumns(),
        write.bucketSpec(),
        write.fileFormat(),
        (Map<String, String>)
            options
                .updated(PARTITION_OPTION, partitions.toString())
                .updated(DEPTH_OPTION, String.valueOf(write.partitionColumns().size())),
        write.query(),
        mustSkipExistenceCheck(write) ? SaveMode.Append : write.mode(),
        write.catalogTable().map(table -> leavePartitionsToCommit(write, table)),
        write.fileIndex(),
        write.outputColumnNames());
  }

  /**
   * Returns the table that Spark gets. Spark neither loads nor adds partitions that the catalog
   * does not track.
   */
  private CatalogTable leavePartitionsToCommit(
      InsertIntoHadoopFsRelationCommand write, CatalogTable table) {
    LockedCommand command = LockedCommand.current();
    // A static overwrite gains nothing, because Spark loads only the partitions that it replaces.
    boolean loadsOtherPartitions =
        (write.mode() == SaveMode.Append || write.dynamicPartitionOverwrite())
            && !write.ifPartitionNotExists()
            && write.staticPartitions().size() < write.partitionColumns().size()
            && table.tracksPartitionsInCatalog()
            && session.sessionState().conf().manageFilesourcePartitions()
            && session
                .sharedState()
                .externalCatalog()
                .unwrapped()
                .getClass()
                .getName()
                .equals(SparkClasses.HIVE_CATALOG);
    // Only Spark's look-up of the partitions refuses an empty value, or a colon in the name of the
    // table's directory.
    boolean sparkMayRefuse =
        write.staticPartitions().values().exists(""::equals)
            || write.outputPath().getName().contains(":");
    if (!loadsOtherPartitions
        || sparkMayRefuse
        || command == null
        || !command.isSingleInsertIntoPartitions()
        || !willStageFiles(write)) {
      return table;
    }
    command.setWrittenPartitions(new WrittenPartitions(session, table, write.outputPath()));
    return CaseClass.copy(table, "tracksPartitionsInCatalog", false);
  }

  /**
   * Returns whether the plug-in will move each file of the write, and so can still choose its
   * place.
   */
  private boolean willStageFiles(InsertIntoHadoopFsRelationCommand write) {
    Configuration job = session.sessionState().newHadoopConfWithOptions(write.options());
    return SparkClasses.isBuiltIn(write.fileFormat().getClass())
        && session
            .sessionState()
            .conf()
            .fileCommitProtocolClass()
            .equals(TableSettings.COMMIT_PROTOCOL_CLASS)
        && UnknownExtensions.installed(session.sparkContext().conf()).stream()
            .allMatch(it -> it.matches(EXTENSIONS_WITH_SPARKS_WRITER))
        && Errors.orThrow(() -> Committers.willUseFileCommitter(write.outputPath(), job));
  }

  private SaveMode modeAtCommit(InsertIntoHadoopFsRelationCommand write) {
    if (write.dynamicPartitionOverwrite() || write.ifPartitionNotExists()) {
      return SaveMode.Append;
    }
    // CREATE TABLE AS checks once that its directory is empty, and then overwrites it. Use
    // ErrorIfExists at commit instead, so that files written by others since that check are not
    // deleted.
    LockedCommand command = LockedCommand.current();
    boolean needsEmptyDirectory =
        command != null
            && command.createsTableIn(write.outputPath())
            && !session.sessionState().conf().allowNonEmptyLocationInCTAS();
    return needsEmptyDirectory ? SaveMode.ErrorIfExists : write.mode();
  }

  /**
   * Returns whether Spark could refuse or skip this write because of leftovers. With the save modes
   * ErrorIfExists and Ignore, Spark only checks that the output directory exists. The commit still
   * applies the mode.
   *
   * <p>The files of unfinished jobs are leftovers. For a second attempt, an empty directory is one
   * too: the first attempt leaves it when it aborts its job, and can do so after this check.
   */
  private boolean mustSkipExistenceCheck(InsertIntoHadoopFsRelationCommand write) {
    if (write.mode() != SaveMode.ErrorIfExists && write.mode() != SaveMode.Ignore) {
      return false;
    }
    boolean isSecondAttempt = Caller.current().retriedAfterServerLoss();
    try {
      Path directory = write.outputPath();
      FileSystem fs =
          directory.getFileSystem(session.sessionState().newHadoopConfWithOptions(write.options()));
      return !JobDirectory.hasCommittedFiles(fs, directory)
          && (isSecondAttempt
              ? JobDirectory.isEmptyExceptForUnfinishedJobs(fs, directory)
              : JobDirectory.hasOnlyUnfinishedJobs(fs, directory));
    } catch (IOException error) {
      if (isSecondAttempt) {
        // With the mode Ignore, Spark would see the first attempt's directory, and report success.
        throw new UncheckedIOException("nothing was written: " + error.getMessage(), error);
      }
      // Leave the write unchanged. Spark accesses the same directory, and will report the I/O
      // error.
      return false;
    }
  }
}
