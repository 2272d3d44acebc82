package org.libra.spark.cache.tables;

import java.util.List;
import java.util.function.Predicate;
import org.apache.spark.connect.proto.AnalyzePlanRequest;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.CachedData;
import org.apache.spark.sql.execution.SQLExecution;
import org.apache.spark.sql.execution.columnar.InMemoryRelation;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Plans;
import org.libra.spark.common.operations.Attachment;
import org.libra.spark.common.operations.JobGate;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.compat.PrivateMembers;
import org.libra.spark.compat.TableFormats;

/**
 * Refuses a request without a statement early, if a job that {@link JobGate} refused later could
 * damage Spark's cache.
 *
 * <p>All sessions share the physical plan of a cache entry, and that plan remembers a failed
 * broadcast or shuffle. Spark also removes an entry before it plans the entry again.
 */
public final class ProtectCachesFromRefusals {
  /** What a request does apart from the analysis of its plan. */
  private enum Purpose {
    PLANS_WITHOUT_RUNNING,
    UNPERSISTS
  }

  private static final Attachment<Purpose> PURPOSE = Attachment.whileRunning();

  private ProtectCachesFromRefusals() {}

  /**
   * Call this for each request whose jobs are forbidden.
   *
   * @param mayRunRdd whether an analysis may run one of its inputs outside of any SQL execution
   */
  public static void onRequest(
      Object message, Operation request, Predicate<AnalyzePlanRequest> mayRunRdd) {
    if (message instanceof AnalyzePlanRequest analysis) {
      request.attach(
          PURPOSE,
          switch (analysis.getAnalyzeCase()) {
            case EXPLAIN, INPUT_FILES, PERSIST ->
                mayRunRdd.test(analysis) ? null : Purpose.PLANS_WITHOUT_RUNNING;
            case UNPERSIST -> Purpose.UNPERSISTS;
            default -> null;
          });
    }
  }

  /** Refuses a query that would fill a cache entry. */
  public static void afterOptimization(LogicalPlan plan, SparkSession session) {
    Operation request = JobGate.requestWithoutStatement();
    if (request == Operation.NONE) {
      return;
    }
    boolean willRun =
        request.get(PURPOSE) == null
            || DriverContext.localProperty(SQLExecution.EXECUTION_ID_KEY()) != null;
    if (willRun
        && Plans.allNodes(plan).stream()
            .anyMatch(node -> node instanceof InMemoryRelation rows && !isFilled(rows))) {
      JobGate.requireStatement();
    }
  }

  /**
   * Refuses an {@code unpersist} after which Spark would plan a Delta table again, which needs
   * jobs. Spark does that for the unfilled entries that are built on the removed one.
   */
  public static void beforeExecution(LogicalPlan plan, SparkSession session) {
    if (JobGate.requestWithoutStatement().get(PURPOSE) != Purpose.UNPERSISTS) {
      return;
    }
    for (CachedData entry : PrivateMembers.cachedData(session.sharedState().cacheManager())) {
      List<LogicalPlan> nodes = Plans.allNodes(entry.plan());
      if (nodes.stream().anyMatch(ProtectCachesFromRefusals::isDeltaTable)
          && !entry.plan().sameResult(plan)
          && nodes.stream().anyMatch(plan::sameResult)
          && !isFilled(entry.cachedRepresentation())) {
        JobGate.requireStatement();
      }
    }
  }

  private static boolean isFilled(InMemoryRelation rows) {
    return rows.cacheBuilder().isCachedColumnBuffersLoaded();
  }

  private static boolean isDeltaTable(LogicalPlan node) {
    return node instanceof LogicalRelation table
        && table.relation() instanceof HadoopFsRelation files
        && TableFormats.isDeltaObject(files.location());
  }
}
