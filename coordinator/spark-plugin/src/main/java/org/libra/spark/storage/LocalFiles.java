package org.libra.spark.storage;

import java.io.File;
import java.io.IOException;
import java.net.URI;
import java.net.URISyntaxException;
import java.nio.file.FileSystems;
import java.nio.file.Files;
import java.nio.file.InvalidPathException;
import java.nio.file.LinkOption;
import java.nio.file.attribute.FileTime;
import java.security.Principal;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.commons.io.FileUtils;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.ChecksumFs;
import org.apache.hadoop.fs.DelegateToFileSystem;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.FilterFileSystem;
import org.apache.hadoop.fs.FsConstants;
import org.apache.hadoop.fs.FsServerDefaults;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.fs.RawLocalFileSystem;
import org.apache.hadoop.fs.local.LocalConfigKeys;
import org.apache.hadoop.fs.local.LocalFs;
import org.apache.hadoop.fs.local.RawLocalFs;
import org.apache.hadoop.fs.permission.FsPermission;
import org.apache.hadoop.io.nativeio.NativeIO;
import org.libra.spark.compat.Reflection;

/**
 * Hadoop's local file system, with system calls in place of processes. Spark comes without Hadoop's
 * native library, so Hadoop starts {@code chmod} for each file that it creates, {@code readlink}
 * for each rename, and {@code ls} to learn a file's owner.
 */
public final class LocalFiles extends RawLocalFileSystem {
  private static final String MODE = "unix:mode";
  private static final String STATUS =
      "unix:size,isDirectory,isSymbolicLink,lastModifiedTime,lastAccessTime,mode,uid,gid";
  private static final int SET_USER_AND_GROUP_ID = 06000;
  private static final int PERMISSIONS_AND_STICKY_BIT = 01777;
  private static final String FILE_CONTEXT_KEY = "fs.AbstractFileSystem.file.impl";

  /** The names of users and groups, by attribute and id. The system may ask a directory server. */
  private final Map<List<?>, String> names = new ConcurrentHashMap<>();

  /** What {@code FileContext} uses, and so Delta Lake's log and the checkpoints of streams. */
  static final class OfFileContext extends ChecksumFs {
    /** Hadoop calls this constructor by reflection. */
    OfFileContext(URI unused, Configuration conf) throws IOException, URISyntaxException {
      super(new WithoutChecksums(conf));
    }
  }

  /** Like {@link RawLocalFs}, whose file system cannot be chosen. */
  private static final class WithoutChecksums extends DelegateToFileSystem {
    WithoutChecksums(Configuration conf) throws IOException, URISyntaxException {
      super(FsConstants.LOCAL_FS_URI, new LocalFiles(), conf, "file", false);
    }

    @Override
    public int getUriDefaultPort() {
      return -1;
    }

    @Override
    public FsServerDefaults getServerDefaults(Path path) throws IOException {
      return LocalConfigKeys.getServerDefaults();
    }

    @Override
    @SuppressWarnings("deprecation")
    public FsServerDefaults getServerDefaults() throws IOException {
      return LocalConfigKeys.getServerDefaults();
    }

    @Override
    public boolean isValidName(String name) {
      return true;
    }
  }

  private LocalFiles() {}

  /**
   * Replaces the lowest layer of this process's local file system, if that is Hadoop's own.
   *
   * @param hasOnlyThisProcess false if executors get the configuration, which may lack this class
   */
  public static void install(Configuration conf, boolean hasOnlyThisProcess) throws IOException {
    if (NativeIO.isAvailable()
        || !FileSystems.getDefault().supportedFileAttributeViews().contains("unix")) {
      return;
    }
    if (hasOnlyThisProcess && LocalFs.class.getName().equals(conf.get(FILE_CONTEXT_KEY))) {
      conf.set(FILE_CONTEXT_KEY, OfFileContext.class.getName());
    }
    FileSystem layer = FileSystem.get(URI.create("file:///"), conf);
    for (; layer instanceof FilterFileSystem filter; layer = filter.getRawFileSystem()) {
      FileSystem raw = filter.getRawFileSystem();
      if (raw.getClass() == RawLocalFileSystem.class) {
        LocalFiles replacement = new LocalFiles();
        replacement.initialize(raw.getUri(), raw.getConf());
        replacement.setWorkingDirectory(raw.getWorkingDirectory());
        Reflection.write(filter, "fs", replacement);
      }
    }
  }

  @Override
  public FileStatus getFileStatus(Path path) throws IOException {
    File file = pathToFile(path);
    try {
      Map<String, Object> status =
          Files.readAttributes(file.toPath(), STATUS, LinkOption.NOFOLLOW_LINKS);
      if ((boolean) status.get("isSymbolicLink")) {
        // Hadoop reports the size of the target, but the owner of the link.
        return super.getFileStatus(path);
      }
      return new FileStatus(
          (long) status.get("size"),
          (boolean) status.get("isDirectory"),
          1,
          getDefaultBlockSize(path),
          ((FileTime) status.get("lastModifiedTime")).toMillis(),
          ((FileTime) status.get("lastAccessTime")).toMillis(),
          new FsPermission((short) ((int) status.get("mode") & PERMISSIONS_AND_STICKY_BIT)),
          nameOf("unix:owner", status.get("uid"), file),
          nameOf("unix:group", status.get("gid"), file),
          new Path(file.getPath()).makeQualified(getUri(), getWorkingDirectory()));
    } catch (IOException | InvalidPathException unreadable) {
      // Callers rely on Hadoop's own exceptions.
      return super.getFileStatus(path);
    }
  }

  private String nameOf(String attribute, Object id, File file) throws IOException {
    String name = names.get(List.of(attribute, id));
    if (name == null) {
      name = ((Principal) Files.getAttribute(file.toPath(), attribute)).getName();
      names.put(List.of(attribute, id), name);
    }
    return name;
  }

  @Override
  public FileStatus getFileLinkStatus(Path path) throws IOException {
    return FileUtils.isSymlink(pathToFile(path))
        ? super.getFileLinkStatus(path)
        : getFileStatus(path);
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
