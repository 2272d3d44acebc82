package org.libra.spark.storage;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.EnumSet;
import java.util.List;
import java.util.function.Function;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.CreateFlag;
import org.apache.hadoop.fs.FileAlreadyExistsException;
import org.apache.hadoop.fs.FileContext;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.RawLocalFileSystem;
import org.apache.hadoop.fs.permission.FsPermission;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class LocalFilesTest {
  /** Returns the modes of new files and directories in a directory that passes its group on. */
  private static List<String> modes(FileSystem fs, Path shared) throws IOException {
    Files.setAttribute(Files.createDirectory(shared), "unix:mode", 02775);
    Function<String, org.apache.hadoop.fs.Path> inside =
        name -> new org.apache.hadoop.fs.Path(shared.resolve(name).toUri());
    fs.mkdirs(inside.apply("directory"));
    fs.mkdirs(inside.apply("sticky"), new FsPermission((short) 01777));
    fs.create(inside.apply("file")).close();
    fs.create(inside.apply("private")).close();
    fs.setPermission(inside.apply("private"), new FsPermission((short) 0600));
    List<String> modes = new ArrayList<>();
    for (String name : List.of("directory", "sticky", "file", "private")) {
      modes.add(Integer.toOctalString((int) Files.getAttribute(shared.resolve(name), "unix:mode")));
    }
    return modes;
  }

  @Test
  void filesGetTheModesThatHadoopGivesThem(@TempDir Path root) throws IOException {
    Configuration conf = new Configuration();
    LocalFiles.install(conf, true);
    FileSystem own = FileSystem.getLocal(conf).getRaw();
    assertInstanceOf(LocalFiles.class, own);
    try (FileSystem hadoop = new RawLocalFileSystem()) {
      hadoop.initialize(own.getUri(), conf);
      assertEquals(modes(hadoop, root.resolve("hadoop")), modes(own, root.resolve("own")));
    }
  }

  private static String statusIn(FileSystem fs, Path file) {
    try {
      FileStatus status = fs.getFileStatus(new org.apache.hadoop.fs.Path(file.toString()));
      // Hadoop loads these three on demand.
      return List.of(status.getPermission(), status.getOwner(), status.getGroup())
          + " "
          + new FileStatus(status);
    } catch (IOException error) {
      return error.toString();
    }
  }

  @Test
  void filesHaveTheStatusThatHadoopReports(@TempDir Path root) throws IOException {
    Configuration conf = new Configuration();
    LocalFiles.install(conf, true);
    FileSystem own = FileSystem.getLocal(conf).getRaw();
    modes(own, root.resolve("a b%20"));
    Files.writeString(root.resolve("a b%20/file"), "text");
    Files.createSymbolicLink(root.resolve("a b%20/link"), root.resolve("a b%20/file"));
    Files.createSymbolicLink(root.resolve("a b%20/broken"), root.resolve("nothing"));
    try (FileSystem hadoop = new RawLocalFileSystem()) {
      hadoop.initialize(own.getUri(), conf);
      for (String name :
          List.of(
              "directory",
              "sticky",
              "file",
              "private",
              "link",
              "broken",
              "nothing",
              "file/below")) {
        Path file = root.resolve("a b%20/" + name);
        assertEquals(statusIn(hadoop, file), statusIn(own, file));
      }
    }
  }

  /** Delta Lake's commits rely on that. */
  @Test
  void aRenameOfFileContextReplacesNoFile(@TempDir Path root) throws IOException {
    Configuration conf = new Configuration();
    LocalFiles.install(conf, true);
    FileContext files = FileContext.getLocalFSFileContext(conf);
    assertInstanceOf(LocalFiles.OfFileContext.class, files.getDefaultFileSystem());
    Function<String, org.apache.hadoop.fs.Path> path =
        name -> new org.apache.hadoop.fs.Path(root.resolve(name).toUri());
    for (String name : List.of("first", "second")) {
      try (var file = files.create(path.apply(name), EnumSet.of(CreateFlag.CREATE))) {
        file.writeBytes(name);
      }
    }
    files.rename(path.apply("first"), path.apply("commit"));
    assertThrows(
        FileAlreadyExistsException.class,
        () -> files.rename(path.apply("second"), path.apply("commit")));
    assertEquals("first", Files.readString(root.resolve("commit")));
  }
}
