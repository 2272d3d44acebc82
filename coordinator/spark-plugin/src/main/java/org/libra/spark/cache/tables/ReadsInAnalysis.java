package org.libra.spark.cache.tables;

import com.google.common.collect.MapMaker;
import java.io.IOException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.commons.lang3.StringUtils;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.QueryPlanningTracker;
import org.apache.spark.sql.catalyst.analysis.AnalysisContext;
import org.apache.spark.sql.catalyst.analysis.UnresolvedRelation;
import org.apache.spark.sql.catalyst.catalog.UnresolvedCatalogRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.SubqueryAlias;
import org.apache.spark.sql.catalyst.plans.logical.UnresolvedDataSource;
import org.apache.spark.sql.catalyst.util.CaseInsensitiveMap$;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.datasources.CreateTempViewUsing;
import org.apache.spark.sql.execution.datasources.DataSource;
import org.apache.spark.sql.execution.datasources.InMemoryFileIndex;
import org.libra.spark.cache.listings.DirectoryLister;
import org.libra.spark.cache.listings.FileList;
import org.libra.spark.cache.listings.ListingHook;
import org.libra.spark.cache.listings.ReadScope;
import org.libra.spark.cache.listings.StatementListings;
import org.libra.spark.cache.listings.Validity;
import org.libra.spark.cache.listings.WholeCommits;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;
import org.libra.spark.common.operations.Attachment;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.compat.PrivateMembers;
import org.libra.spark.registry.LockRegistries;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Lists the directories that Spark needs while it resolves a table or a path.
 *
 * <p>The {@link ListingHook} learns only the directory. But options can have credentials, and other
 * formats select files by other rules. So this class finds the read that the directory belongs to.
 * If that is not certain, Spark lists the directory itself.
 *
 * <p>Spark expands the wildcards of a path and infers its schema only once. So such a read gets
 * {@link WholeCommits} at once. The files of a table are checked later, and only if they are read.
 */
public final class ReadsInAnalysis {
  private static final Set<String> FILE_FORMATS =
      Set.of("avro", "binaryfile", "csv", "hive", "json", "orc", "parquet", "text", "xml");

  private static final Map<QueryPlanningTracker, ReadsInAnalysis> ALL =
      new MapMaker().weakKeys().makeMap();

  /** The analysis of {@code CREATE TEMP VIEW … USING}, which lists its path only when it runs. */
  private static final Attachment<ReadsInAnalysis> OF_NEW_VIEW = Attachment.whileRunning();

  /** A read as the user has written it. The path is null unless it is the only one, of files. */
  private record Read(String path, Map<String, String> options) {}

  /** A read by path that Spark lists itself, and the time since when no commit may overlap it. */
  private record Watch(WholeCommits commits, long since) {}

  /** Provides the listings for the file indexes that this thread's analysis creates. */
  public static final ListingHook.Source SOURCE =
      new ListingHook.Source() {
        @Override
        public ListingHook.Answer apply(Path root) {
          ReadsInAnalysis analysis = current();
          return analysis == null ? null : analysis.list(root);
        }

        @Override
        public boolean checkListingOfSpark(Path root) {
          ReadsInAnalysis analysis = current();
          return analysis != null && analysis.requireWhole(root);
        }
      };

  /**
   * The watches by the directories that contain their reads. Empty if the plug-in has listed it.
   */
  private final Map<Path, List<Watch>> watches = new ConcurrentHashMap<>();

  private final Set<List<String>> watchedPaths = ConcurrentHashMap.newKeySet();

  /** Spark would hide this error behind its own, if it came while Spark resolves a path in SQL. */
  private volatile Exception failure;

  private final Set<Read> reads = ConcurrentHashMap.newKeySet();
  private final Validity withoutRequest = Validity.unique();

  private ReadsInAnalysis() {}

  /** Call this before the analysis of each plan, view and subquery. */
  public static void record(LogicalPlan plan) {
    if (QueryPlanningTracker.get().isDefined()) {
      var analysis =
          ALL.computeIfAbsent(QueryPlanningTracker.get().get(), it -> new ReadsInAnalysis());
      Plans.allNodes(plan).forEach(analysis::add);
    }
  }

  private void add(LogicalPlan node) {
    if (node instanceof CreateTempViewUsing view && isFileFormat(view.provider())) {
      Option<String> path = CaseInsensitiveMap$.MODULE$.apply(view.options()).get("path");
      watch(CollectionConverters.asJava(path.toList()));
      Operations.ofThread().attach(OF_NEW_VIEW, this);
    } else if (node instanceof UnresolvedRelation it) {
      var name = it.multipartIdentifier();
      boolean isPath = name.size() == 2 && isFileFormat(name.head());
      reads.add(
          new Read(isPath ? name.last() : null, new HashMap<>(it.options().asCaseSensitiveMap())));
      if (isPath) {
        watchUnlessPlain(List.of(name.last()));
      }
    } else if (node instanceof UnresolvedDataSource it) {
      List<String> paths = new ArrayList<>(CollectionConverters.asJava(it.paths()));
      it.options().get("path").foreach(paths::add);
      boolean readsFiles = isFileFormat(it.format()) && !it.isStreaming();
      boolean isPath = paths.size() == 1 && readsFiles;
      if (readsFiles) {
        watchUnlessPlain(paths);
      }
      reads.add(
          new Read(
              isPath ? paths.get(0) : null,
              CollectionConverters.asJava(it.options().originalMap())));
    }
  }

  private static boolean isFileFormat(String name) {
    return FILE_FORMATS.contains(name.toLowerCase(Locale.ROOT));
  }

  /** Call this after the analysis. Throws if a commit has overlapped a listing of Spark. */
  static void requireWholeListings(LogicalPlan plan) {
    ReadsInAnalysis analysis = current();
    if (analysis != null
        && analysis.failure != null
        && Plans.allNodes(plan).stream().anyMatch(ReadsInAnalysis::isReadOfUser)) {
      throw Errors.throwUnchecked(analysis.failure);
    }
  }

  /** Spark infers a schema within the same analysis, by a read that expands no wildcards. */
  private static boolean isReadOfUser(LogicalPlan node) {
    return RefreshFileLists.listOf(node) instanceof InMemoryFileIndex list
        && !PrivateMembers.optionsOf(list).get(DataSource.GLOB_PATHS_KEY()).contains("false");
  }

  private static ReadsInAnalysis current() {
    Option<QueryPlanningTracker> analysis = QueryPlanningTracker.get();
    return analysis.isDefined()
        ? ALL.get(analysis.get())
        : Operations.findOfThread().get(OF_NEW_VIEW);
  }

  /** Watches several paths or a wildcard. The hook is asked only after Spark has expanded them. */
  private void watchUnlessPlain(List<String> paths) {
    if (paths.size() != 1 || StringUtils.containsAny(paths.get(0), "{}[]*?\\")) {
      watch(paths);
    }
  }

  private void watch(List<String> paths) {
    if (paths.isEmpty()
        || LockRegistries.OF_PROCESS.current() == null
        || !watchedPaths.add(paths)) {
      return;
    }
    ReadScope scope = new ReadScope(List.of());
    try {
      FileSystem byDefault = FileSystem.get(SparkSession.active().sessionState().newHadoopConf());
      for (String text : paths) {
        scope.addPattern(
            new Path(text).makeQualified(byDefault.getUri(), byDefault.getWorkingDirectory()));
      }
    } catch (IOException | IllegalArgumentException invalid) {
      // Spark reports an invalid path.
      return;
    }
    watch(scope);
  }

  private void watch(ReadScope scope) {
    WholeCommits commits = new WholeCommits(scope);
    Watch watch = new Watch(commits, commits.awaitCommits());
    scope.roots().forEach(it -> watches.computeIfAbsent(it, root -> new ArrayList<>()).add(watch));
  }

  /** Returns the watches that cover a directory; null if no read by path covers it. */
  private List<Watch> watchesOf(Path root) {
    return root == null
        ? null
        : watches.containsKey(root) ? watches.get(root) : watchesOf(root.getParent());
  }

  /** Returns false if nothing has watched Spark's listing of this root. */
  private boolean requireWhole(Path root) {
    List<Watch> found = Objects.requireNonNullElse(watchesOf(root), List.of());
    try {
      found.forEach(it -> it.commits().requireWhole(it.since()));
    } catch (Exception error) {
      if (QueryPlanningTracker.get().isEmpty()) {
        throw error;
      }
      failure = error;
      return false;
    }
    return !found.isEmpty();
  }

  private ListingHook.Answer list(Path root) {
    ListingHook.Answer answer = listIfCertain(root);
    if (answer == null
        && watchesOf(root) == null
        && reads.stream().anyMatch(it -> it.path() != null)
        && tablesAt(root).isEmpty()) {
      watch(new ReadScope(List.of(root)));
    }
    return answer;
  }

  private ListingHook.Answer listIfCertain(Path root) {
    Set<Map<String, String>> possibleOptions = new HashSet<>();
    boolean isReadByPath = false;
    for (Read read : reads) {
      isReadByPath |= read.path() != null && isSpellingOf(read.path(), root);
      // Collect the options of all reads, because any of them could reach the directory, for
      // example through a wildcard.
      if (read.path() != null || !read.options().isEmpty()) {
        possibleOptions.add(read.options());
      }
    }
    List<UnresolvedCatalogRelation> tables = tablesAt(root);
    for (UnresolvedCatalogRelation table : tables) {
      if (!table.options().isEmpty()
          || !table.tableMeta().provider().exists(ReadsInAnalysis::isFileFormat)) {
        return null;
      }
      possibleOptions.add(CollectionConverters.asJava(table.tableMeta().storage().properties()));
    }
    if ((!isReadByPath && tables.isEmpty()) || possibleOptions.size() != 1) {
      return null;
    }
    boolean mayHaveVersion =
        !isReadByPath && tables.stream().allMatch(it -> TableVersions.mayCover(it.tableMeta()));
    Validity validity =
        RefreshFileLists.validity(
            mayHaveVersion ? TableVersions.ofDirectory(root) : null,
            TableVersions.ofRequestOr(withoutRequest));
    Map<String, String> options = possibleOptions.iterator().next();
    SparkSession session = SparkSession.active();
    var lister =
        new DirectoryLister(
            session, session.sessionState().newHadoopConfWithOptions(Plans.map(options)), options);
    Map<Path, FileList> files = null;
    if (isReadByPath) {
      // To infer a schema, Spark creates another index of the files that are listed here.
      watches.putIfAbsent(root, new ArrayList<>());
      files = StatementListings.listWhole(lister, List.of(root), validity);
    }
    return new ListingHook.Answer(
        files != null ? files : StatementListings.list(lister, List.of(root), validity), validity);
  }

  private static boolean isSpellingOf(String text, Path root) {
    try {
      Path path = new Path(text);
      return path.equals(root) || path.equals(Path.getPathWithoutSchemeAndAuthority(root));
    } catch (IllegalArgumentException notAPath) {
      return false;
    }
  }

  /** Returns the tables with this directory that the analysis has loaded from the catalog. */
  private static List<UnresolvedCatalogRelation> tablesAt(Path root) {
    return loadedTables().stream()
        .filter(
            it -> it.tableMeta().storage().locationUri().exists(uri -> new Path(uri).equals(root)))
        .toList();
  }

  /** Returns the tables that this thread's analysis has loaded from Spark's own catalog. */
  static List<UnresolvedCatalogRelation> loadedTables() {
    List<UnresolvedCatalogRelation> tables = new ArrayList<>();
    for (LogicalPlan plan :
        CollectionConverters.asJava(AnalysisContext.get().relationCache()).values()) {
      if (plan instanceof SubqueryAlias alias
          && alias.child() instanceof UnresolvedCatalogRelation table) {
        tables.add(table);
      }
    }
    return tables;
  }
}
