package org.libra.spark.tables;

import com.google.common.cache.Cache;
import com.google.common.cache.CacheBuilder;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.AnalysisException;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.CatalogTableType;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.datasources.CatalogFileIndex;
import org.apache.spark.sql.execution.datasources.FileIndex;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.InMemoryFileIndex;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.libra.spark.cancel.LockWaits;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.locks.FolderVersions;
import org.libra.spark.locks.LockRegistryClient;
import org.libra.spark.locks.LockStorage;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.Option;

/**
 * Reads and changes table versions. A version is a token that changes with each write, and so
 * invalidates cached file lists. Versions are stored in Libra's registry. For older plug-ins, they
 * are also stored in files; see {@link TableVersionFiles}.
 */
public final class TableVersions {
  private static final Logger LOG = LoggerFactory.getLogger(TableVersions.class);
  private static final long MAX_TABLES = 100_000;

  /**
   * A version of a table.
   *
   * @param since the {@link System#nanoTime} at which this server first saw the version
   * @param coversAllFiles false if a partition lies outside of the table's folder. A write to such
   *     a partition does not change the version
   */
  record Version(String name, long since, boolean coversAllFiles) {
    /**
     * Returns whether this server first saw the version before the given {@link System#nanoTime}.
     */
    boolean isOlderThan(long time) {
      return since - time < 0;
    }
  }

  /** The latest version that this server has seen, by table folder. */
  private static final Cache<Path, Version> SEEN =
      CacheBuilder.newBuilder().maximumSize(MAX_TABLES).build();

  private static final AtomicLong CHANGES = new AtomicLong();

  private TableVersions() {}

  /** Returns the number of writes that this server has finished, on any table. */
  static long changes() {
    return CHANGES.get();
  }

  /**
   * Returns the current version of the table that a plan node reads. Returns null if the table has
   * no reliable version. The caller must then list the files.
   */
  static Version of(LogicalPlan node, SparkSession session) {
    Path folder = folder(node);
    LockStorage storage = LockStorage.current();
    if (folder == null || !storage.hasVersionsOfAllWriters()) {
      return null;
    }
    try {
      String name = "";
      long since = 0;
      if (storage.registry() != null) {
        FolderVersions.Version inRegistry =
            storage
                .registry()
                .versionOf(Folders.nameInRegistry(folder), DriverContext.operationStartNanos());
        if (inRegistry == null) {
          return null;
        }
        name = inRegistry.registryId() + "-" + inRegistry.number();
        since = inRegistry.learnedAt();
      }
      if (storage.hasFiles()) {
        String inFiles = TableVersionFiles.version(folder, session.sessionState().newHadoopConf());
        if (inFiles.isEmpty()) {
          return null;
        }
        name += inFiles;
        since = System.nanoTime();
      }
      Version version = SEEN.getIfPresent(folder);
      if (version == null || !version.name().equals(name)) {
        TableIdentifier table = ((LogicalRelation) node).catalogTable().get().identifier();
        version = new Version(name, since, hasAllFilesIn(folder, table, session));
        SEEN.put(folder, version);
      }
      return version.coversAllFiles() ? version : null;
    } catch (InterruptedException cancelled) {
      throw Errors.throwUnchecked(cancelled);
    } catch (Exception error) {
      LOG.debug("the files of {} are listed for each statement", folder, error);
      return null;
    }
  }

  /**
   * Returns the folder of the managed table that a plan node reads. Null for other nodes, and if
   * table versions are turned off.
   */
  static Path folder(LogicalPlan node) {
    if (!TableSettings.cachesFileLists()
        || !(node instanceof LogicalRelation table
            && table.relation() instanceof HadoopFsRelation files)
        || !table.catalogTable().exists(it -> it.tableType() == CatalogTableType.MANAGED())) {
      return null;
    }
    FileIndex list = files.location();
    // Only tables that are read by listing a folder need a version. Formats such as Delta, and
    // streaming file sinks, record their files in a log.
    boolean isListed = list instanceof InMemoryFileIndex || list instanceof CatalogFileIndex;
    return isListed && list.rootPaths().size() == 1 ? list.rootPaths().head() : null;
  }

  static boolean hasAllFilesIn(Path folder, TableIdentifier table, SparkSession session)
      throws AnalysisException {
    SessionCatalog catalog = session.sessionState().catalog();
    // Read the partitions from the catalog, because the table may have been replaced since the plan
    // was made.
    CatalogTable present = catalog.getTableMetadata(table);
    return folder.equals(new Path(present.location()))
        && (present.partitionColumnNames().isEmpty()
            || catalog
                .listPartitions(table, Option.empty())
                .forall(
                    partition -> Folders.isSameOrAncestor(folder, new Path(partition.location()))));
  }

  /**
   * Runs an action that changes files in these folders, and gives the affected tables new versions.
   */
  public static void runAndBumpVersions(Set<Path> folders, Configuration conf, Runnable change) {
    Change noted = new Change(hasVersionFiles() ? folders : Set.of(), conf);
    LockRegistryClient registry = LockStorage.current().registry();
    LockRegistryClient.Lock announced = null;
    try {
      if (registry != null && !folders.isEmpty()) {
        List<String> names = new ArrayList<>();
        for (Path folder : folders) {
          names.add(
              Folders.nameInRegistry(
                  folder.toUri().getScheme() == null
                      ? folder.getFileSystem(conf).makeQualified(folder)
                      : folder));
        }
        announced = registry.announceFolderChanges(names);
        LockWaits.awaitCancellably(announced::awaitAcquired);
      }
      noted.begin();
      change.run();
    } catch (IOException error) {
      throw Errors.throwUnchecked(error);
    } finally {
      if (announced != null) {
        announced.release();
      }
      noted.end();
      CHANGES.incrementAndGet();
    }
  }

  static boolean hasVersionFiles() {
    return TableSettings.cachesFileLists() && LockStorage.current().hasFiles();
  }

  /** Maintains the marker files that tell readers that a table's data is being moved or deleted. */
  static final class Change {
    private final Set<Path> folders;
    private final Configuration conf;
    private final List<Path> begun = new ArrayList<>();

    Change(Set<Path> folders, Configuration conf) {
      this.folders = folders;
      this.conf = conf;
    }

    void begin() throws IOException {
      for (TableVersionFiles notes : findVersionFiles()) {
        begun.add(notes.noteChange());
      }
    }

    /**
     * Gives the tables new versions and removes their "changing" markers, even after a failed
     * write. An I/O error is only logged, because the rows may already be committed. That is safe:
     * while a marker remains, readers do not cache the table's file list.
     */
    void end() {
      try {
        // Search for the version files again instead of reusing those that begin() found. A table
        // may have got its first version during the write.
        for (TableVersionFiles notes : findVersionFiles()) {
          notes.newVersion();
        }
        for (Path note : begun) {
          note.getFileSystem(conf).delete(note, false);
        }
      } catch (IOException error) {
        LOG.error("cannot note that {} has changed", folders, error);
      }
    }

    private List<TableVersionFiles> findVersionFiles() throws IOException {
      List<TableVersionFiles> all = new ArrayList<>();
      for (Path folder : folders) {
        all.addAll(TableVersionFiles.around(folder, conf));
      }
      return all;
    }
  }
}
