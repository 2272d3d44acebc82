package org.libra.spark.write.files;

import java.io.IOException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.libra.spark.common.HadoopLogin;
import org.libra.spark.storage.Directories;

/**
 * The directory {@code _temporary/N} of a table, where one job keeps its files until it commits
 * them. Other jobs have directories beside it, and may remove {@code _temporary} when it is empty.
 */
public final class JobDirectory {
  /** The name of the directory in a table that contains the directories of all jobs. */
  public static final String TEMPORARY_DIRECTORY = "_temporary";

  /** The name of the marker file that Hadoop creates at the end of a commit. */
  public static final String SUCCESS = "_SUCCESS";

  /**
   * A job that replaces partitions writes into a directory whose name is this prefix, followed by
   * the job's id.
   */
  private static final String STAGING = ".spark-staging-";

  /**
   * Matches the names of the temporary directories that are created inside a table during a write.
   * A name with {@code =} is a partition, and never matches.
   */
  private static final Pattern UNFINISHED =
      Pattern.compile("_temporary|(\\.spark-staging|\\.hive-staging|__magic)[^=]*");

  /** Matches the job id, a UUID that Spark puts into the name of each output file. */
  private static final Pattern JOB_ID =
      Pattern.compile("\\p{XDigit}{8}(-\\p{XDigit}{4}){3}-\\p{XDigit}{12}");

  /** The age after which another job's temporary directory counts as abandoned, and is deleted. */
  private static final long ABANDONED_AFTER_MS = TimeUnit.DAYS.toMillis(7);

  private final FileSystem fs;
  private final Path path;

  /**
   * A marker file, created when the job starts. If it is missing at commit time, somebody has
   * deleted the job's directory.
   */
  private final Path mark;

  public JobDirectory(Path path, Configuration conf) throws IOException {
    this.fs = path.getFileSystem(conf);
    this.path = path;
    this.mark = new Path(path, "_temporary/job");
  }

  /**
   * Returns the number N for a job's directory {@code _temporary/N}. It is derived from the job's
   * id, which is a random UUID.
   */
  public static int directoryNumber(String jobId) {
    return jobId.hashCode() & Integer.MAX_VALUE;
  }

  public Path path() {
    return fs.makeQualified(path);
  }

  public void create() throws IOException {
    createInTemporaryDirectory(fs, path, () -> Directories.createEmptyFile(fs, mark));
  }

  /** Runs the creation of the directory {@code path}, whose parent is {@code _temporary}. */
  static void createInTemporaryDirectory(FileSystem fs, Path path, Directories.Attempt creation)
      throws IOException {
    if (HadoopLogin.USER == null || !Directories.hasAtomicRename(fs)) {
      creation.run();
      return;
    }
    // Other users must be able to create their job directories in _temporary. When a file is
    // created,
    // HDFS gives its missing parent the mode of the table's directory. While that file exists, no
    // other job can remove _temporary.
    Path anchor = path.suffix(".new");
    Directories.create(fs, path.getParent().getParent());
    Directories.retry(() -> fs.create(anchor).close());
    try {
      creation.run();
    } finally {
      fs.delete(anchor, false);
    }
  }

  /**
   * Fails if somebody has deleted this job's temporary directory.
   *
   * <p>The check uses a marker file, because later tasks create the directory again. Without the
   * check, the job would commit only the rows of those later tasks.
   */
  public void checkNotDeleted() throws IOException {
    if (!fs.exists(mark)) {
      throw new IOException(
          "nothing was written: another statement has dropped, truncated or replaced "
              + path.getParent().getParent()
              + " meanwhile");
    }
  }

  /**
   * Deletes this job's directory and abandoned directories of other jobs. Also deletes {@code
   * _temporary} if it is then empty.
   */
  public void deleteOwnAndAbandonedDirectories() throws IOException {
    // This comes first, because an abandoned directory may belong to another user.
    fs.delete(path, true);
    Path all = path.getParent();
    long oldest = System.currentTimeMillis() - ABANDONED_AFTER_MS;
    // The directory is listed only once: on S3, listing an empty directory costs three requests.
    boolean isEmpty = true;
    for (FileStatus other : Directories.list(fs, all)) {
      // Skip directories with modification time 0: some object stores report 0 for every directory.
      boolean isOld = other.getModificationTime() > 0 && other.getModificationTime() < oldest;
      if (isOld && !isNeededForRepair(other.getPath())) {
        fs.delete(other.getPath(), true);
      } else {
        isEmpty = false;
      }
    }
    if (isEmpty) {
      Directories.removeIfStillEmpty(fs, all);
    }
  }

  /** Returns whether a directory has the old files of a table that a commit has left incomplete. */
  private boolean isNeededForRepair(Path other) {
    return other.getName().startsWith(UndoableFiles.REPLACED)
        && FileChange.isMarked(path().getParent().getParent());
  }

  /**
   * Returns what to delete to empty a table or partition. The files of unfinished jobs stay. A
   * partition without such files is returned as a whole.
   *
   * @param table the table's root directory. It stays, also if it lies inside {@code directory}
   */
  public static List<Path> committedPaths(FileSystem fs, Path directory, Path table)
      throws IOException {
    // As in plain Spark, the target of a link keeps its files.
    FileStatus[] entries =
        Directories.isLink(fs, directory) && !Directories.isSameOrAncestor(directory, table)
            ? new FileStatus[0]
            : Directories.list(fs, directory);
    if (!Directories.isSameOrAncestor(directory, table)
        && Arrays.stream(entries).noneMatch(JobDirectory::isUnfinished)) {
      return List.of(directory);
    }
    List<Path> paths = new ArrayList<>();
    for (FileStatus entry : entries) {
      Path path = Directories.child(directory, entry.getPath().getName());
      if (Directories.isSameOrAncestor(path, table)) {
        paths.addAll(committedPaths(fs, path, table));
      } else if (!isUnfinished(entry)) {
        paths.add(path);
      }
    }
    return paths;
  }

  /** Returns whether a job has committed files or partitions into the directory. */
  public static boolean hasCommittedFiles(FileSystem fs, Path directory) throws IOException {
    for (FileStatus entry : Directories.list(fs, directory)) {
      String name = entry.getPath().getName();
      boolean isData = !Directories.isHidden(name) && (entry.isFile() || name.contains("="));
      if (isData || name.equals(SUCCESS)) {
        return true;
      }
    }
    return false;
  }

  /**
   * Returns whether the directory holds only the leftovers of unfinished write jobs, such as the
   * jobs of a killed server.
   */
  public static boolean hasOnlyUnfinishedJobs(FileSystem fs, Path directory) throws IOException {
    Set<String> jobs = unfinishedJobs(fs, directory);
    // An empty _temporary directory also shows that a write has begun: the server may have died
    // before it created the job's directory inside.
    boolean hasBegun = !jobs.isEmpty() || fs.exists(new Path(directory, TEMPORARY_DIRECTORY));
    return hasBegun && hasOnlyLeftoversOf(jobs, fs, directory);
  }

  /** Returns whether the directory is missing, is empty, or has only files of unfinished jobs. */
  public static boolean isEmptyExceptForUnfinishedJobs(FileSystem fs, Path directory)
      throws IOException {
    return hasOnlyLeftoversOf(unfinishedJobs(fs, directory), fs, directory);
  }

  /** Returns the {@link #directoryNumber} of each job with temporary files in the directory. */
  private static Set<String> unfinishedJobs(FileSystem fs, Path directory) throws IOException {
    Set<String> jobs = new HashSet<>();
    for (FileStatus job : Directories.list(fs, new Path(directory, TEMPORARY_DIRECTORY))) {
      jobs.add(job.getPath().getName());
    }
    for (FileStatus entry : Directories.list(fs, directory)) {
      String name = entry.getPath().getName();
      if (name.startsWith(STAGING)) {
        jobs.add(String.valueOf(directoryNumber(name.substring(STAGING.length()))));
      }
    }
    return jobs;
  }

  private static boolean hasOnlyLeftoversOf(Set<String> jobs, FileSystem fs, Path directory)
      throws IOException {
    // Never treat _temporary/0 as a leftover: Spark servers without the plug-in use that directory,
    // and such a job may still be running.
    return !jobs.contains("0") && hasOnlyFilesOf(jobs, fs, directory);
  }

  /**
   * Returns whether the given jobs wrote all data files in the directory. A job that was killed
   * during its commit can leave data files behind.
   */
  private static boolean hasOnlyFilesOf(Set<String> jobs, FileSystem fs, Path directory)
      throws IOException {
    for (FileStatus entry : Directories.list(fs, directory)) {
      String name = entry.getPath().getName();
      if (isUnfinished(entry) || name.equals(SUCCESS)) {
        continue;
      }
      Matcher job = JOB_ID.matcher(name);
      boolean isOfJobs =
          entry.isDirectory()
              ? hasOnlyFilesOf(jobs, fs, entry.getPath())
              : job.find() && jobs.contains(String.valueOf(directoryNumber(job.group())));
      if (!isOfJobs) {
        return false;
      }
    }
    return true;
  }

  private static boolean isUnfinished(FileStatus entry) {
    return UNFINISHED.matcher(entry.getPath().getName()).matches();
  }
}
