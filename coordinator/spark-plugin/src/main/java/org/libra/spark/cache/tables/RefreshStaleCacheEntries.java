package org.libra.spark.cache.tables;

import com.google.common.collect.MapMaker;
import com.google.common.hash.Hashing;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.IntStream;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.CatalogTablePartition;
import org.apache.spark.sql.catalyst.catalog.HiveTableRelation;
import org.apache.spark.sql.catalyst.plans.logical.Command;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.CacheManager;
import org.apache.spark.sql.execution.CachedData;
import org.apache.spark.sql.execution.columnar.CachedRDDBuilder;
import org.apache.spark.sql.execution.datasources.FileIndex;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.libra.spark.cache.listings.Inspection;
import org.libra.spark.cache.listings.Validity;
import org.libra.spark.common.BoundedMaps;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.common.operations.JobGate;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.PrivateMembers;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.policies.PolicyBarrier;
import org.libra.spark.request.Caller;
import org.libra.spark.storage.Directories;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Keeps a statement from reading old rows out of Spark's cache ({@code CACHE TABLE}, {@code
 * cache()}).
 *
 * <p>Spark refreshes its cache only after writes made by this server. This rule records a
 * fingerprint of the files from which each entry is computed. Before a statement uses the entry,
 * the rule takes the fingerprint again. If it differs, the entry is replaced by an empty one, which
 * the statement then fills.
 *
 * <p>A table's fingerprint is its {@linkplain TableVersions version}. Without a version, the files
 * are listed. Sources that have no files, such as JDBC, stay cached.
 */
public record RefreshStaleCacheEntries(SparkSession session) implements PlanRule {
  /**
   * The fingerprints of the sources of each cache entry. The keys are weak, and are compared by
   * identity.
   */
  private static final Map<CachedRDDBuilder, List<String>> COMPUTED_FROM =
      new MapMaker().weakKeys().makeMap();

  /**
   * The fingerprints of the source files at the time when a batch program called {@code cache()}.
   * The key is the canonicalized plan.
   */
  private static final Map<LogicalPlan, List<String>> WHEN_CACHED = BoundedMaps.withMaxSize(100);

  /** The lock that a thread holds while it replaces cache entries. */
  static final Object REBUILD = new Object();

  /** The fingerprint of a source whose directory or table no longer exists. */
  private static final String GONE = "gone";

  /** An entry of the cache, and the current fingerprints of its sources. */
  private record Entry(CachedData cached, List<String> sources) {
    CachedRDDBuilder rows() {
      return cached.cachedRepresentation().cacheBuilder();
    }

    /**
     * Returns whether any source has changed. Deleted sources are ignored: see {@link
     * #refuseIfGone}.
     *
     * @param earlier the fingerprints from which the rows were computed; null if unknown
     */
    boolean hasChangedSince(List<String> earlier) {
      if (earlier == null) {
        return (!sources.isEmpty() && !sources.contains(GONE)) || mayHaveOtherPoliciesThanKey();
      }
      return IntStream.range(0, sources.size())
          .anyMatch(i -> !sources.get(i).equals(GONE) && !sources.get(i).equals(earlier.get(i)));
    }

    /**
     * Returns whether a policy may have been created or dropped after Spark planned the entry's
     * key, and before it planned the rows. The entry's first use must then plan the rows again.
     */
    private boolean mayHaveOtherPoliciesThanKey() {
      return Grants.current().mode == Grants.Mode.ON
          && Plans.allNodes(cached.plan()).stream()
              .anyMatch(
                  it -> it instanceof PolicyBarrier || (isTable(it) && !sources.contains(GONE)));
    }

    private static boolean isTable(LogicalPlan node) {
      return node instanceof DataSourceV2Relation
          || (node instanceof LogicalRelation it && it.catalogTable().isDefined());
    }
  }

  /**
   * Returns whether this thread is rebuilding a cache entry. A rebuild skips the privilege check,
   * because the statement that caused it was already checked.
   */
  public static boolean isRebuilding() {
    return Thread.holdsLock(REBUILD);
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    CacheManager cache = session.sharedState().cacheManager();
    // A batch program is calling cache(), so record the state of the source files now. The program
    // may fill the cache through a DataFrame that is already planned, and then this rule does not
    // run again.
    if (DriverContext.clientOperationId().isEmpty()
        && Caller.current().name().isEmpty()
        && !isRebuilding()
        && CallStack.isAddingQueryToCache()) {
      WHEN_CACHED.put(plan.canonicalized(), fingerprints(plan));
    }
    if (cache.isEmpty() || isRebuilding() || outdated(plan, cache).isEmpty()) {
      return plan;
    }
    // Planning can need a job. If that job were refused, the removed entries would be lost.
    JobGate.requireStatement();
    synchronized (REBUILD) {
      // Find the stale entries again under the lock, because another statement may have just
      // replaced them.
      List<Entry> entries = outdated(plan, cache);
      // One cache entry can read from another. So remove all stale entries first. Then add them
      // back, smallest plan first, so that each entry is added after those that it reads.
      entries.forEach(entry -> cache.uncacheQuery(session, entry.cached().plan(), false));
      entries.sort(Comparator.comparingInt(entry -> Plans.allNodes(entry.cached().plan()).size()));
      entries.forEach(entry -> Inspection.addCacheEntry(() -> cacheAgain(entry, cache)));
    }
    return plan;
  }

  private void cacheAgain(Entry entry, CacheManager cache) {
    LogicalPlan plan = entry.cached().plan();
    cache.cacheQuery(session, plan, entry.rows().tableName(), entry.rows().storageLevel());
    cache
        .lookupCachedData(session, plan)
        .foreach(
            added ->
                COMPUTED_FROM.put(added.cachedRepresentation().cacheBuilder(), entry.sources()));
  }

  /**
   * Returns the cache entries that match a part of the plan and whose source files have changed. An
   * entry without recorded fingerprints counts as changed.
   */
  private List<Entry> outdated(LogicalPlan plan, CacheManager cache) {
    List<LogicalPlan> parts =
        Plans.allNodes(plan).stream().filter(node -> !(node instanceof Command)).toList();
    List<Entry> outdated = new ArrayList<>();
    for (CachedData cached : PrivateMembers.cachedData(cache)) {
      if (parts.stream().anyMatch(part -> part.sameResult(cached.plan()))) {
        Entry entry = new Entry(cached, fingerprints(cached.plan()));
        refuseIfGone(entry);
        COMPUTED_FROM.computeIfAbsent(
            entry.rows(), rows -> WHEN_CACHED.remove(cached.plan().canonicalized()));
        if (entry.hasChangedSince(COMPUTED_FROM.get(entry.rows()))) {
          outdated.add(entry);
        }
      }
    }
    return outdated;
  }

  /**
   * Throws if a directory of the entry was deleted. The entry stays, because it may be the only
   * copy of the rows, and is valid again if the files come back.
   */
  private static void refuseIfGone(Entry entry) {
    // The cache manager must be able to remove the entry.
    if (entry.sources().contains(GONE) && !Inspection.isOfCacheEntry()) {
      throw Errors.raise(
          "PATH_NOT_FOUND",
          "42K03",
          "A directory of this cached DataFrame or view no longer exists. To keep rows beyond the"
              + " life of their files, use localCheckpoint() or a table.");
    }
  }

  /** Returns one fingerprint for each file source of the plan. */
  private List<String> fingerprints(LogicalPlan plan) {
    List<String> fingerprints = new ArrayList<>();
    for (LogicalPlan node : Plans.allNodes(plan)) {
      FileIndex list = RefreshFileLists.listOf(node);
      if (list != null) {
        TableVersions.Version version = TableVersions.ofAllFiles(node, session);
        if (version != null) {
          fingerprints.add(version.name());
        } else {
          boolean exists = RefreshFileLists.refresh(node, Validity.unique(), session);
          fingerprints.add(exists ? String.valueOf(hash(list)) : GONE);
        }
      } else if (node instanceof LogicalRelation table
          && table.relation() instanceof HadoopFsRelation files) {
        fingerprints.add(TableFormats.deltaSnapshotVersion(files.location()));
      } else if (node instanceof HiveTableRelation table) {
        fingerprints.add(String.valueOf(hash(table.tableMeta())));
      }
    }
    return fingerprints;
  }

  private static long hash(FileIndex list) {
    AtomicLong sum = new AtomicLong();
    Plans.forEachFile(list, (file, partition) -> sum.addAndGet(hash(file, partition.hashCode())));
    return sum.get();
  }

  /** Lists and hashes the files of a Hive table, which has no FileIndex. */
  private long hash(CatalogTable table) {
    Configuration conf = session.sessionState().newHadoopConf();
    try {
      if (table.partitionColumnNames().isEmpty()) {
        return hash(table.location(), 0, conf);
      }
      long sum = 0;
      for (CatalogTablePartition partition :
          CollectionConverters.asJava(
              session
                  .sessionState()
                  .catalog()
                  .listPartitions(table.identifier(), Option.empty()))) {
        sum += hash(partition.location(), partition.spec().hashCode(), conf);
      }
      return sum;
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }

  private static long hash(URI location, int partition, Configuration conf) throws IOException {
    Path directory = new Path(location);
    FileSystem fs = directory.getFileSystem(conf);
    long sum = 0;
    for (FileStatus entry : Directories.list(fs, directory)) {
      if (!Directories.isHidden(entry.getPath().getName())) {
        sum +=
            entry.isDirectory()
                ? hash(entry.getPath().toUri(), partition, conf)
                : hash(entry, partition);
      }
    }
    return sum;
  }

  /**
   * Hashes a file's path, size, modification time and partition. Callers sum these hashes, so the
   * listing order does not matter.
   */
  private static long hash(FileStatus file, int partition) {
    String text =
        file.getPath() + " " + file.getLen() + " " + file.getModificationTime() + " " + partition;
    return Hashing.murmur3_128().hashUnencodedChars(text).asLong();
  }
}
