package org.libra.spark.write.files;

import java.io.IOException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.CatalogTablePartition;
import org.apache.spark.sql.catalyst.catalog.CatalogTableType;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalog;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalogUtils;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.internal.SQLConf;
import org.libra.spark.cache.StatementLookups;
import org.libra.spark.catalog.TableEntries;
import org.libra.spark.common.Errors;
import org.libra.spark.common.ParallelCalls;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.HiveClients;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.storage.Directories;
import org.libra.spark.write.WriteAttempts;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Replaces a table's entry in Spark's catalog as a part of the commit that replaces its files.
 *
 * <p>An entry whose definition stays the same is kept. Any other is dropped and created, because a
 * Hive metastore cannot alter the partition columns. That precedes the move of the files, which an
 * object store could not undo if the catalog refused the new entry.
 */
public final class ReplacedEntry {
  private static final Logger LOG = LoggerFactory.getLogger(ReplacedEntry.class);

  private final SparkSession session;
  private final CatalogTable old;
  private final CatalogTable next;
  private final Configuration conf;
  private final List<CatalogTablePartition> oldPartitions;

  private volatile boolean hasBegun;

  /**
   * The statement must hold the table's lock.
   *
   * @param next the new entry, with its schema and its qualified location
   * @param conf the settings of the write, which can have credentials for the directory
   */
  public ReplacedEntry(
      SparkSession session, CatalogTable old, CatalogTable next, Configuration conf) {
    this.session = session;
    this.old = old;
    this.next = next;
    this.conf = conf;
    oldPartitions = partitionsOf(old);
  }

  /** Returns whether a job with this output directory is the one that replaces the table. */
  public boolean isWrittenTo(Path directory) {
    return new Path(next.location()).equals(directory);
  }

  /** Returns whether a commit has called {@link #storeDefinition}. */
  public boolean hasBegun() {
    return hasBegun;
  }

  /** Call this before the files move. */
  public void storeDefinition() {
    hasBegun = true;
    if (!definitionOf(old).equals(definitionOf(next))) {
      dropKeepingFiles(old);
      catalog().createTable(next, false, false);
    }
  }

  /** Call this after the files have moved. The metastore creates the directory of a partition. */
  public void storePartitions() throws IOException {
    if (hasPartitionsInCatalog(next)) {
      setPartitions(next, partitionsInDirectory());
    }
  }

  /** Restores the old entry, once the old files are back. Returns whether that has succeeded. */
  public boolean undo() {
    if (!hasBegun) {
      return true;
    }
    boolean wasInterrupted = Thread.interrupted();
    try {
      CatalogTable present = load();
      if (present == null || !definitionOf(present).equals(definitionOf(old))) {
        if (present != null) {
          dropKeepingFiles(present);
        }
        catalog().createTable(old, false, false);
      }
      setPartitions(old, oldPartitions);
      return true;
    } catch (Exception error) {
      LOG.warn("cannot restore the catalog's entry of {}", old.qualifiedName(), error);
      return false;
    } finally {
      if (wasInterrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  /**
   * Deletes what a DROP of the old table would have deleted outside of the new directory. An error
   * is only logged, because the table is complete.
   */
  public void deleteOldDirectories() {
    if (!TableEntries.ownsFiles(old)) {
      return;
    }
    Path root = new Path(old.location());
    List<Path> directories = new ArrayList<>(List.of(root));
    oldPartitions.stream()
        .map(it -> new Path(it.location()))
        .filter(it -> !Directories.isSameOrAncestor(root, it))
        .forEach(directories::add);
    for (Path directory : directories) {
      try {
        if (!mayOverlap(directory, new Path(next.location()))) {
          directory.getFileSystem(conf).delete(directory, true);
        }
      } catch (IOException error) {
        LOG.warn("cannot remove the replaced files in {}", directory, error);
      }
    }
  }

  /**
   * Returns whether one directory may contain the other. Only the paths count, because a store can
   * have several schemes and names.
   */
  public static boolean mayOverlap(Path one, Path other) throws IOException {
    String first = Directories.nameInRegistry(one).replaceFirst("^[^/]*//[^/]*", "");
    String second = Directories.nameInRegistry(other).replaceFirst("^[^/]*//[^/]*", "");
    return first.startsWith(second) || second.startsWith(first);
  }

  private static List<Object> definitionOf(CatalogTable table) {
    return List.of(
        table.tableType(),
        table.storage().locationUri().map(Path::new),
        table.provider().map(it -> it.toLowerCase(Locale.ROOT)),
        new HashMap<>(CollectionConverters.asJava(table.storage().properties())),
        table.schema(),
        table.partitionColumnNames(),
        hasPartitionsInCatalog(table),
        table.bucketSpec(),
        table.properties(),
        table.comment(),
        table.collation());
  }

  private CatalogTable load() throws Exception {
    return catalog().tableExists(old.identifier())
        ? TableEntries.loadRaw(old.identifier(), catalog())
        : null;
  }

  private void dropKeepingFiles(CatalogTable table) {
    WriteAttempts.beginChange();
    ExternalCatalog store = session.sharedState().externalCatalog().unwrapped();
    if (store.getClass().getName().equals(SparkClasses.HIVE_CATALOG)) {
      try {
        Errors.orThrow(() -> new HiveClients(store)).dropKeepingFiles(table);
      } finally {
        StatementLookups.forgetAll();
      }
    } else {
      store.alterTable(CaseClass.copy(table, "tableType", CatalogTableType.EXTERNAL()));
      store.dropTable(table.database(), table.identifier().table(), false, false);
    }
  }

  private static boolean hasPartitionsInCatalog(CatalogTable table) {
    return table.tracksPartitionsInCatalog() && table.partitionColumnNames().nonEmpty();
  }

  private List<CatalogTablePartition> partitionsOf(CatalogTable table) {
    return hasPartitionsInCatalog(table)
        ? CollectionConverters.asJava(catalog().listPartitions(table.identifier(), Option.empty()))
        : List.of();
  }

  /** Adds and drops partitions until the table has the wanted ones. No file is deleted. */
  private void setPartitions(CatalogTable table, List<CatalogTablePartition> wanted) {
    List<CatalogTablePartition> present = partitionsOf(table);
    var surplus = without(present, wanted).stream().map(CatalogTablePartition::spec).toList();
    if (!surplus.isEmpty()) {
      catalog().dropPartitions(table.identifier(), Plans.seq(surplus), true, false, true);
    }
    List<CatalogTablePartition> missing = without(wanted, present);
    int batch = (Integer) session.sessionState().conf().getConf(SQLConf.ADD_PARTITION_BATCH_SIZE());
    for (int i = 0; i < missing.size(); i += batch) {
      var part = missing.subList(i, Math.min(i + batch, missing.size()));
      catalog().createPartitions(table.identifier(), Plans.seq(part), true);
    }
  }

  private static List<CatalogTablePartition> without(
      List<CatalogTablePartition> all, List<CatalogTablePartition> others) {
    Set<Object> keys = others.stream().map(ReplacedEntry::keyOf).collect(Collectors.toSet());
    return all.stream().filter(it -> !keys.contains(keyOf(it))).toList();
  }

  private static Object keyOf(CatalogTablePartition partition) {
    return List.of(partition.spec(), new Path(partition.location()));
  }

  /** Lists the directory, because the tasks of a cloud committer report no partitions. */
  private List<CatalogTablePartition> partitionsInDirectory() throws IOException {
    Path root = new Path(next.location());
    FileSystem fs = root.getFileSystem(conf);
    List<String> columns = CollectionConverters.asJava(next.partitionColumnNames());
    List<Path> level = List.of(root);
    for (String column : columns) {
      String prefix = ExternalCatalogUtils.escapePathName(column) + "=";
      level =
          ParallelCalls.map(level, parent -> childrenOf(fs, parent, prefix)).stream()
              .flatMap(List::stream)
              .toList();
    }
    return level.stream().map(it -> partitionAt(it, columns)).toList();
  }

  private static List<Path> childrenOf(FileSystem fs, Path parent, String prefix)
      throws IOException {
    return Arrays.stream(Directories.list(fs, parent))
        .filter(it -> it.isDirectory() && it.getPath().getName().startsWith(prefix))
        .map(it -> Directories.child(parent, it.getPath().getName()))
        .toList();
  }

  private CatalogTablePartition partitionAt(Path directory, List<String> columns) {
    Map<String, String> spec = new HashMap<>();
    Path level = directory;
    for (int i = columns.size() - 1; i >= 0; i--, level = level.getParent()) {
      spec.put(
          columns.get(i), ExternalCatalogUtils.unescapePathName(level.getName().split("=", 2)[1]));
    }
    var storage = CaseClass.copy(next.storage(), "locationUri", Option.apply(directory.toUri()));
    return CaseClass.create(
        CatalogTablePartition.class, Map.of("spec", Plans.map(spec), "storage", storage));
  }

  private SessionCatalog catalog() {
    return session.sessionState().catalog();
  }
}
