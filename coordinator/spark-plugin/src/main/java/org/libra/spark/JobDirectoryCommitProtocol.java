package org.libra.spark;

import static org.libra.spark.common.Errors.orThrow;

import java.io.FileNotFoundException;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.function.Consumer;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.mapreduce.JobContext;
import org.apache.hadoop.mapreduce.OutputCommitter;
import org.apache.hadoop.mapreduce.TaskAttemptContext;
import org.apache.hadoop.mapreduce.lib.output.FileOutputCommitter;
import org.apache.hadoop.mapreduce.lib.output.FileOutputFormat;
import org.apache.parquet.hadoop.ParquetOutputCommitter;
import org.apache.parquet.hadoop.ParquetOutputFormat;
import org.apache.parquet.hadoop.ParquetOutputFormat.JobSummaryLevel;
import org.apache.spark.internal.io.FileCommitProtocol;
import org.apache.spark.internal.io.FileCommitProtocol.TaskCommitMessage;
import org.apache.spark.sql.SaveMode;
import org.apache.spark.sql.errors.QueryCompilationErrors;
import org.apache.spark.sql.execution.datasources.SQLHadoopMapReduceCommitProtocol;
import org.libra.spark.cache.tables.TableVersions;
import org.libra.spark.common.Errors;
import org.libra.spark.common.ParallelCalls;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.storage.Directories;
import org.libra.spark.storage.TableSettings;
import org.libra.spark.write.WriteAttempts;
import org.libra.spark.write.conflicts.FilesRead;
import org.libra.spark.write.files.Committers;
import org.libra.spark.write.files.FileChange;
import org.libra.spark.write.files.JobDirectory;
import org.libra.spark.write.files.ReplacedEntry;
import org.libra.spark.write.files.StagedFiles;
import org.libra.spark.write.files.UndoableFiles;
import org.libra.spark.write.files.WrittenPartitions;
import org.libra.spark.write.locks.ClusterLock;
import org.libra.spark.write.locks.LockedCommand;
import org.libra.spark.write.locks.TableTurn;
import org.libra.spark.write.rules.PassSaveModeToCommit;
import org.libra.spark.write.rules.RefuseHiddenWrites;
import org.libra.spark.write.streams.StreamLog;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.Tuple2;
import scala.collection.immutable.Map;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Lets several jobs write to one table at the same time without losing rows.
 *
 * <p>Hadoop's committer keeps the unfinished files of all jobs in {@code _temporary/0} of the
 * table, and the job that ends first deletes {@code _temporary}. Here each job has a {@link
 * JobDirectory} of its own.
 *
 * <p>An OVERWRITE deletes the old files when it commits the new ones, not before it begins. So the
 * table stays unchanged if the query fails. A commit that fails is undone, see {@link
 * UndoableFiles}. A commit locks only the partitions that it changes, and {@link StagedFiles} moves
 * them in parallel. A write that has read its own table first checks its {@link FilesRead}.
 *
 * <p>All this applies only to the committers of Hadoop, Parquet and s3a. Other committers work as
 * in plain Spark, except that the table's directory is locked during the commit.
 */
public final class JobDirectoryCommitProtocol extends SQLHadoopMapReduceCommitProtocol {
  private static final long serialVersionUID = 1;
  private static final Logger LOG = LoggerFactory.getLogger(JobDirectoryCommitProtocol.class);

  /** The Hadoop setting that gives the number N in the directory name {@code _temporary/N}. */
  private static final String DIRECTORY_NUMBER = "mapreduce.job.application.attempt.id";

  /** The name of the directory into which Hive's writer commits, before it moves the files. */
  private static final String HIVE_STAGING = "-ext-10000";

  private final String jobId;
  private final String table;
  private final boolean replacesPartitions;

  /** The directories that an OVERWRITE replaces. Their old files are deleted at commit time. */
  private final transient Set<Path> replaced = new LinkedHashSet<>();

  /**
   * Where the tasks write if an OVERWRITE finds a file or a symbolic link in place of the table's
   * directory; otherwise null. The commit replaces the link, and leaves its target alone.
   */
  private transient Path beside;

  /** The job's temporary directory. Null if the job uses an unrecognized committer. */
  private transient JobDirectory directory;

  /**
   * Whether the job uses a committer for object stores. Its tasks then need Spark's cloud commit
   * protocol; see {@link #writeReplace}.
   */
  private transient boolean hasCloudCommitter;

  /** The lock on the changed directories. It is exclusive for a commit that deletes files. */
  private transient ClusterLock lock;

  /** The commit's share of the {@link TableTurn}. It is held as long as {@link #lock}. */
  private transient TableTurn turn;

  /** Null until the job is about to change the table. */
  private transient FileChange change;

  /** The job's committer, if it is Hadoop's or Parquet's. */
  private transient FileOutputCommitter fileCommitter;

  /**
   * The statement that runs the job, or null. The commit's threads check that it still holds its
   * locks.
   */
  private final transient LockedCommand command = LockedCommand.current();

  /** Loads and adds the written partitions at the commit; null if Spark does that itself. */
  private final transient WrittenPartitions partitions;

  /**
   * What a commit does to the table in {@code root}.
   *
   * @param directories where it adds or deletes rows
   * @param replaced where it leaves no old row
   */
  private record Changes(Path root, Set<Path> directories, Set<Path> replaced) {}

  /** Spark calls this constructor by reflection for each write job. */
  public JobDirectoryCommitProtocol(String jobId, String path, boolean dynamicPartitionOverwrite) {
    super(jobId, path, dynamicPartitionOverwrite);
    this.jobId = jobId;
    table = path;
    replacesPartitions = dynamicPartitionOverwrite;
    WrittenPartitions ofStatement = command == null ? null : command.writtenPartitions();
    partitions = ofStatement != null && ofStatement.isWrittenBy(path) ? ofStatement : null;
    if (command != null) {
      command.endCommit();
    }
  }

  /**
   * Serializes this object as Spark's own commit protocol, so that executors do not need the
   * plug-in's jar. Tasks read the number of the job's temporary directory from the job's settings.
   */
  private Object writeReplace() {
    return hasCloudCommitter
        ? FileCommitProtocol.instantiate(
            TableSettings.CLOUD_COMMIT_PROTOCOL_CLASS, jobId, table, false)
        : new SQLHadoopMapReduceCommitProtocol(
            jobId, beside == null ? table : beside.toString(), replacesPartitions);
  }

  /**
   * Spark calls this before {@code setupJob}, for each path that an OVERWRITE replaces. Directories
   * are only recorded here, and deleted at the commit.
   */
  @Override
  public boolean deleteWithJob(FileSystem fs, Path given, boolean recursive) {
    // If the table is at the root of a bucket, Spark passes a path without scheme and bucket.
    Path path = fs.makeQualified(given);
    if (path.equals(fs.makeQualified(new Path(table)))
        && (Directories.isLink(fs, path) || orThrow(() -> isFile(fs, path)))) {
      beside = Directories.child(path.getParent(), stagingDir().getName());
    }
    replaced.add(path);
    return true;
  }

  private static boolean isFile(FileSystem fs, Path path) throws IOException {
    try {
      return !fs.getFileStatus(path).isDirectory();
    } catch (FileNotFoundException beingReplacedByAnotherJob) {
      return false;
    }
  }

  @Override
  public OutputCommitter setupCommitter(TaskAttemptContext context) {
    Committers.replaceManifestCommitter(new Path(table), context.getConfiguration());
    OutputCommitter found =
        TableSettings.usesCloudCommitters()
            ? orThrow(
                () -> Committers.createCloudCommitter(new Path(table), context, replacesPartitions))
            : null;
    hasCloudCommitter = found != null;
    if (!hasCloudCommitter) {
      found = super.setupCommitter(context);
    }
    Configuration conf = context.getConfiguration();
    if (partitions != null && !SparkClasses.FILE_COMMITTERS.contains(found.getClass().getName())) {
      throw new IllegalStateException(
          "nothing was written: the job has the unexpected committer "
              + found.getClass().getName());
    }
    if (!Committers.isKnownToHideUncommittedFiles(found.getClass().getName())) {
      // An unknown committer may let tasks write directly into the table. So delete the old files
      // now, as plain Spark does. A delete at commit time could remove the new files too.
      Committers.recordUnknownCommitter(found.getClass().getName());
      WriteAttempts.beginChangeBeforeCommit();
      if (!replaced.isEmpty()) {
        awaitGrant();
        Path root =
            orThrow(() -> new Path(table).getFileSystem(conf).makeQualified(new Path(table)));
        change = FileChange.announce(root, replaced);
        change.begin();
      }
      for (Path path : replaced) {
        deleteNow(path, conf);
      }
      beside = null;
      return found;
    }
    if (beside != null && hasCloudCommitter) {
      // Its tasks upload the files to their final paths.
      deleteNow(new Path(table), conf);
      beside = null;
    } else if (beside != null) {
      conf.set(FileOutputFormat.OUTDIR, beside.toString());
    }
    // Give the job its own _temporary/N directory, and keep Hadoop from deleting those of other
    // jobs.
    // Executors read these settings too.
    conf.setInt(DIRECTORY_NUMBER, JobDirectory.directoryNumber(jobId));
    conf.setBoolean(FileOutputCommitter.FILEOUTPUTCOMMITTER_CLEANUP_SKIPPED, !hasCloudCommitter);
    // Force commit algorithm 1. With algorithm 2, tasks publish their files early, and an OVERWRITE
    // would delete them with the old files.
    conf.setInt(FileOutputCommitter.FILEOUTPUTCOMMITTER_ALGORITHM_VERSION, 1);
    OutputCommitter committer =
        hasCloudCommitter
            ? orThrow(() -> Committers.createCloudCommitter(new Path(table), context, false))
            : super.setupCommitter(context);
    // An s3a committer deletes the table's whole _temporary directory. With such a committer, put
    // the
    // job's temporary directory in Spark's staging directory instead.
    fileCommitter = committer instanceof FileOutputCommitter it ? it : null;
    Path path =
        fileCommitter != null
            ? fileCommitter.getJobAttemptPath(context)
            : FileOutputCommitter.getJobAttemptPath(context, stagingDir());
    directory = orThrow(() -> new JobDirectory(path, conf));
    // Create the job's directory here, because create() retries. Hadoop's committer does not retry,
    // and would fail if another job removed _temporary at that moment.
    orThrow(directory::create);
    return committer;
  }

  /** Spark does not abort a job whose setup fails, for example at a quota. */
  @Override
  public void setupJob(JobContext job) {
    if (command != null && command.files() != null) {
      command.finishEarlierWrites();
    }
    try {
      super.setupJob(job);
    } catch (Exception error) {
      closeChange();
      if (directory != null) {
        removeDirectories(job);
      }
      throw error;
    }
  }

  /** Deletes a path that an OVERWRITE replaces, without waiting for the commit. */
  private boolean deleteNow(Path path, Configuration conf) {
    WriteAttempts.beginChangeBeforeCommit();
    awaitGrant();
    if (command != null) {
      // The new files come only with the job's end.
      command.changesFromNowOn(Set.of(path));
    }
    boolean[] isDeleted = {false};
    TableVersions.runAndBumpVersions(
        Set.of(path),
        conf,
        () -> isDeleted[0] = orThrow(() -> path.getFileSystem(conf).delete(path, true)));
    return isDeleted[0];
  }

  @Override
  public void commitJob(JobContext job, Seq<TaskCommitMessage> tasks) {
    orThrow(() -> lockAndCommit(job, tasks));
    if (directory == null) {
      return;
    }
    if (command != null && command.createsTableIn(new Path(table))) {
      // For CREATE TABLE AS, keep the job's temporary directory until the table is in the catalog.
      // After a crash, a retry finds that directory and knows that the table's files are leftovers
      // that can be deleted.
      command.runAfterStatement(() -> removeDirectories(job));
    } else {
      removeDirectories(job);
    }
  }

  private void lockAndCommit(JobContext job, Seq<TaskCommitMessage> tasks) throws IOException {
    Configuration conf = job.getConfiguration();
    FileSystem fs = files(job);
    Path root = fs.makeQualified(new Path(table));
    SaveMode mode = PassSaveModeToCommit.saveModeOf(conf);
    StagedFiles staged = findStagedFiles(fs, root, conf, tasks);
    if (mode == SaveMode.Overwrite) {
      // Spark calls deleteWithJob() only for a directory that existed when the job began.
      replaced.add(PassSaveModeToCommit.replacedDirectory(root, conf));
    }
    if (replacesPartitions) {
      replaced.addAll(staged.customDirectories());
    }
    Set<Path> changed = new HashSet<>(replaced);
    changed.addAll(staged.regularDirectories());
    changed.addAll(staged.customDirectories());
    boolean needsNewDirectory = mode == SaveMode.ErrorIfExists || mode == SaveMode.Ignore;
    if (needsNewDirectory || fileCommitter == null) {
      changed.add(root);
    }
    // A summary file has no rows, so it leaves no other partition incomplete.
    Changes changes = new Changes(root, Set.copyOf(changed), new HashSet<>(replaced));
    if (needsNewDirectory || (replacesPartitions && fileCommitter != null)) {
      changes.replaced().addAll(changed);
    }
    if (writesSummary(conf)) {
      changed.add(root);
    }
    boolean isExclusive =
        mode != SaveMode.Append || !replaced.isEmpty() || replacesPartitions || hasCloudCommitter;
    // An unknown committer has deleted the old files already, so they cannot be compared.
    List<FilesRead> reads =
        command == null || directory == null
            ? List.of()
            : command.filesRead().stream().filter(it -> it.isCheckedBy(root)).toList();
    Set<Path> locked = new HashSet<>(changed);
    reads.forEach(it -> locked.addAll(it.directoriesToLock()));
    // With Hive's writer, `root` is only a staging directory, so lock the real target.
    Path lockedRoot = reads.isEmpty() ? root : reads.get(0).write().directory();
    takeLock(lockedRoot, locked, isExclusive || !reads.isEmpty());
    try {
      if (directory == null) {
        publish(changes, conf, undo -> super.commitJob(job, tasks));
        return;
      }
      directory.checkNotDeleted();
      checkTable();
      if (needsNewDirectory && JobDirectory.hasCommittedFiles(fs, root)) {
        if (mode == SaveMode.Ignore) {
          return;
        }
        throw Errors.throwUnchecked(
            (Exception) QueryCompilationErrors.outputPathAlreadyExistsError(new Path(table)));
      }
      if (!replaced.contains(root) && new StreamLog(root, conf).hidesOtherFiles()) {
        // A streaming query has started since the statement was planned.
        throw RefuseHiddenWrites.refusal(table);
      }
      reads.forEach(it -> it.checkUnchanged(changed));
      UndoableFiles files =
          new UndoableFiles(fs, root, jobId, isExclusive ? changed : Set.of(), this::beforeStep);
      publish(
          changes,
          conf,
          undo -> {
            orThrow(() -> commitOrUndo(job, root, staged, files, undo));
            if (writesSummary(conf)) {
              ParquetOutputCommitter.writeMetaDataFile(conf, root);
            }
            if (partitions != null) {
              partitions.addMissing();
            }
          });
      if (command != null) {
        command.filesRead().forEach(it -> it.recordOwnCommit(changed));
      }
    } finally {
      if (command != null
          && (command.isSingleInsertIntoPartitions()
              || reads.stream().anyMatch(it -> it.write().usesHiveWriter()))) {
        // The metastore creates the directory of a partition that Spark adds. That must not happen
        // while the next job replaces it. Hive's writer moves its files only after this commit.
        command.runAfterStatement(this::releaseLock);
      } else {
        releaseLock();
      }
    }
  }

  /** Finds what the tasks have written. This changes nothing visible, and needs no lock. */
  @SuppressWarnings("unchecked")
  private StagedFiles findStagedFiles(
      FileSystem fs, Path root, Configuration conf, Seq<TaskCommitMessage> tasks)
      throws IOException {
    StagedFiles staged = new StagedFiles(fs, root, jobId);
    // Only the tasks of a dynamic overwrite report their partitions.
    Set<Path> reported = new HashSet<>();
    for (TaskCommitMessage task : CollectionConverters.asJava(tasks)) {
      var message = (Tuple2<Map<String, String>, scala.collection.Set<String>>) task.obj();
      CollectionConverters.asJava(message._1()).forEach(staged::addCustomFile);
      message._2().foreach(partition -> reported.add(new Path(root, partition)));
    }
    int depth = partitions != null ? partitions.depth() : PassSaveModeToCommit.partitionDepth(conf);
    if (replacesPartitions) {
      depth = reported.stream().findAny().map(it -> it.depth() - root.depth()).orElse(1);
    }
    if (directory == null) {
      return staged;
    }
    try {
      if (fileCommitter != null) {
        staged.listTasks(directory.path(), depth);
      }
      if (replacesPartitions) {
        staged.gatherPartitions();
        if (!staged.regularDirectories().equals(reported)) {
          throw new IOException(
              "nothing was written: the partitions in "
                  + directory.path()
                  + " are not those that the tasks have reported");
        }
      }
      if (partitions != null) {
        staged.relocate(partitions.load(staged.regularDirectories(), fs));
      }
      return staged;
    } catch (IOException error) {
      directory.checkNotDeleted();
      throw error;
    }
  }

  /**
   * Returns whether to write Parquet's summary file. A dynamic overwrite gets none, because Spark
   * would delete it with the staging directory.
   */
  private boolean writesSummary(Configuration conf) {
    return fileCommitter instanceof ParquetOutputCommitter
        && !replacesPartitions
        && ParquetOutputFormat.getJobSummaryLevel(conf) != JobSummaryLevel.NONE;
  }

  private void takeLock(Path root, Set<Path> changed, boolean isExclusive) {
    turn = TableTurn.shareForCommit(root);
    try {
      List<String> names = new ArrayList<>();
      for (Path path : changed) {
        names.add(Directories.nameInRegistry(path));
      }
      lock = ClusterLock.takeDirectories(Directories.nameInRegistry(root), names, isExclusive);
    } catch (IOException error) {
      throw new UncheckedIOException("nothing was written: " + error.getMessage(), error);
    } finally {
      if (lock == null) {
        turn.close();
      }
    }
  }

  private void releaseLock() {
    lock.close();
    turn.close();
  }

  private void deleteReplaced(Path root, Configuration conf, UndoableFiles files)
      throws IOException {
    if (beside != null) {
      files.replaceTableWithDirectory(beside.suffix("-replaced"));
      // A link has the version of its target. The new directory has its own.
      TableVersions.runAndBumpVersions(Set.of(root), conf, () -> {});
    }
    List<Path> outermost =
        replaced.stream().filter(it -> !Directories.isInAny(replaced, it.getParent())).toList();
    List<Tuple2<FileSystem, Path>> old = new ArrayList<>();
    ParallelCalls.map(
            outermost,
            path -> {
              FileSystem fs = path.getFileSystem(conf);
              return JobDirectory.committedPaths(fs, path, root).stream()
                  .map(it -> new Tuple2<>(fs, it))
                  .toList();
            })
        .forEach(old::addAll);
    ParallelCalls.forEach(old, it -> files.delete(it._1(), it._2()));
  }

  /** Moves the files. After a failure that has left the table as it was, runs {@code onUndone}. */
  private void commitOrUndo(
      JobContext job, Path root, StagedFiles staged, UndoableFiles files, Runnable onUndone)
      throws IOException {
    Configuration conf = job.getConfiguration();
    ReplacedEntry entry = command == null ? null : command.replacedEntry(root);
    try {
      staged.checkTargets();
      if (entry != null) {
        entry.storeDefinition();
      }
      deleteReplaced(root, conf, files);
      if (replacesPartitions) {
        staged.replacePartitions(files);
      } else {
        staged.addToTable(files);
      }
      if (fileCommitter == null) {
        // An s3a committer completes its uploads itself. Pass it no task messages, because they
        // name only files that were already moved.
        files.beginFinalChange();
        super.commitJob(job, Plans.seq(List.of()));
      } else if (!replacesPartitions
          && conf.getBoolean(FileOutputCommitter.SUCCESSFUL_JOB_OUTPUT_DIR_MARKER, true)) {
        files.markSuccess();
      }
      if (entry != null) {
        entry.storePartitions();
      }
      if (isHiveStaging(root)) {
        command.beforeHiveMoves(root, conf);
      }
      files.finish();
    } catch (Exception error) {
      // Hive's writer commits into a hidden directory, and moves the files itself afterwards.
      if ((files.undo() && (entry == null || entry.undo())) || isHiveStaging(root)) {
        onUndone.run();
      } else if (files.replacedFiles() != null) {
        throw new IOException(
            "the commit failed and was not rolled back; the replaced files stay in "
                + files.replacedFiles()
                + ". Cause: "
                + error,
            error);
      }
      throw error;
    }
  }

  /**
   * Runs the step that changes the table, unless a lock is lost or the statement is cancelled. The
   * step gets the action that it must run if it has changed nothing after all.
   */
  private void publish(Changes changes, Configuration conf, Consumer<Runnable> step) {
    Path root = changes.root();
    awaitGrant(lock);
    // A partition outside of the table's directory may belong to other tables too.
    Set<Path> versioned = new HashSet<>(changes.directories());
    versioned.removeIf(path -> Directories.isSameOrAncestor(root, path));
    versioned.add(root);
    if (change == null) {
      change = FileChange.announce(root, isHiveStaging(root) ? Set.of() : changes.directories());
    }
    try {
      // A mark must reach the registry before the new versions let readers list the files.
      if (command != null && command.changesPartitionsAfterJob()) {
        command.changesFromNowOn(versioned);
        runChange(changes, conf, step);
      } else {
        TableVersions.runAndBumpVersions(versioned, conf, () -> runChange(changes, conf, step));
      }
    } finally {
      closeChange();
    }
  }

  private void runChange(Changes changes, Configuration conf, Consumer<Runnable> step) {
    try {
      Runnable undoCommit = WriteAttempts.beginCommit();
      Runnable undoChange = change.begin();
      step.accept(
          () -> {
            undoCommit.run();
            undoChange.run();
          });
      boolean isPartitioned = replacesPartitions || PassSaveModeToCommit.partitionDepth(conf) > 0;
      if (command != null
          && partitions == null
          && isPartitioned
          && !isHiveStaging(changes.root())) {
        // Readers miss the new partitions until Spark has added them to the catalog. So the
        // change stays open, and takes the place of earlier marks.
        FileChange.clearMarks(changes.replaced());
        command.files().add(change);
        change = null;
      } else {
        change.replaces(changes.replaced());
        change.finish();
      }
    } finally {
      closeChange();
    }
  }

  private void closeChange() {
    if (change != null) {
      change.close();
    }
  }

  private boolean isHiveStaging(Path root) {
    return command != null && root.getName().equals(HIVE_STAGING);
  }

  private static void awaitGrant(ClusterLock... locks) {
    try {
      LockedCommand.awaitGrant(locks);
    } catch (IOException error) {
      throw new UncheckedIOException("nothing was written: " + error.getMessage(), error);
    }
  }

  /**
   * Throws if another statement has dropped or replaced the table before this job began. A table
   * lock does not prevent that: DROP SCHEMA takes none.
   */
  private void checkTable() {
    try {
      if (command != null) {
        command.checkTablesStillMatchPlan();
      }
    } catch (IOException error) {
      throw new UncheckedIOException("nothing was written: " + error.getMessage(), error);
    }
  }

  /**
   * Throws if this commit or its statement has lost a lock. That can happen even during a commit:
   * an administrator can release a lock in Libra's lock registry.
   */
  private void beforeStep() {
    try {
      lock.checkStillHeld();
      if (command != null) {
        command.checkLocksStillHeld();
      }
    } catch (IOException error) {
      throw new UncheckedIOException(
          "the write has stopped, and may have changed some of the files: " + error.getMessage(),
          error);
    }
  }

  @Override
  public void abortJob(JobContext job) {
    closeChange();
    if (directory == null) {
      // Tasks of an unknown committer may already have published files. Give the table a new
      // version, so that readers list its files again.
      TableVersions.runAndBumpVersions(
          Set.of(new Path(table)), job.getConfiguration(), () -> super.abortJob(job));
    } else {
      if (hasCloudCommitter) {
        super.abortJob(job);
      }
      removeDirectories(job);
    }
  }

  private FileSystem files(JobContext job) throws IOException {
    return new Path(table).getFileSystem(job.getConfiguration());
  }

  /**
   * Removes the job's temporary directories. An error is only logged, because leftovers do not
   * change the table.
   */
  private void removeDirectories(JobContext job) {
    try {
      if (beside != null) {
        files(job).delete(beside, true);
        return;
      }
      // This also contains the job directory of a dynamic overwrite or a cloud committer.
      files(job).delete(stagingDir(), true);
      if (!replacesPartitions && !hasCloudCommitter) {
        directory.deleteOwnAndAbandonedDirectories();
      } else if (Directories.hasAtomicRename(files(job))) {
        // A dynamic partition overwrite keeps only replaced files in the table's
        // _temporary directory. The job no longer needs them, so remove the directory if it is
        // empty.
        Directories.removeIfEmpty(files(job), new Path(table, JobDirectory.TEMPORARY_DIRECTORY));
      }
    } catch (IOException error) {
      LOG.warn("cannot remove the temporary files of a write to {}", table, error);
    }
  }
}
