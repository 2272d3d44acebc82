package org.libra.spark.cache.tables;

import com.google.common.cache.Cache;
import com.google.common.cache.CacheBuilder;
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
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.write.files.Directories;
import org.libra.spark.write.files.TableSettings;
import org.libra.spark.write.locks.registry.DirectoryVersions;
import org.libra.spark.write.locks.registry.LockRegistries;
import org.libra.spark.write.locks.registry.LockRegistryClient;
import org.libra.spark.write.locks.registry.LockWaits;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.Option;

/**
 * Reads and changes table versions. A version is a token that changes with each write, and so
 * invalidates cached file lists. Versions are stored in Libra's registry.
 */
public final class TableVersions {
  private static final Logger LOG = LoggerFactory.getLogger(TableVersions.class);
  private static final long MAX_TABLES = 100_000;

  /**
   * A version of a table.
   *
   * @param since the {@link System#nanoTime} at which this server first saw the version
   * @param coversAllFiles false if a partition lies outside of the table's directory. A write to
   *     such a partition does not change the version
   */
  record Version(String name, long since, boolean coversAllFiles) {
    /**
     * Returns whether this server first saw the version before the given {@link System#nanoTime}.
     */
    boolean isOlderThan(long time) {
      return since - time < 0;
    }
  }

  /** The latest version that this server has seen, by table directory. */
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
    Path directory = directory(node);
    LockRegistryClient registry = LockRegistries.OF_PROCESS.current();
    if (directory == null || registry == null) {
      return null;
    }
    try {
      DirectoryVersions.Version inRegistry =
          registry.versionOfListing(
              Directories.nameInRegistry(directory), DriverContext.operationStartNanos());
      if (inRegistry == null) {
        return null;
      }
      String name = inRegistry.registryId() + "-" + inRegistry.number();
      Version version = SEEN.getIfPresent(directory);
      if (version == null || !version.name().equals(name)) {
        TableIdentifier table = ((LogicalRelation) node).catalogTable().get().identifier();
        version =
            new Version(name, inRegistry.learnedAt(), hasAllFilesIn(directory, table, session));
        SEEN.put(directory, version);
      }
      return version.coversAllFiles() ? version : null;
    } catch (InterruptedException cancelled) {
      throw Errors.throwUnchecked(cancelled);
    } catch (Exception error) {
      LOG.debug(
          "cannot get the version of {}; each statement lists its files" + " again",
          directory,
          error);
      return null;
    }
  }

  /**
   * Returns the directory of the managed table that a plan node reads. Null for other nodes, and if
   * table versions are turned off.
   */
  static Path directory(LogicalPlan node) {
    if (!TableSettings.cachesFileLists()
        || !(node instanceof LogicalRelation table
            && table.relation() instanceof HadoopFsRelation files)
        || !table.catalogTable().exists(it -> it.tableType() == CatalogTableType.MANAGED())) {
      return null;
    }
    FileIndex list = files.location();
    // Only tables that are read by listing a directory need a version. Formats such as Delta, and
    // streaming file sinks, record their files in a log.
    boolean isListed = list instanceof InMemoryFileIndex || list instanceof CatalogFileIndex;
    return isListed && list.rootPaths().size() == 1 ? list.rootPaths().head() : null;
  }

  /** Asks the registry whether file lists are cached. Other servers may have heard of it first. */
  static boolean areInUse() {
    LockRegistryClient registry = LockRegistries.OF_PROCESS.current();
    if (registry != null) {
      Errors.orThrow(() -> registry.refresh(DriverContext.operationStartNanos()));
    }
    return TableSettings.cachesFileLists();
  }

  static boolean hasAllFilesIn(Path directory, TableIdentifier table, SparkSession session)
      throws AnalysisException {
    SessionCatalog catalog = session.sessionState().catalog();
    // Read the partitions from the catalog, because the table may have been replaced since the plan
    // was made.
    CatalogTable present = catalog.getTableMetadata(table);
    return directory.equals(new Path(present.location()))
        && (present.partitionColumnNames().isEmpty()
            || catalog
                .listPartitions(table, Option.empty())
                .forall(
                    partition ->
                        Directories.isSameOrAncestor(directory, new Path(partition.location()))));
  }

  /**
   * Runs an action that changes files in these directories, and gives the affected tables new
   * versions.
   */
  public static void runAndBumpVersions(
      Set<Path> directories, Configuration conf, Runnable change) {
    Runnable end = beginChange(directories, conf);
    try {
      change.run();
    } finally {
      end.run();
    }
  }

  /** The first half of {@link #runAndBumpVersions}. Returns the action to run after the change. */
  public static Runnable beginChange(Set<Path> directories, Configuration conf) {
    LockRegistryClient registry =
        directories.isEmpty() ? null : Errors.orThrow(() -> LockRegistries.OF_PROCESS.forWrite());
    if (registry == null) {
      return CHANGES::incrementAndGet;
    }
    List<String> names = new ArrayList<>();
    for (Path directory : directories) {
      names.add(
          Errors.orThrow(
              () ->
                  Directories.nameInRegistry(
                      directory.toUri().getScheme() == null
                          ? directory.getFileSystem(conf).makeQualified(directory)
                          : directory)));
    }
    LockRegistryClient.Lock announced =
        Errors.orThrow(() -> registry.announceDirectoryChanges(names));
    Runnable end =
        () -> {
          announced.release();
          CHANGES.incrementAndGet();
        };
    try {
      LockWaits.awaitCancellably(announced::awaitAcquired);
    } catch (Exception error) {
      end.run();
      throw Errors.throwUnchecked(error);
    }
    return end;
  }
}
