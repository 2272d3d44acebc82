package org.libra.spark.write.files;

import java.io.IOException;
import java.nio.file.AccessDeniedException;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.function.Supplier;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.security.AccessControlException;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalog;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalogUtils;
import org.libra.spark.storage.Directories;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Finds out what an INSERT of Hive's writer has done to the files of its table.
 *
 * <p>That writer commits into a staging directory. Then Hive moves the files without a hook for the
 * plug-in. So this class lists the target directories before the move, and again afterwards. It
 * lists only the partitions that get rows.
 */
public final class HiveInsert {
  private final ExternalCatalog catalog;
  private final CatalogTable table;
  private final Map<String, String> staticPartitions = new HashMap<>();
  private final boolean overwrites;
  private final Supplier<Path> stagingDirectory;

  /** The directory that queries read for each written partition; none if it does not exist yet. */
  private final Map<Map<String, String>, Option<Path>> partitionsBefore = new HashMap<>();

  private volatile boolean isStaged;

  /** Each directory that Hive may write, with the values of its partition. */
  private final Map<Path, Map<String, String>> targets = new HashMap<>();

  /** The path, size and time of each file in {@link #targets}; null until the rows are staged. */
  private volatile Set<String> filesBefore;

  public HiveInsert(
      ExternalCatalog catalog,
      CatalogTable table,
      Map<String, String> staticPartitions,
      boolean overwrites,
      Supplier<Path> stagingDirectory) {
    this.stagingDirectory = stagingDirectory;
    this.overwrites = overwrites;
    this.catalog = catalog;
    this.table = table;
    staticPartitions.forEach(
        (column, value) ->
            this.staticPartitions.put(
                column, value == null ? ExternalCatalogUtils.DEFAULT_PARTITION_NAME() : value));
  }

  /** Returns whether this INSERT's job commits into the directory. */
  public boolean isStagedIn(Path directory) {
    return directory.toUri().getPath().equals(stagingDirectory.get().toUri().getPath());
  }

  /** Call this when the new files are in the directory {@code staging}, before Hive moves them. */
  public void listTargets(Path staging, Configuration conf) throws IOException {
    isStaged = true;
    addTargets(staging.getFileSystem(conf), staging, staticPartitions);
    try {
      filesBefore = filesIn(targets(), conf);
    } catch (AccessControlException | AccessDeniedException unreadable) {
      // Hive can append to a directory that it may not list. A failure then has an unknown outcome.
      if (overwrites) {
        throw unreadable;
      }
    }
  }

  /** Returns false if a target has changed, or cannot be listed. */
  public boolean areTargetsUnchanged(Configuration conf) {
    try {
      return filesBefore != null && filesBefore.equals(filesIn(targets(), conf));
    } catch (IOException | RuntimeException unavailable) {
      return false;
    }
  }

  /**
   * Like {@link #areTargetsUnchanged}, for one of several clauses. It may not have begun, or may
   * have succeeded and added a partition without rows.
   */
  public boolean hasChangedNothing(Configuration conf) {
    try {
      return !isStaged
          || (areTargetsUnchanged(conf)
              && partitionsBefore.entrySet().stream()
                  .allMatch(it -> presentDirectory(it.getKey()).equals(it.getValue())));
    } catch (Exception unavailable) {
      return false;
    }
  }

  /**
   * Throws if an OVERWRITE has left an old file in the table. Hive only logs an error while it
   * deletes the old files, and reports success.
   */
  public void checkOldFilesAreDeleted(Configuration conf) throws IOException {
    if (!overwrites || filesBefore == null || filesBefore.isEmpty()) {
      return;
    }
    for (Path directory : targets.keySet()) {
      Set<String> files = new HashSet<>();
      addFiles(directory.getFileSystem(conf), directory, files);
      if (!Collections.disjoint(files, filesBefore)
          && presentDirectory(targets.get(directory)).contains(directory)) {
        throw new IOException(
            "Hive's writer could not delete the old files in "
                + directory
                + ", so the table has old and new rows. Repeat the OVERWRITE");
      }
    }
  }

  /** The staging directory has one level of directories for each dynamic partition column. */
  private void addTargets(FileSystem fs, Path staged, Map<String, String> partition)
      throws IOException {
    Option<String> column = table.partitionColumnNames().find(it -> !partition.containsKey(it));
    if (column.isEmpty()) {
      addDirectoriesOf(partition);
      return;
    }
    for (FileStatus entry : Directories.list(fs, staged)) {
      String[] columnAndValue = entry.getPath().getName().split("=", 2);
      if (entry.isDirectory() && columnAndValue.length == 2) {
        Map<String, String> inner = new HashMap<>(partition);
        inner.put(column.get(), ExternalCatalogUtils.unescapePathName(columnAndValue[1]));
        addTargets(fs, entry.getPath(), inner);
      }
    }
  }

  /**
   * Hive writes into the partition's present directory, or moves the partition to its default one.
   */
  private void addDirectoriesOf(Map<String, String> partition) {
    Path directory = new Path(table.location());
    for (String column : CollectionConverters.asJava(table.partitionColumnNames())) {
      String name = column.toLowerCase(Locale.ROOT);
      directory =
          new Path(
              directory, ExternalCatalogUtils.getPartitionPathString(name, partition.get(column)));
    }
    targets.put(directory, partition);
    partitionsBefore.put(partition, presentDirectory(partition));
    partitionsBefore.get(partition).foreach(it -> targets.put(it, partition));
  }

  /** Returns the directory that queries read; none if the partition does not exist. */
  private Option<Path> presentDirectory(Map<String, String> partition) {
    if (partition.isEmpty()) {
      return Option.apply(new Path(table.location()));
    }
    var spec = scala.collection.immutable.Map.from(CollectionConverters.asScala(partition));
    return catalog
        .getPartitionOption(table.database(), table.identifier().table(), spec)
        .map(it -> new Path(it.location()));
  }

  /** Returns the directories that Hive may write. Call {@link #listTargets} first. */
  Set<Path> targets() {
    return targets.keySet();
  }

  boolean overwrites() {
    return overwrites;
  }

  /** Returns the path, size and time of each visible file in these directories. */
  static Set<String> filesIn(Set<Path> directories, Configuration conf) throws IOException {
    Set<String> files = new HashSet<>();
    for (Path target : directories) {
      addFiles(target.getFileSystem(conf), target, files);
    }
    return files;
  }

  private static void addFiles(FileSystem fs, Path directory, Set<String> files)
      throws IOException {
    for (FileStatus entry : Directories.list(fs, directory)) {
      Path path = entry.getPath();
      if (Directories.isHidden(path.getName())) {
        continue;
      }
      if (entry.isDirectory()) {
        addFiles(fs, path, files);
      } else {
        files.add(path + " " + entry.getLen() + " " + entry.getModificationTime());
      }
    }
  }
}
