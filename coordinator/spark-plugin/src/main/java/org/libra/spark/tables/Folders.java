package org.libra.spark.tables;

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

/** File operations for folders that other writers create and remove at the same time. */
public final class Folders {
  private static final int MAX_ATTEMPTS = 10;
  private static final Map<String, String> SAME_SCHEMES =
      Map.of("s3", "s3a", "s3n", "s3a", "abfs", "abfss", "wasb", "wasbs");
  private static final Set<String> WITH_ATOMIC_RENAME =
      Set.of("file", "hdfs", "swebhdfs", "viewfs", "webhdfs");

  private Folders() {}

  /**
   * Returns the path {@code folder/name}. Unlike {@code new Path(folder, name)}, this does not
   * parse a name that contains a colon as a URI.
   */
  static Path child(Path folder, String name) {
    return new Path(folder, new Path(null, null, name));
  }

  /**
   * Returns the name of a folder in Libra's registry, with a trailing slash. The path is
   * normalized, so that spellings such as {@code s3://} and {@code s3a://} share one lock.
   */
  public static String nameInRegistry(Path folder) throws IOException {
    URI uri = folder.toUri();
    String scheme = Objects.requireNonNullElse(uri.getScheme(), "file").toLowerCase(Locale.ROOT);
    String host =
        Objects.requireNonNullElse(uri.getAuthority(), "")
            .replaceFirst("^.*:.*@", "")
            .replaceFirst(":[0-9]+$", "");
    String path =
        scheme.equals("file") ? new File(uri.getPath()).getCanonicalPath() : uri.getPath();
    return SAME_SCHEMES.getOrDefault(scheme, scheme)
        + "://"
        + host.toLowerCase(Locale.ROOT)
        + (path.endsWith("/") ? path : path + "/");
  }

  /** Returns the entries of a folder. A folder that does not exist has none. */
  static FileStatus[] list(FileSystem fs, Path folder) throws IOException {
    try {
      return fs.listStatus(folder);
    } catch (FileNotFoundException missing) {
      return new FileStatus[0];
    }
  }

  /** Returns whether the file system has real folders, and renames them in one cheap step. */
  public static boolean hasAtomicRename(FileSystem fs) {
    return WITH_ATOMIC_RENAME.contains(fs.getUri().getScheme());
  }

  /** Creates a folder and its parents. Retries, like {@link #createEmptyFile}. */
  public static void create(FileSystem fs, Path folder) throws IOException {
    retry(() -> fs.mkdirs(folder));
  }

  /**
   * Creates an empty file and its parent folder. Retries on failure, because another writer may
   * delete the folder while it is empty.
   */
  static void createEmptyFile(FileSystem fs, Path file) throws IOException {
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

  interface Attempt {
    void run() throws IOException;
  }

  static void retry(Attempt action) throws IOException {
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

  /** Removes a folder, unless there is something in it. */
  public static void removeIfEmpty(FileSystem fs, Path folder) throws IOException {
    if (isLocal(fs) || (!folder.isRoot() && list(fs, folder).length == 0)) {
      removeIfStillEmpty(fs, folder);
    }
  }

  /** Removes a folder that the caller has just seen empty, unless another writer now uses it. */
  static void removeIfStillEmpty(FileSystem fs, Path folder) throws IOException {
    try {
      if (isLocal(fs)) {
        // Use Java's delete, which fails atomically if the folder is not empty. Hadoop's local
        // delete checks first, and would also delete a file that appears after the check.
        Files.deleteIfExists(new File(folder.toUri().getPath()).toPath());
      } else {
        // The folder was just seen to be empty, so this call rarely fails. A failure is hard to
        // handle, because each file system throws a different exception for a non-empty folder.
        fs.delete(folder, false);
      }
    } catch (DirectoryNotEmptyException | PathIsNotEmptyDirectoryException othersWrite) {
      // Another writer still uses the folder, and will remove it.
    }
  }

  private static boolean isLocal(FileSystem fs) {
    return "file".equals(fs.getUri().getScheme());
  }

  /** Returns whether the path is the folder itself, or lies somewhere below it. */
  public static boolean isSameOrAncestor(Path folder, Path path) {
    return path != null && (path.equals(folder) || isSameOrAncestor(folder, path.getParent()));
  }

  /**
   * Returns whether Spark ignores a file or folder of this name when it reads a table. A partition
   * folder such as {@code _a=1} is not ignored, although it starts with an underscore.
   */
  static boolean isHidden(String name) {
    return name.startsWith(".") || (name.startsWith("_") && !name.contains("="));
  }
}
