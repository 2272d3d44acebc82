package org.libra.spark.tables;

import com.google.common.cache.Cache;
import com.google.common.cache.CacheBuilder;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.AnalysisException;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.catalog.CatalogTableType;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.datasources.FileIndex;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.streaming.runtime.MetadataLogFileIndex;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.Option;

/** Reads and changes the versions of tables. {@link TableNotes} stores them. */
public final class TableVersions {
  private static final Logger LOG = LoggerFactory.getLogger(TableVersions.class);
  private static final long MAX_TABLES = 100_000;

  /**
   * A version of a table.
   *
   * @param since when this server saw it for the first time, by {@link System#nanoTime}
   * @param coversAllFiles false if the table has a partition outside of its folder. Writes there
   *     change no version
   */
  record Version(String name, long since, boolean coversAllFiles) {
    /** Whether a list that was made after that time has all files of this version. */
    boolean isOlderThan(long time) {
      return since - time < 0;
    }
  }

  /** The last version of each folder. */
  private static final Cache<Path, Version> SEEN =
      CacheBuilder.newBuilder().maximumSize(MAX_TABLES).build();

  private static final AtomicLong CHANGES = new AtomicLong();

  private TableVersions() {}

  /** How many changes of files have ended on this server, with or without a version. */
  static long changes() {
    return CHANGES.get();
  }

  /**
   * The present version of the table that a node of a plan reads. Null if no version tells whether
   * its files changed.
   */
  static Version of(LogicalPlan node, SparkSession session) {
    Path folder = folder(node);
    if (folder == null) {
      return null;
    }
    try {
      String name = TableNotes.version(folder, session.sessionState().newHadoopConf());
      if (name.isEmpty()) {
        return null;
      }
      Version version = SEEN.getIfPresent(folder);
      if (version == null || !version.name().equals(name)) {
        TableIdentifier table = ((LogicalRelation) node).catalogTable().get().identifier();
        version = new Version(name, System.nanoTime(), hasAllFilesIn(folder, table, session));
        SEEN.put(folder, version);
      }
      return version.coversAllFiles() ? version : null;
    } catch (Exception error) {
      LOG.debug("the files of {} are listed for each statement", folder, error);
      return null;
    }
  }

  /**
   * The folder of the table that a node of a plan reads, if such a table can have a version; else
   * null.
   */
  static Path folder(LogicalPlan node) {
    if (!TableSettings.keepsFileLists()
        || !(node instanceof LogicalRelation table
            && table.relation() instanceof HadoopFsRelation files)
        || !table.catalogTable().exists(it -> it.tableType() == CatalogTableType.MANAGED())) {
      return null;
    }
    FileIndex list = files.location();
    // What a stream has written has a log of its own.
    return list instanceof MetadataLogFileIndex || list.rootPaths().size() != 1
        ? null
        : list.rootPaths().head();
  }

  private static boolean hasAllFilesIn(Path folder, TableIdentifier table, SparkSession session)
      throws AnalysisException {
    SessionCatalog catalog = session.sessionState().catalog();
    // The plan may be older than the table of this name.
    return catalog.getTableMetadata(table).partitionColumnNames().isEmpty()
        || catalog
            .listPartitions(table, Option.empty())
            .forall(partition -> Folders.contains(folder, new Path(partition.location())));
  }

  /** Changes files in some folders, and tells all servers that keep a list of them. */
  public static void change(Set<Path> folders, Configuration conf, Runnable change) {
    Change noted = new Change(TableSettings.keepsFileLists() ? folders : Set.of(), conf);
    try {
      noted.begin();
      change.run();
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    } finally {
      noted.end();
      CHANGES.incrementAndGet();
    }
  }

  /** A change of files, from before the first one until after the last one. */
  static final class Change {
    private final Set<Path> folders;
    private final Configuration conf;
    private final List<Path> begun = new ArrayList<>();

    Change(Set<Path> folders, Configuration conf) {
      this.folders = folders;
      this.conf = conf;
    }

    void begin() throws IOException {
      for (TableNotes notes : notes()) {
        begun.add(notes.noteChange());
      }
    }

    /**
     * To be called whether the change has succeeded or not. It never fails, because the rows are in
     * the table: if the new version cannot be noted, the first note stays, and nobody keeps a list.
     */
    void end() {
      try {
        // They are looked for again, because a table may have got its first version meanwhile.
        for (TableNotes notes : notes()) {
          notes.newVersion();
        }
        for (Path note : begun) {
          note.getFileSystem(conf).delete(note, false);
        }
      } catch (IOException error) {
        LOG.error("cannot note that {} has changed", folders, error);
      }
    }

    private List<TableNotes> notes() throws IOException {
      List<TableNotes> all = new ArrayList<>();
      for (Path folder : folders) {
        all.addAll(TableNotes.around(folder, conf));
      }
      return all;
    }
  }
}
