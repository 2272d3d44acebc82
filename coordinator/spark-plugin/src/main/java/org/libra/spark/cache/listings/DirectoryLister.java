package org.libra.spark.cache.listings;

import com.google.common.hash.HashCode;
import com.google.common.hash.Hasher;
import com.google.common.hash.Hashing;
import java.io.FileNotFoundException;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.BlockLocation;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.LocatedFileStatus;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.PathFilter;
import org.apache.hadoop.fs.RawLocalFileSystem;
import org.apache.hadoop.fs.viewfs.ViewFileSystem;
import org.apache.hadoop.hdfs.DistributedFileSystem;
import org.apache.hadoop.mapred.FileInputFormat;
import org.apache.hadoop.mapred.JobConf;
import org.apache.hadoop.security.UserGroupInformation;
import org.apache.hadoop.util.functional.RemoteIterators;
import org.apache.spark.sql.catalyst.FileSourceOptions;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.datasources.InMemoryFileIndex$;
import org.apache.spark.sql.internal.SQLConf;
import org.libra.spark.common.Errors;
import org.libra.spark.common.ParallelCalls;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.PrivateMembers;
import org.libra.spark.storage.Directories;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Lists the files below directories, with the result of Spark's own listing.
 *
 * <p>Spark lists a few directories one after the other, and many in a job with one task for each.
 * Threads of the driver are faster than both, except on a large cluster.
 */
public final class DirectoryLister {
  private static final Logger LOG = LoggerFactory.getLogger(DirectoryLister.class);

  /** A job pays off only with several times more cores than threads, and many rounds of calls. */
  private static final int MIN_CORES_FOR_JOB = 4 * ParallelCalls.MAX_READS_IN_FLIGHT;

  private static final int MIN_DIRECTORIES_FOR_JOB = 32 * ParallelCalls.MAX_READS_IN_FLIGHT;

  /** Spark copies all settings and options into Hadoop's configuration. Hadoop ignores these. */
  private static final Pattern NOT_FOR_HADOOP =
      Pattern.compile(
          "spark[.](sql|databricks|job|scheduler)[.].*|libra[.](pool|tags)|(?i:mergeSchema)");

  /** The visible entries of one directory. */
  private record Entries(List<FileStatus> files, List<Path> directories) {}

  private final SparkSession session;
  private final SQLConf settings;
  private final Configuration hadoop;
  private final boolean ignoresMissingFiles;
  private final boolean ignoresLocality;
  private final List<String> schemesWithFlatListing;
  private final PathFilter filter;
  private Object identity;

  /**
   * Creates a lister for one read.
   *
   * @param hadoop the read's own copy of the configuration, which includes its options
   */
  public DirectoryLister(SparkSession session, Configuration hadoop, Map<String, String> options) {
    this.session = session;
    this.hadoop = hadoop;
    settings = session.sessionState().conf();
    ignoresMissingFiles = new FileSourceOptions(Plans.map(options)).ignoreMissingFiles();
    ignoresLocality = settings.ignoreDataLocality();
    schemesWithFlatListing =
        List.of(settings.useListFilesFileSystemList().strip().split("\\s*,\\s*"));
    filter =
        hadoop.get("mapreduce.input.pathFilter.class") == null
            ? null
            : FileInputFormat.getInputPathFilter(new JobConf(hadoop));
  }

  boolean ignoresMissingFiles() {
    return ignoresMissingFiles;
  }

  /** Returns whether listings may be cached. A path filter may select other files next time. */
  boolean allowsCaching() {
    return filter == null
        && settings.filesourcePartitionFileCacheSize() > 0
        && settings.tableRelationCacheSize() > 0;
  }

  /** Returns a value that is equal only for listers with the same credentials and results. */
  Object identity() {
    if (identity == null) {
      identity =
          List.of(
              Errors.orThrow(UserGroupInformation::getCurrentUser),
              hashOfConfiguration(),
              ignoresMissingFiles,
              ignoresLocality);
    }
    return identity;
  }

  private HashCode hashOfConfiguration() {
    Map<String, String> all = new TreeMap<>();
    boolean hasReference = false;
    for (Map.Entry<String, String> entry : hadoop) {
      if (!PrivateMembers.isSourceOfDefault(hadoop.getPropertySources(entry.getKey()))) {
        all.put(entry.getKey(), entry.getValue());
        hasReference |= entry.getValue().contains("${");
      }
    }
    if (!hasReference) {
      all.keySet().removeIf(NOT_FOR_HADOOP.asMatchPredicate());
    }
    Hasher hash = Hashing.sha256().newHasher();
    Consumer<String> add = text -> hash.putInt(text.length()).putUnencodedChars(text);
    all.keySet().forEach(add);
    all.values().forEach(add);
    add.accept(String.join(",", schemesWithFlatListing));
    return hash.hash();
  }

  /** Returns the files at any depth below each root. A root that does not exist has none. */
  public Map<Path, FileList> list(List<Path> roots) {
    // A filter need not be thread-safe. And S3 returns a whole tree for one request.
    if (filter != null
        || (roots.size() == 1
            && schemesWithFlatListing.contains(String.valueOf(roots.get(0).toUri().getScheme())))) {
      return listWithSpark(roots);
    }
    try {
      return listByLevel(roots);
    } catch (UnsupportedOperationException error) {
      // Spark has its own error class for such a file system.
      return listWithSpark(roots);
    } catch (IOException error) {
      throw Errors.throwUnchecked(error);
    }
  }

  private Map<Path, FileList> listByLevel(List<Path> roots) throws IOException {
    long began = System.nanoTime();
    Map<Path, Entries> tree = new ConcurrentHashMap<>();
    List<Path> level = roots;
    while (!level.isEmpty()) {
      if (needsJob(level.size())) {
        // Begin again at the roots, because Spark would ignore a subdirectory that has vanished.
        return listWithSpark(roots);
      }
      boolean mayBeMissing = tree.isEmpty() || ignoresMissingFiles;
      ParallelCalls.readEach(level, it -> tree.put(it, entriesOf(it, mayBeMissing)));
      level = level.stream().flatMap(it -> tree.get(it).directories().stream()).toList();
    }
    Map<Path, FileList> files = new HashMap<>();
    roots.forEach(
        root ->
            files.put(
                root, new FileList(filesBelow(root, tree).toArray(FileStatus[]::new), began)));
    return files;
  }

  private static Stream<FileStatus> filesBelow(Path directory, Map<Path, Entries> tree) {
    Entries entries = tree.get(directory);
    return Stream.concat(
        entries.files().stream(),
        entries.directories().stream().flatMap(it -> filesBelow(it, tree)));
  }

  private boolean needsJob(int directories) {
    if (settings.contains(SQLConf.PARALLEL_PARTITION_DISCOVERY_THRESHOLD().key())
        || settings.contains(SQLConf.PARALLEL_PARTITION_DISCOVERY_PARALLELISM().key())) {
      return directories > settings.parallelPartitionDiscoveryThreshold();
    }
    return directories >= MIN_DIRECTORIES_FOR_JOB
        && session.sparkContext().defaultParallelism() >= MIN_CORES_FOR_JOB;
  }

  private Map<Path, FileList> listWithSpark(List<Path> roots) {
    long began = System.nanoTime();
    // Without these options, Spark would read settings that the session can change meanwhile. The
    // pattern is Spark's default: an index with another one never asks for a listing.
    Map<String, String> options =
        Map.of(
            "ignoreMissingFiles",
            String.valueOf(ignoresMissingFiles),
            "ignoredPathSegmentRegex",
            "^[._]");
    Map<Path, FileList> files = new HashMap<>();
    InMemoryFileIndex$.MODULE$
        .bulkListLeafFiles(Plans.seq(roots), hadoop, filter, session, Plans.map(options))
        .foreach(
            it ->
                files.put(
                    it._1(),
                    new FileList(
                        CollectionConverters.asJava(it._2()).toArray(FileStatus[]::new), began)));
    return files;
  }

  private Entries entriesOf(Path directory, boolean mayBeMissing) throws IOException {
    FileSystem fs = directory.getFileSystem(hadoop);
    List<? extends FileStatus> all = List.of();
    try {
      all =
          !ignoresLocality && (fs instanceof DistributedFileSystem || fs instanceof ViewFileSystem)
              ? RemoteIterators.toList(fs.listLocatedStatus(directory))
              : Arrays.asList(fs.listStatus(directory));
    } catch (FileNotFoundException missing) {
      if (!mayBeMissing) {
        throw missing;
      }
      LOG.warn("the directory {} does not exist, and counts as empty", directory);
    }
    Entries entries = new Entries(new ArrayList<>(), new ArrayList<>());
    for (FileStatus entry : all) {
      if (!isVisible(entry.getPath().getName())) {
        continue;
      }
      if (entry.isDirectory()) {
        entries.directories().add(entry.getPath());
        continue;
      }
      try {
        entries.files().add(withLocations(entry, fs));
      } catch (FileNotFoundException missing) {
        if (!ignoresMissingFiles) {
          throw missing;
        }
      }
    }
    return entries;
  }

  /** Parquet's summary files are listed for schema inference. Scans skip them. */
  private static boolean isVisible(String name) {
    return name.startsWith("_metadata")
        || name.startsWith("_common_metadata")
        || !(Directories.isHidden(name) || name.endsWith("._COPYING_"));
  }

  /** Unlike Spark, this keeps owner and mode, so that the result cache need not ask for them. */
  private FileStatus withLocations(FileStatus file, FileSystem fs) throws IOException {
    if (ignoresLocality || file instanceof LocatedFileStatus) {
      return file;
    }
    List<BlockLocation> blocks = new ArrayList<>();
    for (BlockLocation block : fs.getFileBlockLocations(file, 0, file.getLen())) {
      // A subclass can hold much more memory.
      blocks.add(block.getClass() == BlockLocation.class ? block : new BlockLocation(block));
    }
    // Hadoop starts a process to find the owner of a local file.
    boolean isLocal =
        "file".equals(fs.getUri().getScheme())
            || file.getClass().getName().startsWith(RawLocalFileSystem.class.getName());
    return new LocatedFileStatus(
        file.getLen(),
        false,
        file.getReplication(),
        file.getBlockSize(),
        file.getModificationTime(),
        0,
        isLocal ? null : file.getPermission(),
        isLocal ? null : file.getOwner(),
        isLocal ? null : file.getGroup(),
        file.isSymlink() ? file.getSymlink() : null,
        file.getPath(),
        file.hasAcl(),
        file.isEncrypted(),
        file.isErasureCoded(),
        blocks.toArray(BlockLocation[]::new));
  }
}
