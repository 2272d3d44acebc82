package org.libra.spark.cache.tables;

import com.google.common.collect.MapMaker;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.QueryPlanningTracker;
import org.apache.spark.sql.catalyst.analysis.AnalysisContext;
import org.apache.spark.sql.catalyst.analysis.UnresolvedRelation;
import org.apache.spark.sql.catalyst.catalog.UnresolvedCatalogRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.SubqueryAlias;
import org.apache.spark.sql.catalyst.plans.logical.UnresolvedDataSource;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.cache.listings.DirectoryLister;
import org.libra.spark.cache.listings.ListingHook;
import org.libra.spark.cache.listings.StatementListings;
import org.libra.spark.cache.listings.Validity;
import org.libra.spark.common.Plans;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Lists the directories that Spark needs while it resolves a table or a path.
 *
 * <p>The {@link ListingHook} learns only the directory. But options can have credentials, and other
 * formats select files by other rules. So this class finds the read that the directory belongs to.
 * If that is not certain, Spark lists the directory itself.
 */
public final class ReadsInAnalysis {
  private static final Set<String> FILE_FORMATS =
      Set.of("avro", "binaryfile", "csv", "hive", "json", "orc", "parquet", "text", "xml");

  private static final Map<QueryPlanningTracker, ReadsInAnalysis> ALL =
      new MapMaker().weakKeys().makeMap();

  /** A read as the user has written it. The path is null unless it is the only one, of files. */
  private record Read(String path, Map<String, String> options) {}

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
    if (node instanceof UnresolvedRelation it) {
      var name = it.multipartIdentifier();
      boolean isPath = name.size() == 2 && isFileFormat(name.head());
      reads.add(
          new Read(isPath ? name.last() : null, new HashMap<>(it.options().asCaseSensitiveMap())));
    } else if (node instanceof UnresolvedDataSource it) {
      List<String> paths = new ArrayList<>(CollectionConverters.asJava(it.paths()));
      it.options().get("path").foreach(paths::add);
      boolean isPath = paths.size() == 1 && isFileFormat(it.format()) && !it.isStreaming();
      reads.add(
          new Read(
              isPath ? paths.get(0) : null,
              CollectionConverters.asJava(it.options().originalMap())));
    }
  }

  private static boolean isFileFormat(String name) {
    return FILE_FORMATS.contains(name.toLowerCase(Locale.ROOT));
  }

  /** Returns the files of a directory that the current analysis reads, or null. */
  public static ListingHook.Answer list(Path root) {
    ReadsInAnalysis analysis = QueryPlanningTracker.get().map(ALL::get).getOrElse(() -> null);
    return analysis == null ? null : analysis.listIfCertain(root);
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
    return new ListingHook.Answer(
        StatementListings.list(lister, List.of(root), validity), validity);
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
