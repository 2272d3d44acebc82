package org.libra.spark.cache.tables;

import java.net.URI;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Collectors;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.catalog.CatalogTablePartition;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalogUtils;
import org.apache.spark.sql.catalyst.catalog.HiveTableRelation;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.SQLExecution;
import org.apache.spark.sql.execution.SparkPlan;
import org.libra.spark.cache.listings.Validity;
import org.libra.spark.cache.listings.WholeCommits;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Plans;
import org.libra.spark.common.operations.Attachment;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.registry.LockRegistries;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Lists the files that Spark would list only when a scan begins, so that the listing is checked
 * against commits (I40).
 */
public final class ListBeforeScans {
  /** The validity changes with each commit of the statement itself. */
  private record Read(String execution, Validity validity, Path directory) {}

  /** The {@link System#nanoTime} at which an execution began to list each Hive table. */
  private static final Attachment<Map<Read, Long>> FIRST_LISTED = Attachment.whileRunning();

  private ListBeforeScans() {}

  /**
   * Lists each partitioned table that the optimizer has not pruned, if it has pruned another
   * reference to it. The later the second listing, the likelier a commit comes between the two. A
   * cache entry is listed too, because Spark would hold its monitor while the listing waits.
   */
  public static void afterOptimization(LogicalPlan plan, SparkSession session) {
    for (LogicalPlan node : Plans.allNodes(plan)) {
      if (RefreshFileLists.listOf(node) instanceof StatementFileIndex index
          && (index.hasListed() || RefreshStaleCacheEntries.isRebuilding())
          && willRun()) {
        index.filterPartitions(Plans.seq(List.of()));
      }
    }
  }

  /** Makes Hive's reader list its files. Its scan keeps the RDD, and the RDD keeps the files. */
  public static void beforeStage(SparkPlan plan, SparkSession session) {
    for (SparkPlan leaf : CollectionConverters.asJava(plan.collectLeaves())) {
      Object table =
          leaf.productIterator().find(HiveTableRelation.class::isInstance).getOrElse(() -> null);
      if (table != null && LockRegistries.OF_PROCESS.current() != null && willRun()) {
        listHiveTable(leaf, (HiveTableRelation) table, session);
      }
    }
  }

  private static boolean willRun() {
    return !DriverContext.isInExplain()
        && DriverContext.localProperty(DriverContext.ANALYSIS_PROPERTY) == null
        && DriverContext.localProperty(DriverContext.PROBE_PROPERTY) == null;
  }

  private static void listHiveTable(SparkPlan scan, HiveTableRelation table, SparkSession session) {
    Path directory = new Path(table.tableMeta().location());
    WholeCommits commits = WholeCommits.in(List.of(directory));
    long plannedAt = DriverContext.operationStartNanos();
    long began = commits.awaitCommits();
    commits.requireSameLayout(table.tableMeta(), plannedAt, session);
    String execution = DriverContext.localProperty(SQLExecution.EXECUTION_ID_KEY());
    if (execution != null) {
      Map<Read, Long> first =
          Operations.ofThread().getOrAttach(FIRST_LISTED, ConcurrentHashMap::new);
      began =
          first.merge(
              new Read(execution, TableVersions.ofRequestOr(null), directory),
              began,
              (earlier, now) -> earlier);
    }
    // The optimizer has selected the partitions earlier. A batch program does not know when.
    if (table.prunedPartitions().isDefined()
        && (DriverContext.clientOperationId().isEmpty() || commits.mayHaveChangedSince(plannedAt))
        && !locationsOf(table.prunedPartitions().get())
            .equals(locationsOf(presentPartitions(scan, table, session)))) {
      commits.refuseChangedFiles();
    }
    try {
      scan.execute().partitions();
    } finally {
      commits.requireWhole(began);
    }
  }

  @SuppressWarnings("unchecked")
  private static Seq<CatalogTablePartition> presentPartitions(
      SparkPlan scan, HiveTableRelation table, SparkSession session) {
    var filters =
        (Seq<Expression>)
            scan.productElement(scan.productElementNames().indexOf("partitionPruningPred"));
    return ExternalCatalogUtils.listPartitionsByFilter(
        session.sessionState().conf(),
        session.sessionState().catalog(),
        table.tableMeta(),
        filters);
  }

  private static Set<URI> locationsOf(Seq<CatalogTablePartition> partitions) {
    return CollectionConverters.asJava(partitions).stream()
        .map(CatalogTablePartition::location)
        .collect(Collectors.toSet());
  }
}
