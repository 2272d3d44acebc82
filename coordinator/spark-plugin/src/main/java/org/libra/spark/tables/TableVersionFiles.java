package org.libra.spark.tables;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.SortedSet;
import java.util.TreeSet;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;

/**
 * Stores a table's version as empty marker files, which all Spark servers can see.
 *
 * <p>The markers are in the folder {@code _libra/TABLE}, next to the table's folder. The version is
 * the list of their names, and each write replaces them. So one small listing tells a server
 * whether its cached file list is still valid.
 *
 * <p>Only {@link LockedCommand} creates the marker folder. A table without that folder has no
 * version, and its file list is not cached. Marker names start with {@code _}, so that Spark's
 * globs ignore them. Older plug-ins omit that underscore.
 */
final class TableVersionFiles {
  private static final String ALL = "_libra";
  private static final String VERSION = "version-";

  /**
   * A file with this prefix means that a writer is moving files right now. A listing of the table
   * may be incomplete.
   */
  private static final String CHANGING = "changing-";

  /**
   * The age after which a "changing" marker counts as left behind by a killed writer, and no longer
   * prevents caching.
   */
  private static final long ABANDONED_AFTER_MS = TimeUnit.HOURS.toMillis(1);

  private final FileSystem fs;
  private final Path folder;

  private TableVersionFiles(Path table, Configuration conf) throws IOException {
    fs = table.getFileSystem(conf);
    folder = Folders.child(new Path(table.getParent(), ALL), table.getName());
  }

  /**
   * Returns the version markers of each table whose data includes this folder. The folder may be a
   * partition, so each parent folder is tried as a table too.
   */
  static List<TableVersionFiles> around(Path folder, Configuration conf) throws IOException {
    List<TableVersionFiles> all = new ArrayList<>();
    for (Path path = folder; path.getParent() != null; path = path.getParent()) {
      TableVersionFiles notes = new TableVersionFiles(path, conf);
      if (notes.fs.exists(notes.folder)) {
        all.add(notes);
      }
    }
    return all;
  }

  /**
   * Returns the version of the table in this folder. The result is empty if the table has no
   * version, or if a writer is moving its files right now. This method only reads.
   */
  static String version(Path table, Configuration conf) throws IOException {
    if (table.getParent() == null) {
      return "";
    }
    SortedSet<String> names = new TreeSet<>();
    for (FileStatus file : new TableVersionFiles(table, conf).files()) {
      if (isChanging(file)) {
        return "";
      }
      names.add(file.getPath().getName());
    }
    return String.join(",", names);
  }

  static void createIfMissing(Path table, Configuration conf) throws IOException {
    TableVersionFiles notes = new TableVersionFiles(table, conf);
    if (notes.files().length == 0) {
      notes.create(VERSION);
    }
  }

  /** Deletes the version markers of a dropped table. */
  static void remove(Path table, Configuration conf) throws IOException {
    if (table.getParent() == null) {
      return;
    }
    TableVersionFiles notes = new TableVersionFiles(table, conf);
    if (notes.fs.exists(notes.folder)) {
      notes.deleteVersions(notes.files());
      Folders.removeIfEmpty(notes.fs, notes.folder);
      Folders.removeIfEmpty(notes.fs, notes.folder.getParent());
    }
  }

  /**
   * Creates a marker file that tells readers that the table's files are changing. The caller must
   * delete the returned marker after the change.
   */
  Path noteChange() throws IOException {
    return create(CHANGING);
  }

  /** Gives the table a new version, because its files have changed. */
  void newVersion() throws IOException {
    // List the old version markers before creating the new one, and delete only those. Markers that
    // appear later belong to concurrent writers.
    FileStatus[] older = files();
    create(VERSION);
    deleteVersions(older);
  }

  private void deleteVersions(FileStatus[] files) throws IOException {
    for (FileStatus file : files) {
      if (!isChanging(file)) {
        fs.delete(file.getPath(), false);
      }
    }
  }

  private static boolean isChanging(FileStatus file) {
    return file.getPath().getName().contains(CHANGING)
        && file.getModificationTime() >= System.currentTimeMillis() - ABANDONED_AFTER_MS;
  }

  private FileStatus[] files() throws IOException {
    return Folders.list(fs, folder);
  }

  private Path create(String kind) throws IOException {
    Path file = new Path(folder, "_" + kind + UUID.randomUUID());
    Folders.createEmptyFile(fs, file);
    return file;
  }
}
