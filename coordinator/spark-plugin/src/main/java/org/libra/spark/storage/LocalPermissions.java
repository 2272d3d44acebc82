package org.libra.spark.storage;

import java.io.IOException;
import java.net.URI;
import java.nio.file.FileSystems;
import java.nio.file.Files;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.FilterFileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.RawLocalFileSystem;
import org.apache.hadoop.fs.permission.FsPermission;
import org.apache.hadoop.io.nativeio.NativeIO;
import org.libra.spark.compat.Reflection;

/**
 * Sets the permissions of local files with a system call. Spark comes without Hadoop's native
 * library, so Hadoop starts the program {@code chmod} for each file and directory that it creates.
 */
public final class LocalPermissions extends RawLocalFileSystem {
  private static final String MODE = "unix:mode";
  private static final int SET_USER_AND_GROUP_ID = 06000;

  private LocalPermissions() {}

  /** Replaces the lowest layer of this process's local file system, if that is Hadoop's own. */
  public static void install(Configuration conf) throws IOException {
    if (NativeIO.isAvailable()
        || !FileSystems.getDefault().supportedFileAttributeViews().contains("unix")) {
      return;
    }
    FileSystem layer = FileSystem.get(URI.create("file:///"), conf);
    for (; layer instanceof FilterFileSystem filter; layer = filter.getRawFileSystem()) {
      FileSystem raw = filter.getRawFileSystem();
      if (raw.getClass() == RawLocalFileSystem.class) {
        LocalPermissions replacement = new LocalPermissions();
        replacement.initialize(raw.getUri(), raw.getConf());
        replacement.setWorkingDirectory(raw.getWorkingDirectory());
        Reflection.write(filter, "fs", replacement);
      }
    }
  }

  @Override
  public void setPermission(Path path, FsPermission permission) throws IOException {
    java.nio.file.Path file = pathToFile(path).toPath();
    // Like chmod, keep the bit with which a shared directory passes its group on.
    int kept =
        Files.isDirectory(file) ? (int) Files.getAttribute(file, MODE) & SET_USER_AND_GROUP_ID : 0;
    Files.setAttribute(file, MODE, kept | permission.toShort());
  }
}
