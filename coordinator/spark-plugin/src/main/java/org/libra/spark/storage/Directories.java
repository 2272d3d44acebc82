package org.libra.spark.storage;

import java.io.File;
import java.io.FileNotFoundException;
import java.io.IOException;
import java.net.URI;
import java.nio.file.DirectoryNotEmptyException;
import java.nio.file.Files;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.PathIsNotEmptyDirectoryException;
import org.libra.spark.catalog.objects.Locations;

/** File operations for directories that other writers create and remove at the same time. */
public final class Directories {
  private static final int MAX_ATTEMPTS = 10;
  private static final Map<String, String> SAME_SCHEMES =
      Map.of("s3", "s3a", "s3n", "s3a", "abfs", "abfss", "wasb", "wasbs");
  private static final Set<String> WITH_ATOMIC_RENAME =
      Set.of("file", "hdfs", "swebhdfs", "viewfs", "webhdfs");

  private Directories() {}

  /**
   * Returns the path {@code directory/name}. Unlike {@code new Path(directory, name)}, this does
   * not parse a name that contains a colon as a URI.
   */
  public static Path child(Path directory, String name) {
    return new Path(directory, new Path(null, null, name));
  }

  /**
   * Returns the name of a directory in Libra's registry, with a trailing slash. The path is
   * normalized, so that spellings such as {@code s3://} and {@code s3a://} share one lock.
   */
  public static String nameInRegistry(Path directory) throws IOException {
    URI uri = directory.toUri();
    String scheme = Objects.requireNonNullElse(uri.getScheme(), "file").toLowerCase(Locale.ROOT);
    String host =
        Objects.requireNonNullElse(uri.getAuthority(), "")
            .replaceFirst("^.*:.*@", "")
            .replaceFirst(":[0-9]+$", "");
    String path =
        scheme.equals("file") ? new File(uri.getPath()).getCanonicalPath() : uri.getPath();
    return Locations.withOneAzureHost(
        SAME_SCHEMES.getOrDefault(scheme, scheme)
            + "://"
            + host.toLowerCase(Locale.ROOT)
            + (path.endsWith("/") ? path : path + "/"));
  }

  /** Returns whether the path is a symbolic link on the local disk. */
  public static boolean isLink(FileSystem fs, Path path) {
    return isLocal(fs) && Files.isSymbolicLink(new File(path.toUri().getPath()).toPath());
  }

  /** Returns the entries of a directory. A directory that does not exist has none. */
  public static FileStatus[] list(FileSystem fs, Path directory) throws IOException {
    try {
      return fs.listStatus(directory);
    } catch (FileNotFoundException missing) {
      return new FileStatus[0];
    }
  }

  /** Returns whether the file system has real directories, and renames them in one cheap step. */
  public static boolean hasAtomicRename(FileSystem fs) {
    return WITH_ATOMIC_RENAME.contains(fs.getUri().getScheme());
  }

  /** Creates a directory and its parents. Retries, like {@link #createEmptyFile}. */
  public static void create(FileSystem fs, Path directory) throws IOException {
    retry(
        () -> {
          if (!fs.mkdirs(directory)) {
            throw new IOException("Mkdirs failed to create " + directory);
          }
        });
  }

  /**
   * Creates an empty file and its parent directory. Retries on failure, because another writer may
   * delete the directory while it is empty.
   */
  public static void createEmptyFile(FileSystem fs, Path file) throws IOException {
    retry(
        () -> {
          // HDFS gives the parents of a new file the mode of their own parent, and ignores the
          // umask. The partitions that a job creates below them would inherit that mode.
          if (hasAtomicRename(fs)) {
            fs.mkdirs(file.getParent());
          }
          fs.create(file, true).close();
        });
  }

  public interface Attempt {
    void run() throws IOException;
  }

  public static void retry(Attempt action) throws IOException {
    for (int attempt = 1; ; attempt++) {
      try {
        action.run();
        return;
      } catch (IOException error) {
        if (attempt == MAX_ATTEMPTS) {
          throw error;
        }
      }
    }
  }

  /** Removes a directory, unless there is something in it. */
  public static void removeIfEmpty(FileSystem fs, Path directory) throws IOException {
    if (isLocal(fs) || (!directory.isRoot() && list(fs, directory).length == 0)) {
      removeIfStillEmpty(fs, directory);
    }
  }

  /** Removes a directory that the caller has just seen empty, unless another writer now uses it. */
  public static void removeIfStillEmpty(FileSystem fs, Path directory) throws IOException {
    try {
      if (isLocal(fs)) {
        // Use Java's delete, which fails atomically if the directory is not empty. Hadoop's local
        // delete checks first, and would also delete a file that appears after the check.
        Files.deleteIfExists(new File(directory.toUri().getPath()).toPath());
      } else {
        // The directory was just seen to be empty, so this call rarely fails. A failure is hard to
        // handle, because each file system throws a different exception for a non-empty directory.
        fs.delete(directory, false);
      }
    } catch (DirectoryNotEmptyException | PathIsNotEmptyDirectoryException othersWrite) {
      // Another writer still uses the directory, and will remove it.
    }
  }

  private static boolean isLocal(FileSystem fs) {
    return "file".equals(fs.getUri().getScheme());
  }

  /** Returns whether the path is the directory itself, or lies somewhere below it. */
  public static boolean isSameOrAncestor(Path directory, Path path) {
    return path != null
        && (path.equals(directory) || isSameOrAncestor(directory, path.getParent()));
  }

  /** Returns whether the path is one of the directories, or lies somewhere below one. */
  public static boolean isInAny(Set<Path> directories, Path path) {
    return path != null && (directories.contains(path) || isInAny(directories, path.getParent()));
  }

  /**
   * Returns whether Spark ignores a file or directory of this name when it reads a table. A
   * partition directory such as {@code _a=1} is not ignored, although it starts with an underscore.
   */
  public static boolean isHidden(String name) {
    return name.startsWith(".") || (name.startsWith("_") && !name.contains("="));
  }
}
