package org.libra.spark.cache.tables;

import com.google.common.collect.MapMaker;
import java.io.IOException;
import java.lang.ref.WeakReference;
import java.util.Arrays;
import java.util.HashSet;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.HiveTableRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.DDLUtils;
import org.apache.spark.sql.execution.datasources.CatalogFileIndex;
import org.apache.spark.sql.execution.datasources.FileIndex;
import org.apache.spark.sql.execution.datasources.FileStatusCache;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.InMemoryFileIndex;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.execution.datasources.v2.FileTable;
import org.apache.spark.sql.execution.streaming.runtime.MetadataLogFileIndex;
import org.apache.spark.sql.execution.streaming.sinks.FileStreamSink;
import org.apache.spark.sql.types.NullType;
import org.apache.spark.sql.types.StructField;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.cache.listings.ListingHook;
import org.libra.spark.cache.listings.StatementListings;
import org.libra.spark.cache.listings.Validity;
import org.libra.spark.cache.listings.WholeCommits;
import org.libra.spark.cache.tables.TableVersions.Version;
import org.libra.spark.catalog.TableEntries;
import org.libra.spark.catalog.commands.FileInsert;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.storage.Directories;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Refreshes stale file lists, so that each statement sees the files that exist when it begins.
 *
 * <p>Spark lists a table's files once, and keeps that FileIndex in the plan. Sessions and temporary
 * views would therefore miss the writes of others. After analysis, this rule records how long each
 * list is valid. It refreshes stale ones before execution.
 *
 * <p>A list is valid while the table's {@linkplain TableVersions version} is unchanged. If there is
 * no version, as for files read by path, the list is valid only for the request that made it.
 *
 * <p>A list is also refreshed if a commit may have overlapped it; see {@link WholeCommits}.
 *
 * <p>All references to a table get the same files. For partitions in the catalog, they get one
 * {@link StatementFileIndex}.
 */
public final class RefreshFileLists implements PlanRule {
  /** The keys are weak, and are compared by identity. */
  private static final Map<FileIndex, ListState> STATES = new MapMaker().weakKeys().makeMap();

  /** What this rule knows about one file list. */
  private static final class ListState {
    /** The table version or request id for which the list is valid; null for a new list. */
    final AtomicReference<Validity> listedFor = new AtomicReference<>();

    /**
     * The version that the table had when the list was created, or null. If the table still has
     * that version, a plan that uses the list has the table's current columns.
     */
    volatile String firstVersion;

    /** Two values of {@link System#nanoTime}, before and after the first listing. */
    volatile long notBefore;

    volatile long notAfter;

    /** Whether the list is known to show only whole commits. */
    volatile boolean isWhole;

    /** Whether the list has been refreshed since its plan was made. */
    volatile boolean isRefreshed;

    /**
     * The index that has last replaced this one of Spark's, or null. With the result cache, Spark
     * prepares one analyzed plan twice: for the key, and for the execution.
     */
    volatile WeakReference<StatementFileIndex> replacedBy;
  }

  private final SparkSession session;
  private final boolean afterAnalysis;

  private RefreshFileLists(SparkSession session, boolean afterAnalysis) {
    this.session = session;
    this.afterAnalysis = afterAnalysis;
  }

  /**
   * Returns the rule to run after analysis. For each new FileIndex, the rule records how long it is
   * valid: until the table's version changes, or only for the current request.
   */
  public static RefreshFileLists afterAnalysis(SparkSession session) {
    return new RefreshFileLists(session, true);
  }

  /** Returns the rule to run before execution. It refreshes stale file lists. */
  public static RefreshFileLists beforeExecution(SparkSession session) {
    return new RefreshFileLists(session, false);
  }

  private static ListState stateOf(FileIndex list) {
    return STATES.computeIfAbsent(list, key -> new ListState());
  }

  /** Returns the FileIndex that a plan node reads; null if the node lists no files. */
  public static FileIndex listOf(LogicalPlan node) {
    if (node instanceof LogicalRelation table
        && table.relation() instanceof HadoopFsRelation files) {
      // A Delta table needs no refresh, because each statement gets the files from Delta's log.
      return TableFormats.isDeltaObject(files.location()) ? null : files.location();
    }
    // A file source appears as a DataSourceV2Relation if its format is not listed in
    // spark.sql.sources.useV1SourceList.
    return node instanceof DataSourceV2Relation table && table.table() instanceof FileTable files
        ? files.fileIndex()
        : null;
  }

  /**
   * Returns whether the table is known to be unchanged since Spark resolved this relation. If so,
   * the relation has the table's current columns.
   */
  static boolean isCurrent(LogicalRelation table, SparkSession session) {
    Version version = TableVersions.of(table, session);
    FileIndex list = listOf(table);
    return version != null && list != null && version.name().equals(stateOf(list).firstVersion);
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    if (afterAnalysis) {
      ReadsInAnalysis.requireWholeListings(plan);
      Plans.allNodes(plan).forEach(this::trackIfNew);
      return plan;
    }
    try {
      List<LogicalPlan> nodes = Plans.allNodes(plan);
      nodes.forEach(this::bumpVersionOnRefreshTable);
      // A micro-batch of a stream reads exactly the files that its source has chosen.
      List<LogicalPlan> reads =
          nodes.stream().filter(it -> listOf(it) != null && !it.isStreaming()).toList();
      return withoutListingAfterInsert(Plans.replaceLeaves(plan, refreshAll(reads)));
    } finally {
      StatementListings.clear();
    }
  }

  private void trackIfNew(LogicalPlan node) {
    FileIndex list = listOf(node);
    if (list == null) {
      return;
    }
    ListState state = stateOf(list);
    state.replacedBy = null;
    if (state.listedFor.get() != null) {
      return;
    }
    Version version = TableVersions.of(node, session);
    // Tie the file list to the table's version only if that version existed before the analysis
    // began. A newer version may come from a write that ended after Spark listed the files.
    boolean isOlder = version != null && InvalidateStaleTables.isOlderThanAnalysis(version);
    if (isOlder) {
      state.firstVersion = version.name();
    }
    state.notBefore = DriverContext.operationStartNanos();
    state.notAfter = System.nanoTime();
    state.isWhole = ListingHook.isWhole(list);
    Validity exact = ListingHook.validityOf(list);
    state.listedFor.compareAndSet(
        null,
        exact != null
            ? exact
            : validity(isOlder ? version : null, TableVersions.ofRequestOr(Validity.unique())));
  }

  /** Refreshes the stale lists. Returns replacements for the nodes that need a new FileIndex. */
  private Map<LogicalPlan, LogicalPlan> refreshAll(List<LogicalPlan> reads) {
    Validity request = TableVersions.ofRequestOr(Validity.unique());
    Map<LogicalPlan, LogicalPlan> replacements = new IdentityHashMap<>();
    for (List<LogicalPlan> references :
        reads.stream().collect(Collectors.groupingBy(RefreshFileLists::sourceOf)).values()) {
      Validity wanted = validity(TableVersions.of(references.get(0), session), request);
      if (hasPartitionsInCatalog(references.get(0))) {
        StatementFileIndex index = indexFor((LogicalRelation) references.get(0), request, wanted);
        references.forEach(it -> replacements.put(it, withList((LogicalRelation) it, index)));
        continue;
      }
      long began = DriverContext.operationStartNanos();
      references.forEach(it -> refreshIfOld(it, wanted, replacements));
      // The references can have different files if Spark listed some itself, and a write came in
      // between. Then list all of them again.
      if (references.stream()
          .anyMatch(it -> haveOtherFiles(listOf(it), listOf(references.get(0))))) {
        Validity now = Validity.unique();
        for (LogicalPlan reference : references) {
          refresh(reference, now, session);
          checkPartitionColumns(reference);
        }
      }
      refuseIfReplaced(replacements.getOrDefault(references.get(0), references.get(0)), began);
    }
    return replacements;
  }

  /** Throws if a commit since {@code began} has changed how the node's files must be read. */
  private void refuseIfReplaced(LogicalPlan node, long began) {
    FileIndex list = listOf(node);
    WholeCommits commits = WholeCommits.in(CollectionConverters.asJava(list.rootPaths()));
    if (list instanceof InMemoryFileIndex && tableOf(node) != null) {
      commits.requireSameLayout(tableOf(node), began, session);
    } else if (list instanceof MetadataLogFileIndex output
        && output.allFiles().isEmpty()
        && !commits.isWhole(began, System.nanoTime())) {
      // An overwrite can remove a stream's log after Spark has found it. A stream's own commit
      // leaves an entry.
      commits.awaitCommits();
      Path log = new Path(list.rootPaths().head(), FileStreamSink.metadataDir());
      if (Errors.orThrow(() -> Directories.list(log.getFileSystem(output.hadoopConf()), log)).length
          == 0) {
        commits.refuseChangedFiles();
      }
    }
  }

  /** Returns a value that is equal for all references to one table or path. */
  private static List<Object> sourceOf(LogicalPlan node) {
    CatalogTable table = tableOf(node);
    Object roots = listOf(node).rootPaths();
    // A global temporary view lists with the settings of the session that has made it.
    return table == null
        ? List.of(roots)
        : List.of(
            roots,
            table.identifier(),
            table.tableType(),
            table.partitionSchema(),
            hasPartitionsInCatalog(node),
            sessionOf((LogicalRelation) node));
  }

  private static SparkSession sessionOf(LogicalRelation table) {
    return (SparkSession) ((HadoopFsRelation) table.relation()).sparkSession();
  }

  private static boolean hasPartitionsInCatalog(LogicalPlan node) {
    FileIndex list = listOf(node);
    return (list.getClass() == CatalogFileIndex.class || list instanceof StatementFileIndex)
        && tableOf(node) != null
        && list.partitionSchema().nonEmpty();
  }

  private static boolean haveOtherFiles(FileIndex one, FileIndex other) {
    return one != other
        && one instanceof InMemoryFileIndex first
        && other instanceof InMemoryFileIndex second
        && !first.leafFiles().equals(second.leafFiles());
  }

  private static StatementFileIndex indexFor(
      LogicalRelation table, Validity request, Validity wanted) {
    CatalogFileIndex old = (CatalogFileIndex) listOf(table);
    WeakReference<StatementFileIndex> last = stateOf(old).replacedBy;
    StatementFileIndex index = last == null ? null : last.get();
    if (index == null || !index.isFor(request, wanted)) {
      index =
          new StatementFileIndex(
              sessionOf(table), old.table(), old.sizeInBytes(), request, wanted, true);
      stateOf(old).replacedBy = new WeakReference<>(index);
    }
    return index;
  }

  private void refreshIfOld(
      LogicalPlan node, Validity wanted, Map<LogicalPlan, LogicalPlan> replacements) {
    FileIndex list = listOf(node);
    if (!wanted.equals(stateOf(list).listedFor.get()) || !isWhole(list)) {
      FileIndex replacement =
          node instanceof LogicalRelation table ? newList(table, session) : null;
      if (replacement != null) {
        stateOf(replacement).listedFor.set(wanted);
        stateOf(replacement).isWhole = true;
        replacements.put(node, withList((LogicalRelation) node, replacement));
        if (list instanceof MetadataLogFileIndex && replacement instanceof InMemoryFileIndex) {
          // The overwrite that has removed the log may still be committing.
          refresh(replacements.get(node), wanted, session);
        }
        checkPartitionColumns(replacements.get(node));
        return;
      }
      if (refresh(node, wanted, session)) {
        stateOf(list).listedFor.set(wanted);
      }
    }
    // Lock the file list, because concurrent statements of the session may share it.
    synchronized (list) {
      if (stateOf(list).isRefreshed) {
        checkPartitionColumns(node);
      }
    }
  }

  /** One answer of the registry serves all lists of an analysis. A stream's log needs no check. */
  private static boolean isWhole(FileIndex list) {
    ListState state = stateOf(list);
    if (!state.isWhole
        && (!(list instanceof InMemoryFileIndex)
            || WholeCommits.in(CollectionConverters.asJava(list.rootPaths()))
                .isWhole(state.notBefore, state.notAfter))) {
      state.isWhole = true;
    }
    return state.isWhole;
  }

  /**
   * Skips Spark's listing of an INSERT's target after the commit, because this rule refreshes a
   * client's next read anyway. Only a batch program can have a planned DataFrame that relies on
   * that listing.
   */
  private static LogicalPlan withoutListingAfterInsert(LogicalPlan plan) {
    FileInsert insert = FileInsert.of(plan);
    return insert == null
            || DriverContext.clientOperationId().isEmpty()
            || DriverContext.isInExplain()
        ? plan
        : insert.withoutRefresh();
  }

  /**
   * Gives the table a new version on REFRESH TABLE, so that all sessions on all servers reload it.
   * Spark itself refreshes only the current session.
   */
  private void bumpVersionOnRefreshTable(LogicalPlan node) {
    CatalogTable table = tableOf(node);
    // Detect a refresh from the call stack, because catalog.refreshTable() adds no plan node.
    if (table != null && CallStack.isInRefreshTable() && TableVersions.areInUse()) {
      // Bump the version of the default location too. If the table has moved, other sessions may
      // still have it cached with that location.
      Set<Path> directories = new HashSet<>();
      directories.add(
          new Path(session.sessionState().catalog().defaultTablePath(table.identifier())));
      table.storage().locationUri().foreach(directory -> directories.add(new Path(directory)));
      TableVersions.runAndBumpVersions(
          directories, session.sessionState().newHadoopConf(), () -> {});
    }
  }

  public static CatalogTable tableOf(LogicalPlan node) {
    if (node instanceof LogicalRelation table && table.catalogTable().isDefined()) {
      return table.catalogTable().get();
    }
    return node instanceof HiveTableRelation table ? table.tableMeta() : null;
  }

  /**
   * For a read by path, throws if the directory's partition columns have changed since planning.
   * Spark would otherwise return values under the wrong name, or read them as the wrong type.
   */
  private void checkPartitionColumns(LogicalPlan node) {
    FileIndex list = listOf(node);
    if (tableOf(node) == null
        && !fits(node, list.partitionSchema())
        && list.inputFiles().length > 0) {
      throw new IllegalStateException(
          ("The partition columns of %s have changed to %s, but the DataFrame or view has the"
                  + " schema %s. Create the DataFrame or view again.")
              .formatted(
                  list.rootPaths().mkString(", "),
                  list.partitionSchema().catalogString(),
                  node.schema().catalogString()));
    }
  }

  /**
   * Returns whether a file source reads the right values from a directory with these partition
   * columns.
   */
  private boolean fits(LogicalPlan node, StructType partitions) {
    if (node instanceof LogicalRelation table) {
      // A V1 source takes partition values by position, and all other columns from the files.
      StructType planned = ((HadoopFsRelation) table.relation()).partitionSchema();
      return planned.isEmpty()
          ? Arrays.stream(partitions.fields())
              .flatMap(it -> namedLike(it, node.schema()))
              .findAny()
              .isEmpty()
          : planned.catalogString().equalsIgnoreCase(partitions.catalogString());
    }
    // A V2 source looks for each column by name, first among the partition columns.
    FileTable table = (FileTable) ((DataSourceV2Relation) node).table();
    return Arrays.stream(table.schema().fields())
        .allMatch(
            planned ->
                Stream.concat(
                        namedLike(planned, partitions), namedLike(planned, table.dataSchema()))
                    .limit(1)
                    .anyMatch(found -> found.dataType().sameType(planned.dataType())));
  }

  private Stream<StructField> namedLike(StructField column, StructType schema) {
    var resolver = session.sessionState().conf().resolver();
    return Arrays.stream(schema.fields())
        .filter(it -> (Boolean) resolver.apply(it.name(), column.name()));
  }

  static Validity validity(Version version, Validity request) {
    return version == null ? request : new Validity(version.name(), true);
  }

  /**
   * Refreshes the file list of a node, and returns true. If its directory, file or table is gone,
   * this keeps the old list and returns false. A read then fails as in plain Spark, instead of
   * returning no rows.
   */
  static boolean refresh(LogicalPlan node, Validity validity, SparkSession session) {
    FileIndex list = listOf(node);
    if (list instanceof InMemoryFileIndex
        && list.rootPaths().size() == 1
        && isGone(list.rootPaths().head(), session)
        && !isStillInCatalog(tableOf(node), session)) {
      return false;
    }
    if (!ListingHook.refresh(list, validity, session)) {
      return false;
    }
    stateOf(list).replacedBy = null;
    stateOf(list).isRefreshed = true;
    stateOf(list).isWhole = true;
    return true;
  }

  /**
   * Returns whether the catalog still has this table at the same location. If so, a missing
   * directory just means that the table is empty.
   */
  private static boolean isStillInCatalog(CatalogTable table, SparkSession session) {
    CatalogTable present = table == null ? null : TableEntries.load(table.identifier(), session);
    return present != null && present.storage().locationUri().equals(table.storage().locationUri());
  }

  private static boolean isGone(Path directory, SparkSession session) {
    try {
      return !directory.getFileSystem(session.sessionState().newHadoopConf()).exists(directory);
    } catch (IOException error) {
      // Assume that the directory exists, because this check may lack credentials that the
      // FileIndex has. If the directory is really unreadable, the listing fails later.
      return false;
    }
  }

  /**
   * Returns a new FileIndex if {@code refresh()} cannot update the existing one; otherwise null.
   */
  public static FileIndex newList(LogicalRelation table, SparkSession session) {
    HadoopFsRelation files = (HadoopFsRelation) table.relation();
    // Spark reads the output of a streaming query with a MetadataLogFileIndex, which ignores
    // refresh().
    if (files.location() instanceof MetadataLogFileIndex old) {
      // A partition column with only NULLs has the type VOID. Spark must infer it again, because it
      // would turn each new value into NULL.
      StructField[] typed =
          Arrays.stream(files.schema().fields())
              .filter(it -> !(it.dataType() instanceof NullType))
              .toArray(StructField[]::new);
      Option<StructType> columns = Option.apply(new StructType(typed));
      Path directory = old.rootPaths().head();
      // After an overwrite, the log is gone. Its index would create an empty one, which hides the
      // new files from everybody.
      return isGone(new Path(directory, FileStreamSink.metadataDir()), session)
          ? listOfPaths(files, List.of(directory), columns)
          : new MetadataLogFileIndex(files.sparkSession(), directory, files.options(), columns);
    }
    // With manageFilesourcePartitions=false, refresh() does not find a Hive table's new partitions.
    if (files.location() instanceof InMemoryFileIndex old
        && files.partitionSchema().nonEmpty()
        && table.catalogTable().exists(DDLUtils::isHiveTable)) {
      return new StatementFileIndex(
              session,
              table.catalogTable().get(),
              old.sizeInBytes(),
              Validity.unique(),
              Validity.unique(),
              true)
          .filterPartitions(Plans.seq(List.of()));
    }
    return null;
  }

  /** Lists other paths with the options of a relation. */
  static FileIndex listOfPaths(
      HadoopFsRelation files, List<Path> paths, Option<StructType> columns) {
    return new InMemoryFileIndex(
        files.sparkSession(),
        Plans.seq(paths),
        files.options(),
        columns,
        FileStatusCache.getOrCreate(files.sparkSession()),
        Option.empty(),
        Option.empty());
  }

  static LogicalPlan withList(LogicalRelation table, FileIndex list) {
    HadoopFsRelation files = (HadoopFsRelation) table.relation();
    HadoopFsRelation relation =
        files.copy(
            list,
            files.partitionSchema(),
            files.dataSchema(),
            files.bucketSpec(),
            files.fileFormat(),
            files.options(),
            files.sparkSession());
    return table.copy(
        relation, table.output(), table.catalogTable(), table.isStreaming(), table.stream());
  }
}
