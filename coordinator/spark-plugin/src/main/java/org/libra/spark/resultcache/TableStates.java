package org.libra.spark.resultcache;

import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.Supplier;
import java.util.stream.Stream;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.catalog.HiveTableRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.execution.datasources.CatalogFileIndex;
import org.apache.spark.sql.execution.datasources.FileIndex;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.InMemoryFileIndex;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.execution.datasources.v2.FileTable;
import org.apache.spark.sql.internal.SQLConf;
import org.libra.spark.cache.tables.StatementFileIndex;
import org.libra.spark.cache.tables.TableVersions;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.UserCatalogs;
import org.libra.spark.catalog.system.SystemTable;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.registry.DirectoryVersions;
import org.libra.spark.registry.LockRegistryClient;
import org.libra.spark.storage.Directories;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Adds the state of a query's tables to its result key.
 *
 * <p>Delta and Iceberg tables have snapshots. For other tables, the key has the version of the
 * directory, and the path, size and time of each file. The version alone misses writers without the
 * plug-in. The files alone miss a file that is replaced within one tick of the file system's clock.
 */
final class TableStates {

  /** With these options, the rows depend on more than the files: on luck, or on another file. */
  private static final Set<String> UNSAFE_OPTIONS =
      Set.of("ignorecorruptfiles", "ignoremissingfiles", "avroschemaurl", "rowvalidationxsdpath");

  private static final String FOREIGN_FILES =
      "it reads a shallow clone, or another table with files that it does not own";

  final FileAccess access = new FileAccess();

  private final Digest digest;
  private final CoordinatorCacheCheck entryCheck;
  private final SQLConf settings;
  private final LockRegistryClient registry;
  private final long since;
  private final Map<Path, String> deltaVersions = new HashMap<>();
  private boolean hasTable;
  private boolean hasPartitionsInCatalog;

  /** {@link ResultKey#of} explains the last two arguments. */
  TableStates(
      Digest digest,
      CoordinatorCacheCheck entryCheck,
      SQLConf settings,
      LockRegistryClient registry,
      long since) {
    this.digest = digest;
    this.entryCheck = entryCheck;
    this.settings = settings;
    this.registry = registry;
    this.since = since;
  }

  /** Adds the table that a leaf of the plan reads. */
  void add(LogicalPlan leaf) {
    hasTable = true;
    if (leaf.isStreaming()) {
      throw new NotCacheable("it reads a stream");
    } else if (SystemTable.isIn(leaf)) {
      throw new NotCacheable("it reads a system table");
    } else if (leaf instanceof LogicalRelation table) {
      if (!(table.relation() instanceof HadoopFsRelation relation)) {
        throw NotCacheable.unknown(table.relation().getClass());
      }
      requireAdapter(table.catalogTable().map(CatalogAdapter::of));
      addRelation(relation, isListedNow(table));
      entryCheck.addTable(table.catalogTable());
      CollectionConverters.asJava(relation.location().rootPaths())
          .forEach(entryCheck::addDirectory);
    } else if (leaf instanceof DataSourceV2Relation table) {
      requireAdapter(table.catalog().map(CatalogAdapter::of));
      addRelation(table);
    } else if (leaf instanceof HiveTableRelation) {
      throw new NotCacheable("it reads a table with Hive's reader");
    } else {
      throw NotCacheable.unknown(leaf.getClass());
    }
  }

  /**
   * Refuses to cache a read of a catalog without an adapter, which may check each read or give each
   * user other rows. A read by path has no catalog.
   */
  private static void requireAdapter(Option<CatalogAdapter> adapter) {
    if (adapter.contains(CatalogAdapter.NONE)) {
      throw new NotCacheable("it reads a catalog for which Libra has no adapter");
    }
  }

  private static boolean isListedNow(LogicalRelation table) {
    return !table.catalogTable().exists(TableVersions::mayCover);
  }

  private void addRelation(HadoopFsRelation relation, boolean isListedNow) {
    addOptions(CollectionConverters.asJava(relation.options()));
    digest.add(relation.bucketSpec(), relation.partitionSchema().catalogString());
    String snapshot = deltaVersionOf(relation.location());
    if (snapshot.isEmpty()) {
      addFileIndex(relation.fileFormat().getClass(), relation.location(), isListedNow);
    } else {
      digest.add(relation.location().rootPaths(), snapshot);
      access.addDirectories(CollectionConverters.asJava(relation.location().rootPaths()));
    }
  }

  /** Delta lists its log for each question, so ask once for all references to a table. */
  private String deltaVersionOf(FileIndex index) {
    if (TableFormats.isDeltaTimeTravel(index)) {
      // VACUUM need not write a new version, so no key would show that it has run.
      throw new NotCacheable("it uses time travel on a Delta table, whose files VACUUM can delete");
    }
    return TableFormats.isLatestDeltaVersion(index)
        ? deltaVersions.computeIfAbsent(
            index.rootPaths().head(), it -> TableFormats.deltaSnapshotVersion(index))
        : "";
  }

  /**
   * Refuses a query that reads files outside the directory of their Delta table. A VACUUM of the
   * table that owns them would change no key. Only the optimized plan names the files.
   */
  static Void requireOwnFiles(LogicalPlan optimized) {
    for (LogicalPlan node : Plans.allNodes(optimized)) {
      if (node instanceof LogicalRelation table
          && table.relation() instanceof HadoopFsRelation relation
          && TableFormats.isDeltaObject(relation.location())) {
        String directory =
            relation.location().rootPaths().head().toString().replaceFirst("/?$", "/");
        if (!Stream.of(relation.location().inputFiles()).allMatch(it -> it.startsWith(directory))) {
          throw new NotCacheable(FOREIGN_FILES);
        }
      }
    }
    return null;
  }

  private void addRelation(DataSourceV2Relation relation) {
    addOptions(relation.options());
    if (relation.table() instanceof FileTable table) {
      addFileIndex(table.getClass(), table.fileIndex(), true);
      entryCheck.addTable(Option.empty());
      return;
    }
    if (relation.timeTravelSpec().isDefined() && TableFormats.isIcebergTable(relation.table())) {
      // Refresh the table, because its snapshot may have expired. Spark does not reload a table
      // with time travel for a temporary view.
      TableFormats.refreshIcebergTable(relation.table());
    }
    String snapshot = TableFormats.icebergSnapshotVersion(relation.table());
    if (snapshot.isEmpty()) {
      throw TableFormats.isIcebergObject(relation.table())
          ? new NotCacheable("it reads metadata of Iceberg")
          : NotCacheable.unknown(relation.table().getClass());
    }
    // Iceberg's procedure snapshot sets this property.
    if ("true".equals(relation.table().properties().get("snapshot"))) {
      throw new NotCacheable(FOREIGN_FILES);
    }
    digest.add(relation.table().name(), relation.identifier(), snapshot);
    Path directory = TableFormats.icebergLocation(relation.table());
    if (relation.catalog().exists(it -> UserCatalogs.isUserCatalog(it.name()))) {
      access.addTableWithOwnKeys(relation.table());
    } else {
      access.addDirectories(List.of(directory));
    }
    entryCheck.addDirectory(directory);
    entryCheck.addCatalog(relation.catalog().map(CatalogPlugin::name).getOrElse(() -> ""));
  }

  private void addOptions(Map<String, String> options) {
    options.forEach(
        (name, value) -> {
          if (UNSAFE_OPTIONS.contains(name.toLowerCase(Locale.ROOT))
              && !"false".equalsIgnoreCase(value)) {
            throw new NotCacheable("a table has the option " + name);
          }
        });
    digest.addSorted(options);
  }

  private void addFileIndex(Class<?> format, FileIndex index, boolean isListedNow) {
    if (index.getClass() != StatementFileIndex.class
        && index.getClass() != InMemoryFileIndex.class) {
      throw NotCacheable.unknown(index.getClass());
    }
    if (!SparkClasses.isBuiltIn(format)) {
      throw NotCacheable.unknown(format);
    }
    digest.add(format.getName());
    if (index instanceof CatalogFileIndex partitioned) {
      digest.add(partitioned.table().identifier());
      hasPartitionsInCatalog = true;
    } else {
      filesOf(index, isListedNow).forEach(digest::add);
    }
    for (Path directory : CollectionConverters.asJava(index.rootPaths())) {
      digest.add(directory, registry == null ? "" : versionOf(directory));
    }
  }

  private String versionOf(Path directory) {
    DirectoryVersions.Version version =
        Errors.orThrow(() -> registry.versionOf(Directories.nameInRegistry(directory), since));
    if (version == null) {
      throw new NotCacheable("a table was being written, or the lookup of its version timed out");
    }
    return version.registryId() + "-" + version.number();
  }

  private Set<String> filesOf(FileIndex index, boolean isListedNow) {
    Path table = index.rootPaths().headOption().getOrElse(() -> null);
    Set<String> files = new TreeSet<>();
    Plans.forEachFile(
        index,
        (file, partition) -> {
          access.addFile(table, file, isListedNow);
          files.add(
              List.of(file.getPath(), file.getLen(), file.getModificationTime(), partition)
                  .toString());
        });
    return files;
  }

  /** Call this after the last table. */
  void finish() {
    if (!hasTable) {
      throw new NotCacheable("it reads no table");
    }
    if (settings.ignoreCorruptFiles() || settings.ignoreMissingFiles()) {
      throw new NotCacheable("the session ignores corrupt or missing files");
    }
    if (hasPartitionsInCatalog && settings.optimizerMetadataOnly()) {
      throw new NotCacheable("the session has spark.sql.optimizer.metadataOnly enabled");
    }
  }

  /**
   * Returns a hash of the files in the partitions that the query reads; "" without partitions. A
   * table can have many thousand, so the optimizer must select them first.
   */
  String hashOfPartitions(Supplier<LogicalPlan> optimized) {
    if (!hasPartitionsInCatalog) {
      return "";
    }
    Set<String> all = new TreeSet<>();
    for (LogicalPlan node : Plans.allNodes(optimized.get())) {
      if (node instanceof LogicalRelation table
          && table.catalogTable().isDefined()
          && table.relation() instanceof HadoopFsRelation relation
          && relation.partitionSchema().nonEmpty()
          && !TableFormats.isDeltaObject(relation.location())) {
        FileIndex index =
            relation.location() instanceof CatalogFileIndex whole
                ? whole.filterPartitions(Plans.seq(List.of()))
                : relation.location();
        CollectionConverters.asJava(index.rootPaths()).forEach(entryCheck::addPartition);
        filesOf(index, isListedNow(table))
            .forEach(file -> all.add(table.catalogTable().get().identifier() + file));
      }
    }
    Digest partitions = new Digest();
    all.forEach(partitions::add);
    return partitions.finish();
  }
}
