package org.libra.spark.cache.tables;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.CatalogTablePartition;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalogUtils;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.catalyst.expressions.And;
import org.apache.spark.sql.catalyst.expressions.AttributeReference;
import org.apache.spark.sql.catalyst.expressions.BoundReference;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.InterpretedPredicate;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.datasources.CatalogFileIndex;
import org.apache.spark.sql.execution.datasources.InMemoryFileIndex;
import org.apache.spark.sql.execution.datasources.NoopCache$;
import org.apache.spark.sql.execution.datasources.PartitionPath;
import org.apache.spark.sql.execution.datasources.PartitionSpec;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.cache.listings.DirectoryLister;
import org.libra.spark.cache.listings.FileList;
import org.libra.spark.cache.listings.ListingHook;
import org.libra.spark.cache.listings.ReadScope;
import org.libra.spark.cache.listings.SharedListings;
import org.libra.spark.cache.listings.Validity;
import org.libra.spark.cache.listings.WholeCommits;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;
import org.libra.spark.storage.Directories;
import scala.Option;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;

/**
 * The state of a partitioned table, as all scans of one statement and its result key see it.
 *
 * <p>Spark's index asks the catalog again for each use. This one asks once for each filter, and not
 * at all when it has all partitions. It lists each directory once.
 *
 * <p>Statements share listings, but no lists of partitions. The partitions and their files are
 * those of {@link WholeCommits}.
 */
public final class StatementFileIndex extends CatalogFileIndex {
  private static final Expression ALL = Literal.TrueLiteral();

  private final SparkSession session;
  private final Validity request;
  private final Validity validity;

  /** False under the lock of a commit, which must not wait for others. */
  private final boolean waitsForCommits;

  /** A refresh replaces this object, so that it never waits for a listing. */
  private volatile Selections selections = new Selections();

  StatementFileIndex(
      SparkSession session,
      CatalogTable table,
      long sizeInBytes,
      Validity request,
      Validity validity,
      boolean waitsForCommits) {
    super(session, table, sizeInBytes);
    this.session = session;
    this.request = request;
    this.validity = validity;
    this.waitsForCommits = waitsForCommits;
  }

  /** Returns an index that asks the catalog and the file system anew, for a commit's own check. */
  public static StatementFileIndex withoutSharedListings(SparkSession session, CatalogTable table) {
    return new StatementFileIndex(session, table, 0, Validity.unique(), Validity.unique(), false);
  }

  boolean isFor(Validity otherRequest, Validity otherValidity) {
    return request.equals(otherRequest) && validity.equals(otherValidity);
  }

  boolean hasListed() {
    return selections.listedAt != null;
  }

  @Override
  public void refresh() {
    selections = new Selections();
  }

  @Override
  public InMemoryFileIndex filterPartitions(Seq<Expression> filters) {
    return selections.indexFor(filters);
  }

  /**
   * The partitions for one condition.
   *
   * @param newFiles the files of those that no earlier condition has selected
   * @param agrees false if a commit has changed what the earlier conditions have selected
   */
  private record Selection(
      List<PartitionPath> partitions, Map<Path, FileList> newFiles, boolean agrees, long began) {}

  /** What the statement has seen of the table so far. */
  private final class Selections {
    /** The partitions and files for each condition that was asked for. */
    private final Map<Expression, InMemoryFileIndex> indexes = new HashMap<>();

    private final Map<Expression, Seq<Expression>> filtersOf = new HashMap<>();
    private final Map<Path, FileList> files = new HashMap<>();

    /** The {@link System#nanoTime} at which the first listing began, or null. */
    private volatile Long listedAt;

    synchronized InMemoryFileIndex indexFor(Seq<Expression> filters) {
      Expression condition = bind(filters);
      if (!indexes.containsKey(condition)) {
        long began = System.nanoTime();
        List<PartitionPath> selected = select(filters, condition);
        filtersOf.put(condition, filters);
        indexes.put(
            condition,
            new InMemoryFileIndex(
                session,
                Plans.seq(selected.stream().map(PartitionPath::path).toList()),
                Plans.map(Map.of()),
                Option.apply(partitionSchema()),
                new ListingHook(NoopCache$.MODULE$, root -> new ListingHook.Answer(files, request)),
                Option.apply(new PartitionSpec(partitionSchema(), Plans.seq(selected))),
                Option.apply(System.nanoTime() - began)));
      }
      return indexes.get(condition);
    }

    private List<PartitionPath> select(Seq<Expression> filters, Expression condition) {
      if (indexes.containsKey(ALL)) {
        try {
          return matching(partitionsOf(ALL), condition);
        } catch (Exception error) {
          // A cast can fail for a partition that the catalog would not have returned.
        }
      }
      List<Path> directory = CollectionConverters.asJava(rootPaths());
      ReadScope scope = new ReadScope(directory);
      WholeCommits commits = new WholeCommits(scope);
      Supplier<Selection> listing =
          () -> {
            long began = System.nanoTime();
            List<PartitionPath> selected = download(filters);
            for (Expression earlier : indexes.keySet()) {
              selected = agreeWith(earlier, selected, condition);
            }
            List<Path> roots = selected.stream().map(PartitionPath::path).distinct().toList();
            Stream.concat(roots.stream(), files.keySet().stream())
                .filter(it -> !Directories.isInAny(Set.copyOf(directory), it))
                .forEach(scope::add);
            List<Path> newRoots = roots.stream().filter(it -> !files.containsKey(it)).toList();
            boolean agrees =
                listedAt == null
                    || newRoots.isEmpty()
                    || !commits.mayHaveChangedSince(listedAt)
                    || isUnchanged();
            return new Selection(selected, list(newRoots), agrees, began);
          };
      long plannedAt = DriverContext.operationStartNanos();
      Selection selection = null;
      if (waitsForCommits) {
        selection = commits.list(listing);
        commits.requireSameLayout(table(), plannedAt, session);
      }
      selection = selection == null ? listing.get() : selection;
      if (!selection.agrees()) {
        // The earlier selections are in the plan already, and the older files are unknown.
        commits.refuseChangedFiles();
      }
      files.putAll(selection.newFiles());
      listedAt = listedAt == null ? selection.began() : listedAt;
      return selection.partitions();
    }

    private boolean isUnchanged() {
      Map<Path, FileList> present = list(List.copyOf(files.keySet()));
      return indexes.keySet().stream()
              .allMatch(
                  it ->
                      Set.copyOf(download(filtersOf.get(it))).equals(Set.copyOf(partitionsOf(it))))
          && files.keySet().stream()
              .allMatch(it -> describe(files.get(it)).equals(describe(present.get(it))));
    }

    /**
     * Makes a new list of partitions consistent with an earlier one, in case the catalog has
     * changed. Where their conditions overlap, the earlier list wins.
     */
    private List<PartitionPath> agreeWith(
        Expression earlier, List<PartitionPath> selected, Expression condition) {
      List<PartitionPath> before;
      Set<PartitionPath> now;
      try {
        before = matching(partitionsOf(earlier), condition);
        now = new HashSet<>(matching(selected, earlier));
      } catch (Exception error) {
        // Ignore the error: plain Spark would not have evaluated these conditions on these
        // partitions.
        return selected;
      }
      // A metastore may compare values differently from Spark. So on a difference, repeat the
      // earlier
      // request to see whether the catalog has really changed.
      return now.equals(new HashSet<>(before))
              || download(filtersOf.get(earlier)).equals(partitionsOf(earlier))
          ? selected
          : Stream.concat(before.stream(), selected.stream().filter(it -> !now.contains(it)))
              .toList();
    }

    private List<PartitionPath> partitionsOf(Expression condition) {
      return CollectionConverters.asJava(indexes.get(condition).partitionSpec().partitions());
    }
  }

  private static Set<List<Object>> describe(FileList list) {
    return Stream.of(list.files())
        .map(it -> List.<Object>of(it.getPath(), it.getLen(), it.getModificationTime()))
        .collect(Collectors.toSet());
  }

  /** Returns a condition on a partition's values. It is equal for all references to the table. */
  private Expression bind(Seq<Expression> filters) {
    StructType columns = partitionSchema();
    return Plans.rewriteParts(
        CollectionConverters.asJava(filters).stream().reduce(And::new).orElse(ALL),
        part ->
            part instanceof AttributeReference it
                ? new BoundReference(columns.fieldIndex(it.name()), it.dataType(), true)
                : part);
  }

  private static List<PartitionPath> matching(
      List<PartitionPath> partitions, Expression condition) {
    InterpretedPredicate predicate = new InterpretedPredicate(condition);
    return partitions.stream().filter(it -> predicate.eval(it.values())).toList();
  }

  private List<PartitionPath> download(Seq<Expression> filters) {
    SQLConf settings = session.sessionState().conf();
    StructType columns = partitionSchema();
    List<PartitionPath> partitions = new ArrayList<>();
    for (CatalogTablePartition partition :
        CollectionConverters.asJava(askCatalog(filters, settings))) {
      Path path = new Path(partition.location());
      FileSystem fs = Errors.orThrow(() -> path.getFileSystem(hadoopConf()));
      partitions.add(
          new PartitionPath(
              partition.toRow(columns, settings.sessionLocalTimeZone()),
              path.makeQualified(fs.getUri(), fs.getWorkingDirectory())));
    }
    return partitions;
  }

  /** The session's catalog would first ask whether the schema and the table exist. */
  private Seq<CatalogTablePartition> askCatalog(Seq<Expression> filters, SQLConf settings) {
    SessionCatalog catalog = session.sessionState().catalog();
    if (!settings.metastorePartitionPruning()) {
      return ExternalCatalogUtils.listPartitionsByFilter(settings, catalog, table(), filters);
    }
    TableIdentifier name = catalog.qualifyIdentifier(table().identifier());
    return catalog
        .externalCatalog()
        .listPartitionsByFilter(
            name.database().get(), name.table(), filters, settings.sessionLocalTimeZone());
  }

  private Map<Path, FileList> list(List<Path> roots) {
    // Get the version only now, because a program can write between planning and running a query.
    Path directory = validity.isVersion() ? rootPaths().head() : null;
    TableVersions.Version version = directory == null ? null : TableVersions.ofDirectory(directory);
    Map<Boolean, List<Path>> byHasVersion =
        roots.stream()
            .collect(
                Collectors.partitioningBy(
                    it -> version != null && Directories.isSameOrAncestor(directory, it)));
    DirectoryLister lister = new DirectoryLister(session, hadoopConf(), Map.of());
    Map<Path, FileList> files = new HashMap<>(lister.list(byHasVersion.get(false)));
    if (version != null) {
      files.putAll(SharedListings.list(lister, byHasVersion.get(true), version.name()));
    }
    return files;
  }
}
