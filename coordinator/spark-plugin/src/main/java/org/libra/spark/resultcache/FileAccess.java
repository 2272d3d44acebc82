package org.libra.spark.resultcache;

import java.io.IOException;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.permission.FsAction;
import org.apache.spark.sql.connector.catalog.Table;
import org.libra.spark.common.ParallelCalls;
import org.libra.spark.compat.TableFormats;

/**
 * Checks that Spark may still read the files of a query, before the query gets a stored result. A
 * change of permissions changes no file's size or time, so the result key does not show it.
 *
 * <p>A listing proves the access to its directory, and shows the owner, group and mode of each
 * file. One call then answers for all files of a table in which these are equal.
 */
final class FileAccess {
  /** These object stores have no permissions of files, and a check would cost one request each. */
  private static final Set<String> OBJECT_STORES =
      Set.of("s3", "s3a", "s3n", "gs", "wasb", "wasbs", "oss", "cos", "cosn", "obs");

  /** So few files are checked one by one, because their directory may have many others. */
  private static final int MAX_FILES_WITHOUT_LISTING = 8;

  /** The files whose present permissions are not known, each with its table. */
  private final Map<Path, Path> unlisted = new HashMap<>();

  /** The directories of tables whose files only their format knows. */
  private final Set<Path> directories = new HashSet<>();

  /** The Iceberg tables that are read with the storage keys of a user, and not through Hadoop. */
  private final Set<Table> tablesWithOwnKeys = new HashSet<>();

  /** One file for each group of files with equal permissions. */
  private final Map<Object, Path> samples = new ConcurrentHashMap<>();

  /**
   * Adds a file that the query reads.
   *
   * @param table a directory that stands for the file's table
   * @param isListedNow false if the status may come from an earlier statement
   */
  void addFile(Path table, FileStatus file, boolean isListedNow) {
    if (!hasPermissions(file.getPath())) {
      return;
    }
    // Spark's own listing drops owner and mode on most file systems.
    if (isLocal(file.getPath()) || (isListedNow && !file.getOwner().isEmpty())) {
      addSample(table, file);
    } else {
      unlisted.put(file.getPath(), table);
    }
  }

  void addTableWithOwnKeys(Table table) {
    tablesWithOwnKeys.add(table);
  }

  void addDirectories(Collection<Path> tables) {
    tables.stream().filter(FileAccess::hasPermissions).forEach(directories::add);
  }

  @SuppressWarnings("deprecation") // Azure's file system shows an ACL only through getAclBit().
  private void addSample(Path table, FileStatus file) {
    Path path = file.getPath();
    boolean needsOwnCheck = isLocal(path) || file.hasAcl() || file.getPermission().getAclBit();
    samples.putIfAbsent(
        needsOwnCheck
            ? path
            : Arrays.asList(
                table,
                path.toUri().getAuthority(),
                file.getOwner(),
                file.getGroup(),
                file.getPermission()),
        path);
  }

  /**
   * Asks the file systems.
   *
   * @throws NotCacheable if Spark cannot read one of the files
   */
  void check(Configuration hadoop) {
    if (!tablesWithOwnKeys.stream().allMatch(FileAccess::canRead)) {
      throw new NotCacheable("the user's storage keys cannot read one of its tables");
    }
    try {
      sampleUnlistedFiles(hadoop);
      for (Path table : directories) {
        sampleTree(table.getFileSystem(hadoop), table);
      }
      List<Path> remote = new ArrayList<>();
      for (Path file : samples.values()) {
        if (!isLocal(file)) {
          remote.add(file);
        } else if (!Files.isReadable(java.nio.file.Path.of(file.toUri().getPath()))) {
          // Hadoop's own check of a local file starts a process, and ignores ACLs.
          throw new IOException(file + " is not readable");
        }
      }
      ParallelCalls.readEach(
          remote, file -> file.getFileSystem(hadoop).access(file, FsAction.READ));
    } catch (IOException error) {
      throw new NotCacheable("Spark cannot read one of its files");
    } catch (RuntimeException | LinkageError error) {
      // A table format can have its own client for a store, so the query may work without Hadoop's.
      throw new NotCacheable("Hadoop has no working file system to check the access to its files");
    }
  }

  private static boolean hasPermissions(Path path) {
    return !OBJECT_STORES.contains(String.valueOf(path.toUri().getScheme()));
  }

  private void sampleUnlistedFiles(Configuration hadoop) throws IOException {
    Map<Path, Path> left = new ConcurrentHashMap<>(unlisted);
    if (left.size() > MAX_FILES_WITHOUT_LISTING) {
      ParallelCalls.readEach(
          left.keySet().stream().map(Path::getParent).distinct().toList(),
          directory -> {
            for (FileStatus entry : directory.getFileSystem(hadoop).listStatus(directory)) {
              Path table = left.remove(entry.getPath());
              if (table != null) {
                addSample(table, entry);
              }
            }
          });
    }
    left.keySet().forEach(file -> samples.put(file, file));
  }

  private void sampleTree(FileSystem fileSystem, Path table) throws IOException {
    Collection<Path> level = List.of(table);
    while (!level.isEmpty()) {
      Set<Path> next = ConcurrentHashMap.newKeySet();
      ParallelCalls.readEach(
          level,
          directory -> {
            for (FileStatus entry : fileSystem.listStatus(directory)) {
              if (entry.isDirectory()) {
                next.add(entry.getPath());
              } else {
                addSample(table, entry);
              }
            }
          });
      level = next;
    }
  }

  private static boolean isLocal(Path file) {
    return "file".equals(file.toUri().getScheme());
  }

  private static boolean canRead(Table table) {
    try {
      return TableFormats.canReadIcebergFiles(table);
    } catch (RuntimeException refused) {
      return false;
    }
  }
}
