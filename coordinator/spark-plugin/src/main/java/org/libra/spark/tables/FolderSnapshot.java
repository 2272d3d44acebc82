package org.libra.spark.tables;

import java.io.IOException;
import java.util.HashSet;
import java.util.Set;
import java.util.function.BooleanSupplier;
import java.util.stream.Collectors;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;

/**
 * The visible files and folders of a table at one moment. Hive moves files without a hook for the
 * plug-in, so only a comparison shows that a failed INSERT has changed nothing.
 */
record FolderSnapshot(FileSystem fs, Path folder, Set<String> entries) {
  /** Limits the cost for each INSERT. */
  private static final int MAX_ENTRIES = 1_000;

  /** Returns null if the folder is too large, or is on an object store, where lists are slow. */
  static FolderSnapshot of(FileSystem fs, Path folder) throws IOException {
    Set<String> entries = new HashSet<>();
    return Folders.hasAtomicRename(fs) && list(fs, folder, entries)
        ? new FolderSnapshot(fs, folder, entries)
        : null;
  }

  private static boolean list(FileSystem fs, Path folder, Set<String> entries) throws IOException {
    for (FileStatus entry : Folders.list(fs, folder)) {
      Path path = entry.getPath();
      if (Folders.isHidden(path.getName())) {
        continue;
      }
      entries.add(
          entry.isDirectory()
              ? path + "/"
              : path + " " + entry.getLen() + " " + entry.getModificationTime());
      if (entries.size() > MAX_ENTRIES || (entry.isDirectory() && !list(fs, path, entries))) {
        return false;
      }
    }
    return true;
  }

  /**
   * Returns false if the table has changed, or cannot be listed.
   *
   * @param hasSamePartitions is asked if only empty folders differ, which may be new partitions
   */
  boolean isUnchanged(BooleanSupplier hasSamePartitions) {
    try {
      Set<String> now = new HashSet<>();
      return list(fs, folder, now)
          && (now.equals(entries)
              || (files(now).equals(files(entries)) && hasSamePartitions.getAsBoolean()));
    } catch (Exception error) {
      return false;
    }
  }

  private static Set<String> files(Set<String> entries) {
    return entries.stream().filter(it -> !it.endsWith("/")).collect(Collectors.toSet());
  }
}
