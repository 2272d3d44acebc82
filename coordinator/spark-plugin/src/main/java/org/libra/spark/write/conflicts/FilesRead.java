package org.libra.spark.write.conflicts;

import java.util.ArrayList;
import java.util.Collection;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.SubqueryExpression;
import org.apache.spark.sql.catalyst.plans.logical.Filter;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.CachedData;
import org.apache.spark.sql.execution.command.DDLUtils;
import org.apache.spark.sql.execution.datasources.CatalogFileIndex;
import org.apache.spark.sql.execution.datasources.DataSourceStrategy$;
import org.apache.spark.sql.execution.datasources.DataSourceUtils;
import org.apache.spark.sql.execution.datasources.FileIndex;
import org.apache.spark.sql.execution.datasources.InMemoryFileIndex;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.NoopCache$;
import org.apache.spark.sql.execution.datasources.PartitionDirectory;
import org.apache.spark.sql.execution.streaming.runtime.MetadataLogFileIndex;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.cache.listings.DirectoryLister;
import org.libra.spark.cache.listings.ListingHook;
import org.libra.spark.cache.listings.Validity;
import org.libra.spark.cache.tables.RefreshFileLists;
import org.libra.spark.cache.tables.StatementFileIndex;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.PrivateMembers;
import org.libra.spark.storage.Directories;
import scala.Option;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;

/**
 * The files of its own target that a write of plain files reads. The commit lists them again under
 * its lock, and fails if they differ.
 *
 * <p>Only the partitions that the query's filters select count, so writes to different partitions
 * do not conflict.
 *
 * <p><b>Invariant:</b> no recorded listing is newer than the one that the query's scan uses. So a
 * commit that the scan has missed always shows as a difference.
 */
public final class FilesRead {
  private static final Seq<Expression> NO_FILTERS = Plans.seq(List.of());

  private record DataFile(Path path, long length, long modificationTime) {
    static DataFile of(FileStatus file) {
      return new DataFile(file.getPath(), file.getLen(), file.getModificationTime());
    }
  }

  /** The files that one scan reads, and the way to list them again. */
  private record Scan(Seq<Expression> filters, Set<DataFile> files, Supplier<FileIndex> newIndex) {}

  private final SparkSession session;
  private final FileWrite write;

  /** The relations that read the target, until their scans are recorded. */
  private final List<LogicalPlan> pending;

  private final List<Scan> scans = new ArrayList<>();

  /** All files of the target, if the query names only some of them; otherwise null. */
  private final Set<DataFile> allFiles;

  /** The directories that earlier commits of the same statement have changed. */
  private final Set<Path> ownChanges = new HashSet<>();

  private FilesRead(SparkSession session, FileWrite write, LogicalPlan plan) {
    this.session = session;
    this.write = write;
    pending = new ArrayList<>(write.readsIn(plan));
    allFiles =
        pending.stream().anyMatch(write::isReadInPartsBy)
            ? filesBelow(List.of(write.directory()))
            : null;
    // Cached rows hide their scan from the optimizer. List their files now, because the next rule
    // compares the cache with the files, and the listing must not be newer than that comparison.
    if (readsTargetFromCache(plan)) {
      pending.forEach(relation -> addScan(relation, NO_FILTERS));
      pending.clear();
    }
  }

  private boolean readsTargetFromCache(LogicalPlan plan) {
    for (CachedData cached : PrivateMembers.cachedData(session.sharedState().cacheManager())) {
      if (Plans.allNodes(plan).stream().anyMatch(node -> node.sameResult(cached.plan()))
          && !write.readsIn(cached.plan()).isEmpty()) {
        return true;
      }
    }
    return false;
  }

  /**
   * Returns one object for each target that the plan both reads and writes.
   *
   * @param plan has the file lists with which it will run, and is not optimized yet
   */
  public static List<FilesRead> of(LogicalPlan plan, SparkSession session) {
    List<LogicalPlan> commands = Plans.commands(plan);
    return commands.stream()
        .map(FileWrite::of)
        .filter(it -> it != null && !it.readsIn(plan).isEmpty())
        // Skip Hive's writer in a multi-table INSERT, where its jobs cannot be told apart. Its
        // locks exclude other writers anyway.
        .filter(it -> !it.usesHiveWriter() || commands.size() == 1)
        .distinct()
        .map(it -> new FilesRead(session, it, plan))
        .toList();
  }

  /** Records the files of each scan, once the optimizer has moved the filters to the scans. */
  public synchronized void recordScans(LogicalPlan optimized) {
    if (pending.isEmpty()) {
      return;
    }
    List<LogicalPlan> nodes = Plans.allNodes(optimized);
    for (LogicalPlan relation : pending) {
      List<Seq<Expression>> filters = new ArrayList<>();
      int unfiltered = 0;
      for (LogicalPlan node : nodes) {
        if (node instanceof Filter filter && hasSameSource(filter.child(), relation)) {
          filters.add(partitionFilters(filter, relation));
          unfiltered--;
        } else if (hasSameSource(node, relation)) {
          unfiltered++;
        }
      }
      // A relation that the optimizer has replaced by something unknown counts as read completely.
      if (unfiltered > 0 || filters.isEmpty() || filters.contains(NO_FILTERS)) {
        addScan(relation, NO_FILTERS);
      } else {
        filters.forEach(it -> addScan(relation, it));
      }
    }
    pending.clear();
  }

  private static boolean hasSameSource(LogicalPlan node, LogicalPlan relation) {
    CatalogTable table = RefreshFileLists.tableOf(relation);
    CatalogTable other = RefreshFileLists.tableOf(node);
    // The optimizer gives a table a new index with only the selected partitions.
    return table == null
        ? RefreshFileLists.listOf(relation).equals(RefreshFileLists.listOf(node))
        : other != null && table.identifier().equals(other.identifier());
  }

  /** Returns the conditions by which Spark skips partitions before the query runs. */
  private static Seq<Expression> partitionFilters(Filter filter, LogicalPlan relation) {
    List<Expression> constant =
        Plans.conjuncts(filter.condition())
            .filter(it -> it.deterministic() && !SubqueryExpression.hasSubquery(it))
            .toList();
    FileIndex index = RefreshFileLists.listOf(relation);
    return DataSourceUtils.getPartitionFiltersAndDataFilters(
            index == null
                ? RefreshFileLists.tableOf(relation).partitionSchema()
                : index.partitionSchema(),
            DataSourceStrategy$.MODULE$.normalizeExprs(
                Plans.seq(constant), filter.child().output()))
        ._1();
  }

  private void addScan(LogicalPlan relation, Seq<Expression> filters) {
    FileIndex index = RefreshFileLists.listOf(relation);
    Supplier<FileIndex> newIndex = () -> newIndex(relation, filters);
    // Hive's reader has no index, and lists its files only when the job begins. The index of a
    // stream's output follows the stream's log, so it cannot be compared with the directory.
    boolean isComparable = index instanceof InMemoryFileIndex || index instanceof CatalogFileIndex;
    scans.add(new Scan(filters, filesOf(isComparable ? index : newIndex.get(), filters), newIndex));
    // The directory can already have the files of a micro-batch that the log lists only later.
    if (index instanceof MetadataLogFileIndex && relation instanceof LogicalRelation table) {
      Supplier<FileIndex> newLog = () -> RefreshFileLists.newList(table, session);
      scans.add(new Scan(filters, filesOf(index, filters), newLog));
    }
  }

  /** Returns an index of the relation's present files, which uses no cache. */
  private FileIndex newIndex(LogicalPlan relation, Seq<Expression> filters) {
    FileIndex index = RefreshFileLists.listOf(relation);
    CatalogTable table = RefreshFileLists.tableOf(relation);
    if (table != null
        && table.partitionColumnNames().nonEmpty()
        && (index instanceof CatalogFileIndex || DDLUtils.isHiveTable(table))) {
      return StatementFileIndex.withoutSharedListings(session, table);
    }
    List<Path> roots =
        index == null
            ? FileWrite.rootsOf(relation)
            : CollectionConverters.asJava(index.rootPaths());
    Map<String, String> options =
        index instanceof InMemoryFileIndex files
            ? CollectionConverters.asJava(PrivateMembers.optionsOf(files))
            : Map.of();
    // The filters need the partition columns to have the same types as before.
    Option<StructType> columns =
        Option.apply(index == null || filters.isEmpty() ? null : index.partitionSchema());
    ListingHook.Source source =
        root -> new ListingHook.Answer(lister(options).list(roots), Validity.unique());
    return new InMemoryFileIndex(
        session,
        Plans.seq(roots),
        Plans.map(options),
        columns,
        new ListingHook(NoopCache$.MODULE$, source),
        Option.empty(),
        Option.empty());
  }

  private DirectoryLister lister(Map<String, String> options) {
    return new DirectoryLister(
        session, session.sessionState().newHadoopConfWithOptions(Plans.map(options)), options);
  }

  private static Set<DataFile> filesOf(FileIndex index, Seq<Expression> filters) {
    Set<DataFile> files = new HashSet<>();
    for (PartitionDirectory partition :
        CollectionConverters.asJava(index.listFiles(filters, NO_FILTERS))) {
      partition.files().foreach(file -> files.add(DataFile.of(file.fileStatus())));
    }
    return files;
  }

  private Set<DataFile> filesBelow(Collection<Path> directories) {
    return lister(write.options()).list(List.copyOf(directories)).values().stream()
        .flatMap(list -> Stream.of(list.files()))
        .filter(file -> !Directories.isHidden(file.getPath().getName()))
        .map(DataFile::of)
        .collect(Collectors.toSet());
  }

  public FileWrite write() {
    return write;
  }

  /** Returns whether the job that commits to this directory must make the check. */
  public boolean isCheckedBy(Path jobDirectory) {
    return write.usesHiveWriter() || write.hasDirectory(jobDirectory);
  }

  /**
   * Returns the directories that the commit must lock besides those that it changes. Two writes
   * that read each other's partitions could otherwise both pass their checks.
   */
  public synchronized Set<Path> directoriesToLock() {
    boolean readsKnownPartitions =
        scans.stream().allMatch(scan -> scan.filters().nonEmpty() && !scan.files().isEmpty());
    return readsKnownPartitions && !write.usesHiveWriter()
        ? scans.stream()
            .flatMap(scan -> scan.files().stream())
            .map(file -> file.path().getParent())
            .collect(Collectors.toSet())
        : Set.of(write.directory());
  }

  /**
   * Throws a {@link WriteConflict} if another statement has changed what the query has read. Call
   * this under the commit's lock, before the first change.
   *
   * @param changed the directories in which the commit will add or delete files
   */
  public synchronized void checkUnchanged(Set<Path> changed) {
    if (!pending.isEmpty()) {
      throw new IllegalStateException(
          "nothing was written: the plug-in has not seen the scans of " + write.name());
    }
    for (Scan scan : scans) {
      Set<DataFile> present = filesOf(scan.newIndex().get(), scan.filters());
      if (!withoutOwnChanges(present).equals(withoutOwnChanges(scan.files()))) {
        throw WriteConflict.of(write.name(), null);
      }
    }
    if (allFiles != null) {
      Collection<Path> inTarget =
          write.usesHiveWriter()
              ? List.of(write.directory())
              : changed.stream()
                  .filter(it -> Directories.isSameOrAncestor(write.directory(), it))
                  .toList();
      if (!allFiles.containsAll(withoutOwnChanges(filesBelow(inTarget)))) {
        throw WriteConflict.of(write.name(), null);
      }
    }
  }

  /** Records a commit of this statement. An INSERT with several targets has one for each. */
  public synchronized void recordOwnCommit(Set<Path> changed) {
    ownChanges.addAll(changed);
  }

  private Set<DataFile> withoutOwnChanges(Set<DataFile> files) {
    return files.stream()
        .filter(file -> !Directories.isInAny(ownChanges, file.path()))
        .collect(Collectors.toSet());
  }
}
