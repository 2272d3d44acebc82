package org.libra.spark;

import java.io.File;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.LocalFileSystem;
import org.apache.hadoop.fs.RawLocalFileSystem;
import org.libra.spark.common.Errors;

/** Records what happens to a private directory and to a bait port. It knows nothing of Spark. */
final class Effects implements AutoCloseable {
  private static final List<String> SEEN = new CopyOnWriteArrayList<>();
  private static volatile Path directory;

  private final ServerSocket bait = new ServerSocket(0, 50, InetAddress.getByName("127.0.0.1"));
  private Set<String> files = Set.of();

  /** Hadoop's local file system. All its calls, even one for a file's status, convert the path. */
  public static final class WatchedFileSystem extends LocalFileSystem {
    public WatchedFileSystem() {
      super(
          new RawLocalFileSystem() {
            @Override
            public File pathToFile(org.apache.hadoop.fs.Path path) {
              File file = super.pathToFile(path);
              if (file.toPath().normalize().startsWith(directory)) {
                SEEN.add("accessed " + file);
              }
              return file;
            }
          });
    }
  }

  Effects(Path privateDirectory) throws IOException {
    directory = Files.createDirectories(privateDirectory);
    // Hadoop keeps one local file system for the whole JVM.
    FileSystem.closeAll();
    Configuration watched = new Configuration();
    watched.setClass("fs.file.impl", WatchedFileSystem.class, FileSystem.class);
    FileSystem.getLocal(watched);
    new Thread(this::acceptConnections, "bait").start();
  }

  private void acceptConnections() {
    while (!bait.isClosed()) {
      // A client waits for an answer, so its request cannot end before this is recorded.
      try (Socket client = bait.accept()) {
        SEEN.add("connected to port " + client.getLocalPort());
      } catch (IOException closed) {
        return;
      }
    }
  }

  String address() {
    return "127.0.0.1:" + bait.getLocalPort();
  }

  /** Returns all effects since the last call. Changes count also if they have bypassed Hadoop. */
  List<String> take() {
    Set<String> before = files;
    try (Stream<Path> all = Errors.orThrow(() -> Files.walk(directory))) {
      files = all.map(it -> it + " at " + it.toFile().lastModified()).collect(Collectors.toSet());
    }
    files.stream().filter(it -> !before.contains(it)).forEach(it -> SEEN.add("changed " + it));
    List<String> seen = SEEN.stream().distinct().toList();
    SEEN.clear();
    return seen;
  }

  @Override
  public void close() throws IOException {
    bait.close();
    FileSystem.closeAll();
  }
}
