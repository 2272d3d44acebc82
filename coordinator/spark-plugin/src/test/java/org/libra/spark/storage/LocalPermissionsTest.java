package org.libra.spark.storage;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.function.Function;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.RawLocalFileSystem;
import org.apache.hadoop.fs.permission.FsPermission;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class LocalPermissionsTest {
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
    LocalPermissions.install(conf);
    FileSystem own = FileSystem.getLocal(conf).getRaw();
    assertInstanceOf(LocalPermissions.class, own);
    try (FileSystem hadoop = new RawLocalFileSystem()) {
      hadoop.initialize(own.getUri(), conf);
      assertEquals(modes(hadoop, root.resolve("hadoop")), modes(own, root.resolve("own")));
    }
  }
}
