package org.libra.spark.cache.tables;

import com.google.common.collect.MapMaker;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.IdentityHashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.deploy.SparkHadoopUtil;
import org.apache.spark.sql.catalyst.analysis.UnresolvedRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.UnresolvedDataSource;
import org.apache.spark.sql.catalyst.trees.TreeNodeTag;
import org.apache.spark.sql.execution.datasources.DataSource;
import org.apache.spark.sql.execution.datasources.FileIndex;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.InMemoryFileIndex;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.execution.datasources.v2.FileTable;
import org.apache.spark.sql.util.CaseInsensitiveStringMap;
import org.libra.spark.cache.listings.Inspection;
import org.libra.spark.cache.listings.ReadScope;
import org.libra.spark.cache.listings.Validity;
import org.libra.spark.cache.listings.WholeCommits;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.PrivateMembers;
import scala.Option;
import scala.Product;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Expands the wildcards of a path again for each statement. Spark expands them once, so a DataFrame
 * or its temporary view would miss all paths that match only later.
 */
public final class ExpandWildcards {
  /** Carries the paths from a parsed node to its relation, which keeps only a single path. */
  private static final TreeNodeTag<List<String>> PATHS = new TreeNodeTag<>("libra.paths");

  /** The patterns of each file list that has any. The weak keys compare by identity. */
  private final Map<FileIndex, Expansion> expansions = new MapMaker().weakKeys().makeMap();

  /**
   * What the patterns have matched for one statement. Spark can prepare a plan twice, and the key
   * of the result cache must have the same files as the execution.
   *
   * @param checks what must be checked once, when the matches are listed
   */
  private record Expansion(
      List<String> patterns, Validity statement, List<Path> matches, Queue<Runnable> checks) {
    Expansion(List<String> patterns, Validity statement, List<Path> matches) {
      this(patterns, statement, matches, new ConcurrentLinkedQueue<>());
    }
  }

  public static void beforeAnalysis(LogicalPlan plan) {
    for (LogicalPlan node : Plans.allNodes(plan)) {
      List<String> paths =
          node instanceof UnresolvedDataSource source
              ? CollectionConverters.asJava(source.paths())
              : node instanceof UnresolvedRelation it && it.multipartIdentifier().size() == 2
                  ? List.of(it.multipartIdentifier().last())
                  : List.of();
      if (hasWildcard(paths)) {
        node.setTagValue(PATHS, paths);
      }
    }
  }

  private static boolean hasWildcard(List<String> paths) {
    return paths.stream().anyMatch(path -> path.chars().anyMatch(it -> "*?[{".indexOf(it) >= 0));
  }

  public void afterAnalysis(LogicalPlan plan) {
    for (LogicalPlan node : Plans.allNodes(plan)) {
      if (!node.isStreaming()
          && RefreshFileLists.listOf(node) instanceof InMemoryFileIndex list
          && !expansions.containsKey(list)) {
        var options =
            new CaseInsensitiveStringMap(
                CollectionConverters.asJava(PrivateMembers.optionsOf(list)));
        List<String> paths =
            node.getTagValue(PATHS).getOrElse(() -> List.of(options.getOrDefault("path", "")));
        if (hasWildcard(paths) && options.getBoolean(DataSource.GLOB_PATHS_KEY(), true)) {
          List<Path> roots = CollectionConverters.asJava(list.rootPaths());
          expansions.put(list, new Expansion(paths, TableVersions.ofStatement(), roots));
        }
      }
    }
  }

  /**
   * Gives each read the paths that match now. The privilege check must follow, and see these paths.
   *
   * @param authorize checks the plan as it is. It runs before any directory is listed
   */
  public LogicalPlan beforeExecution(LogicalPlan plan, Runnable authorize) {
    List<LogicalPlan> reads = readsWithWildcards(plan);
    // The key of a cache entry must stay as it is, or else nobody could remove the entry.
    if (reads.isEmpty() || Inspection.isOfCacheEntry()) {
      return plan;
    }
    Validity statement = TableVersions.ofStatement();
    Map<LogicalPlan, LogicalPlan> replacements = new IdentityHashMap<>();
    for (LogicalPlan read : reads) {
      InMemoryFileIndex list = (InMemoryFileIndex) RefreshFileLists.listOf(read);
      Expansion expansion = expansions.get(list);
      if (!expansion.statement().equals(statement)) {
        authorize.run();
        expansion = expand(expansion.patterns(), statement, list.hadoopConf());
        expansions.put(list, expansion);
      }
      Set<Path> planned = new HashSet<>(CollectionConverters.asJava(list.rootPaths()));
      if (!planned.equals(new HashSet<>(expansion.matches()))) {
        replacements.put(read, withPaths(read, expansion.matches()));
        expansions.put(RefreshFileLists.listOf(replacements.get(read)), expansion);
      }
    }
    return Plans.replaceLeaves(plan, replacements);
  }

  /** Throws if a commit has come between an expansion and the listing of its matches. */
  public void afterListing(LogicalPlan plan) {
    for (LogicalPlan read : readsWithWildcards(plan)) {
      Queue<Runnable> checks = expansions.get(RefreshFileLists.listOf(read)).checks();
      Optional.ofNullable(checks.poll()).ifPresent(Runnable::run);
    }
  }

  private List<LogicalPlan> readsWithWildcards(LogicalPlan plan) {
    return expansions.isEmpty()
        ? List.of()
        : Plans.allNodes(plan).stream()
            .filter(it -> RefreshFileLists.listOf(it) != null)
            .filter(it -> expansions.containsKey(RefreshFileLists.listOf(it)))
            .toList();
  }

  private static Expansion expand(List<String> patterns, Validity statement, Configuration conf) {
    ReadScope scope = new ReadScope(List.of());
    Map<Path, FileSystem> qualified = new LinkedHashMap<>();
    for (String pattern : patterns) {
      FileSystem fs = Errors.orThrow(() -> new Path(pattern).getFileSystem(conf));
      Path path = fs.makeQualified(new Path(pattern));
      qualified.put(path, fs);
      Errors.orThrow(() -> scope.addPattern(path));
    }
    WholeCommits commits = new WholeCommits(scope);
    long since = commits.awaitCommits();
    List<Path> matches = new ArrayList<>();
    qualified.forEach(
        (path, fs) -> {
          var found = SparkHadoopUtil.get().globPathIfNecessary(fs, path);
          if (found.isEmpty()) {
            commits.requireWhole(since);
            throw Errors.raise("PATH_NOT_FOUND", "42K03", "Path does not exist: " + path + ".");
          }
          matches.addAll(CollectionConverters.asJava(found));
        });
    Expansion expansion = new Expansion(patterns, statement, matches);
    expansion.checks().add(() -> commits.requireWhole(since));
    return expansion;
  }

  private static LogicalPlan withPaths(LogicalPlan read, List<Path> paths) {
    if (read instanceof DataSourceV2Relation relation) {
      // The copy expands its patterns itself.
      Option<?> columns = Option.apply(((FileTable) relation.table()).schema());
      return CaseClass.copy(
          relation,
          "table",
          CaseClass.copy((Product) relation.table(), "userSpecifiedSchema", columns));
    }
    LogicalRelation relation = (LogicalRelation) read;
    HadoopFsRelation files = (HadoopFsRelation) relation.relation();
    return RefreshFileLists.withList(
        relation, RefreshFileLists.listOfPaths(files, paths, Option.apply(files.schema())));
  }
}
