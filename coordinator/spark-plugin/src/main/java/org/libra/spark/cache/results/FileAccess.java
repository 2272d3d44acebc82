package org.libra.spark.cache.results;

import java.io.IOException;
import java.nio.file.Files;
import java.util.Collection;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.permission.FsAction;

/**
 * Checks that Spark may still read the files of a query, before the query gets a stored result. A
 * change of permissions changes no file's size or time, so the result key does not show it.
 */
final class FileAccess {
  /** These object stores have no permissions of files, and a check would cost one request each. */
  private static final Set<String> OBJECT_STORES =
      Set.of("s3", "s3a", "s3n", "gs", "wasb", "wasbs", "oss", "cos", "cosn", "obs");

  /** Files, and the directories of tables whose files only their format knows. */
  private final Set<Path> files = new HashSet<>();

  private final Set<Path> directories = new HashSet<>();

  void addFile(Path file) {
    files.add(file);
  }

  void addDirectories(Collection<Path> tables) {
    directories.addAll(tables);
  }

  /**
   * Asks the file systems.
   *
   * @throws NotCacheable if Spark cannot read one of the files
   */
  void check(Configuration hadoop) {
    try {
      for (Path file : files) {
        if (hasPermissions(file)) {
          checkFile(file.getFileSystem(hadoop), file);
        }
      }
      for (Path directory : directories) {
        if (hasPermissions(directory)) {
          checkDirectory(directory.getFileSystem(hadoop), directory);
        }
      }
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

  private static void checkDirectory(FileSystem fileSystem, Path directory) throws IOException {
    Set<List<Object>> checked = new HashSet<>();
    for (FileStatus entry : fileSystem.listStatus(directory)) {
      if (entry.isDirectory()) {
        checkDirectory(fileSystem, entry.getPath());
      } else if (isLocal(fileSystem)
          || entry.hasAcl()
          // One call answers for all files of a directory that have equal permissions.
          || checked.add(List.of(entry.getOwner(), entry.getGroup(), entry.getPermission()))) {
        checkFile(fileSystem, entry.getPath());
      }
    }
  }

  private static boolean isLocal(FileSystem fileSystem) {
    return fileSystem.getUri().getScheme().equals("file");
  }

  private static void checkFile(FileSystem fileSystem, Path file) throws IOException {
    if (!isLocal(fileSystem)) {
      fileSystem.access(file, FsAction.READ);
    } else if (!Files.isReadable(java.nio.file.Path.of(file.toUri().getPath()))) {
      // Hadoop's own check of a local file starts a process, and ignores ACLs.
      throw new IOException(file + " is not readable");
    }
  }
}
