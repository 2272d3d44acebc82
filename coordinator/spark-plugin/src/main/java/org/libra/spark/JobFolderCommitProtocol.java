package org.libra.spark;

import java.io.File;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.Set;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.FilterFileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.mapreduce.JobContext;
import org.apache.hadoop.mapreduce.OutputCommitter;
import org.apache.hadoop.mapreduce.TaskAttemptContext;
import org.apache.hadoop.mapreduce.lib.output.FileOutputCommitter;
import org.apache.hadoop.mapreduce.task.JobContextImpl;
import org.apache.hadoop.util.Progressable;
import org.apache.spark.internal.io.FileCommitProtocol.TaskCommitMessage;
import org.apache.spark.sql.SaveMode;
import org.apache.spark.sql.errors.QueryCompilationErrors;
import org.apache.spark.sql.execution.datasources.SQLHadoopMapReduceCommitProtocol;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.tables.FileSystemLock;
import org.libra.spark.tables.Folders;
import org.libra.spark.tables.JobFolder;
import org.libra.spark.tables.LockedCommand;
import org.libra.spark.tables.PassSaveModeToCommit;
import org.libra.spark.tables.TableLocks;
import org.libra.spark.tables.TableVersions;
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
 * JobFolder} of its own.
 *
 * <p>An OVERWRITE deletes the old files when it commits the new ones, not before it begins. So the
 * table stays unchanged if the query fails.
 *
 * <p>All this applies only to the standard file committers of Hadoop and Parquet. Other committers,
 * such as those for object stores, work as in plain Spark.
 */
public final class JobFolderCommitProtocol extends SQLHadoopMapReduceCommitProtocol {
  private static final long serialVersionUID = 1;
  private static final Logger LOG = LoggerFactory.getLogger(JobFolderCommitProtocol.class);

  /** The Hadoop setting that gives the number N in the folder name {@code _temporary/N}. */
  private static final String FOLDER_NUMBER = "mapreduce.job.application.attempt.id";

  /**
   * The commit locks of this server. A commit that deletes files locks its table exclusively, and
   * all other commits share the lock.
   */
  private static final TableLocks COMMITS = new TableLocks();

  private final String jobId;
  private final String table;
  private final boolean replacesPartitions;

  /** The folders whose old files an OVERWRITE deletes at commit time. */
  private final transient Set<Path> replaced = new LinkedHashSet<>();

  /**
   * Hadoop's committer for this job. It is null if the job uses another kind of committer, such as
   * one for an object store.
   */
  private transient FileOutputCommitter committer;

  /** The commit lock that is shared with other Spark servers. Null outside of a commit. */
  private transient FileSystemLock lock;

  /** Spark calls this constructor by reflection for each write job. */
  public JobFolderCommitProtocol(String jobId, String path, boolean dynamicPartitionOverwrite) {
    super(jobId, path, dynamicPartitionOverwrite);
    this.jobId = jobId;
    table = path;
    replacesPartitions = dynamicPartitionOverwrite;
  }

  /**
   * Serializes this object as Spark's own commit protocol, so that executors do not need the
   * plug-in's jar. Tasks read the number of the job's temporary folder from the job's settings.
   */
  private Object writeReplace() {
    return new SQLHadoopMapReduceCommitProtocol(jobId, table, replacesPartitions);
  }

  /**
   * Spark calls this before {@code setupJob}, for each path that an OVERWRITE replaces. Folders are
   * only noted here, and deleted at the commit.
   */
  @Override
  public boolean deleteWithJob(FileSystem fs, Path path, boolean recursive) {
    // For a symbolic link, keep Spark's behaviour: delete the link now, and leave its target alone.
    boolean isLink =
        "file".equals(fs.getUri().getScheme())
            && Files.isSymbolicLink(new File(path.toUri().getPath()).toPath());
    if (isLink || !orThrow(() -> fs.getFileStatus(path)).isDirectory()) {
      return super.deleteWithJob(fs, path, recursive);
    }
    replaced.add(path);
    return true;
  }

  @Override
  public OutputCommitter setupCommitter(TaskAttemptContext context) {
    OutputCommitter found = super.setupCommitter(context);
    Configuration conf = context.getConfiguration();
    if (!SparkClasses.FILE_COMMITTERS.contains(found.getClass().getName())) {
      // This is not a standard committer, so it may write directly into the table. Delete the old
      // files now, as plain Spark does. At commit time, the new files could be deleted too.
      for (Path folder : replaced) {
        beforeStep();
        TableVersions.runAndBumpVersions(
            Set.of(folder),
            conf,
            () -> orThrow(() -> folder.getFileSystem(conf).delete(folder, true)));
      }
      return found;
    }
    // Give the job its own _temporary/N folder, and keep Hadoop from deleting those of other jobs.
    // Executors read these settings too.
    conf.setInt(FOLDER_NUMBER, JobFolder.folderNumber(jobId));
    conf.setBoolean(FileOutputCommitter.FILEOUTPUTCOMMITTER_CLEANUP_SKIPPED, true);
    // Force commit algorithm 1. With algorithm 2, tasks publish their files early, and an OVERWRITE
    // would delete them with the old files.
    conf.setInt(FileOutputCommitter.FILEOUTPUTCOMMITTER_ALGORITHM_VERSION, 1);
    committer = (FileOutputCommitter) super.setupCommitter(context);
    // Create the job's folder here, because create() retries. Hadoop's committer does not retry,
    // and would fail if another job removed _temporary at that moment.
    orThrow(() -> folder(context).create());
    return committer;
  }

  @Override
  public void commitJob(JobContext job, Seq<TaskCommitMessage> tasks) {
    if (committer == null) {
      beforeStep();
      TableVersions.runAndBumpVersions(
          changedFolders(tasks), job.getConfiguration(), () -> super.commitJob(job, tasks));
      return;
    }
    SaveMode mode = PassSaveModeToCommit.saveModeOf(job.getConfiguration());
    boolean isExclusive = mode != SaveMode.Append || !replaced.isEmpty() || replacesPartitions;
    TableLocks.Handle handle = COMMITS.newHandle(table, isExclusive);
    handle.take();
    try {
      lock = takeLock(job, isExclusive);
      orThrow(() -> commitUnderLock(job, tasks, mode));
    } finally {
      if (lock != null) {
        lock.release();
        lock = null;
      }
      handle.release();
    }
    LockedCommand command = LockedCommand.current();
    if (command != null && command.createsTableIn(new Path(table))) {
      // For CREATE TABLE AS, keep the job's temporary folder until the table is in the catalog.
      // After a crash, that folder shows the next attempt that the table's files are leftovers,
      // which it may delete.
      command.runAfterStatement(() -> removeFolders(job));
    } else {
      removeFolders(job);
    }
  }

  /**
   * Takes the commit lock, which is stored as files in the table's folder. So the lock also works
   * between Spark servers that reach this folder through different catalogs.
   */
  private FileSystemLock takeLock(JobContext job, boolean isExclusive) {
    try {
      return FileSystemLock.take(
          table, files(job), new Path(table, JobFolder.TEMPORARY_FOLDER), isExclusive);
    } catch (IOException error) {
      throw new UncheckedIOException("nothing was written: " + error.getMessage(), error);
    } catch (InterruptedException error) {
      Thread.currentThread().interrupt();
      throw new IllegalStateException("nothing was written: the statement was cancelled", error);
    }
  }

  private void commitUnderLock(JobContext job, Seq<TaskCommitMessage> tasks, SaveMode mode)
      throws IOException {
    JobFolder folder = folder(job);
    folder.checkNotDeleted();
    checkLocks("nothing was written: ");
    checkTable();
    Path root = new Path(table);
    boolean needsNewFolder = mode == SaveMode.ErrorIfExists || mode == SaveMode.Ignore;
    if (needsNewFolder && JobFolder.hasCommittedFiles(files(job), root)) {
      if (mode == SaveMode.Ignore) {
        return;
      }
      throw Errors.throwUnchecked(
          (Exception) QueryCompilationErrors.outputPathAlreadyExistsError(root));
    }
    if (mode == SaveMode.Overwrite) {
      // Spark has named this folder only if it existed when the job began.
      replaced.add(PassSaveModeToCommit.replacedFolder(root, job.getConfiguration()));
    }
    TableVersions.runAndBumpVersions(
        changedFolders(tasks),
        job.getConfiguration(),
        () -> {
          replaced.forEach(path -> orThrow(() -> clear(path, job)));
          orThrow(folder::createPartitionFolders);
          super.commitJob(new CheckedJob(job), tasks);
        });
  }

  /**
   * Empties and removes a folder that an OVERWRITE replaces. The folder stays if it holds the
   * unfinished files of a job.
   */
  private void clear(Path folder, JobContext job) throws IOException {
    FileSystem fs = new CheckedFiles(folder.getFileSystem(job.getConfiguration()));
    JobFolder.deleteCommittedFiles(fs, folder, new Path(table));
    Folders.removeIfEmpty(fs, folder);
  }

  /**
   * Returns the table's folder, and the folders of written partitions that lie outside it. Such
   * folders may belong to other tables too.
   */
  @SuppressWarnings("unchecked")
  private Set<Path> changedFolders(Seq<TaskCommitMessage> tasks) {
    Path root = new Path(table);
    Set<Path> folders = new HashSet<>(replaced);
    for (TaskCommitMessage task : CollectionConverters.asJava(tasks)) {
      Map<String, String> filesElsewhere = ((Tuple2<Map<String, String>, ?>) task.obj())._1();
      CollectionConverters.asJava(filesElsewhere)
          .values()
          .forEach(file -> folders.add(new Path(file).getParent()));
    }
    folders.removeIf(folder -> Folders.contains(root, folder));
    folders.add(root);
    return folders;
  }

  /**
   * Throws if this commit or its statement has lost a lock.
   *
   * @param consequence the start of the error message
   */
  private void checkLocks(String consequence) {
    try {
      if (lock != null) {
        lock.checkStillHeld();
      }
      LockedCommand command = LockedCommand.current();
      if (command != null) {
        command.checkLocks();
      }
    } catch (IOException error) {
      throw new UncheckedIOException(consequence + error.getMessage(), error);
    }
  }

  /** Throws if another statement has dropped or replaced the table before this job began. */
  private static void checkTable() {
    try {
      LockedCommand command = LockedCommand.current();
      if (command != null) {
        command.checkTablesAreUnchanged();
      }
    } catch (IOException error) {
      throw new UncheckedIOException("nothing was written: " + error.getMessage(), error);
    }
  }

  private void beforeStep() {
    checkLocks("the write has stopped, and may have changed a part of the files: ");
  }

  /**
   * A job context that checks the locks before each file is moved. It relies on Hadoop's committer,
   * which reports progress before each move.
   */
  private final class CheckedJob extends JobContextImpl implements Progressable {
    CheckedJob(JobContext job) {
      super(job.getConfiguration(), job.getJobID());
    }

    @Override
    public void progress() {
      beforeStep();
    }
  }

  /** A file system that checks the locks before it deletes or moves anything. */
  private final class CheckedFiles extends FilterFileSystem {
    CheckedFiles(FileSystem fs) {
      super(fs);
    }

    @Override
    public boolean delete(Path path, boolean recursive) throws IOException {
      beforeStep();
      return super.delete(path, recursive);
    }

    @Override
    public boolean rename(Path from, Path to) throws IOException {
      beforeStep();
      return super.rename(from, to);
    }
  }

  /**
   * Returns Spark's staging folder for dynamic partition overwrites. During the commit, each delete
   * or rename through the returned path first checks that the locks are still held.
   */
  @Override
  @SuppressWarnings("serial")
  public Path stagingDir() {
    if (lock == null) {
      return super.stagingDir();
    }
    return new Path(super.stagingDir().toUri()) {
      @Override
      public FileSystem getFileSystem(Configuration conf) throws IOException {
        return new CheckedFiles(super.getFileSystem(conf));
      }
    };
  }

  @Override
  public void abortJob(JobContext job) {
    if (committer == null) {
      // Tasks of an unknown committer may already have published files. Give the table a new
      // version, so that readers list its files again.
      TableVersions.runAndBumpVersions(
          Set.of(new Path(table)), job.getConfiguration(), () -> super.abortJob(job));
    } else {
      removeFolders(job);
    }
  }

  private FileSystem files(JobContext job) throws IOException {
    return new Path(table).getFileSystem(job.getConfiguration());
  }

  private JobFolder folder(JobContext job) throws IOException {
    return new JobFolder(committer.getJobAttemptPath(job), job.getConfiguration());
  }

  /**
   * Removes the job's temporary folders. An error is only logged, because leftovers do not change
   * the table.
   */
  private void removeFolders(JobContext job) {
    try {
      folder(job).remove();
      files(job).delete(stagingDir(), true);
      if (replacesPartitions) {
        // A dynamic partition overwrite keeps only lock files in the table's _temporary folder. The
        // job needs no lock any more, so remove the folder if it is empty.
        Folders.removeIfEmpty(files(job), new Path(table, JobFolder.TEMPORARY_FOLDER));
      }
    } catch (IOException error) {
      LOG.warn("cannot remove the temporary files of a write to {}", table, error);
    }
  }

  private interface FileAction {
    void run() throws IOException;
  }

  private interface FileQuestion<T> {
    T ask() throws IOException;
  }

  private static void orThrow(FileAction action) {
    orThrow(
        () -> {
          action.run();
          return null;
        });
  }

  /**
   * Runs a file operation, and rethrows its IOException unchecked. The Spark methods that this
   * class overrides cannot throw checked exceptions.
   */
  private static <T> T orThrow(FileQuestion<T> question) {
    try {
      return question.ask();
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }
}
