package org.libra.spark.scheduling.scans;

import static java.nio.charset.StandardCharsets.UTF_8;
import static scala.jdk.javaapi.CollectionConverters.asJava;

import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.sql.SaveMode;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.CommandExecutionMode;
import org.apache.spark.sql.execution.QueryExecution;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.adaptive.AdaptiveSparkPlanExec;
import org.apache.spark.sql.execution.adaptive.QueryStageExec;
import org.apache.spark.sql.execution.datasources.InsertIntoDataSourceCommand;
import org.apache.spark.sql.execution.datasources.SaveIntoDataSourceCommand;
import org.libra.spark.cache.tables.RefreshStaleCacheEntries;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;
import org.libra.spark.common.operations.Attachment;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.protocol.Json;
import org.libra.spark.protocol.Protocol;
import org.sparkproject.connect.grpc.Metadata;

/**
 * Refuses a statement that would scan more of a table than its pools allow. The check is in Spark's
 * planner, so it follows views, policies and pruning, and precedes each task of the query.
 */
public final class ScanLimits {
  private static final Attachment<ScanLimits> OF_STATEMENT = Attachment.whileRunning();

  private final List<ScanLimit> limits;

  /** The relations that have passed only because Spark may prune them at run time. */
  private final Set<LogicalPlan> unpruned = ConcurrentHashMap.newKeySet();

  private volatile boolean hidesSizes;

  private ScanLimits(List<ScanLimit> limits) {
    this.limits = limits;
  }

  /** Call this for each Spark Connect request, before Spark gets it. */
  public static void onRequest(Object message, Operation operation, Metadata headers) {
    byte[] header = headers.get(Protocol.SCAN_LIMITS_HEADER);
    // A call such as refreshTable() plans cache entries again, but does not fill them.
    boolean isCatalogCall =
        message instanceof ExecutePlanRequest request && request.getPlan().getRoot().hasCatalog();
    if (header != null && !isCatalogCall) {
      ScanLimit.Header sent =
          Errors.orThrow(() -> Json.read(new String(header, UTF_8), ScanLimit.Header.class));
      operation.getOrAttach(OF_STATEMENT, () -> new ScanLimits(sent.limits()));
    }
  }

  /**
   * Records that a policy or a view hides rows from this thread's statement. Sizes include them.
   */
  public static void hideSizes() {
    ScanLimits own = Operations.findOfThread().get(OF_STATEMENT);
    if (own != null) {
      own.hidesSizes = true;
    }
  }

  /** Call this with each whole plan that Spark's planner gets. */
  public static void afterOptimization(LogicalPlan answer, SparkSession session) {
    ScanLimits own = Operations.findOfThread().get(OF_STATEMENT);
    LogicalPlan plan = answer.children().head();
    if (own != null && willRun(plan)) {
      Scans scans =
          new Scans(
              session,
              relation -> {
                own.unpruned.add(relation);
                return true;
              });
      scans.of(withSourceOfOverwrite(plan, session)).forEach(own::check);
    }
  }

  /** Checks the scans whose pruning at run time Spark has given up, before their stage begins. */
  public static void beforeStage(SparkPlan stage, SparkSession session) {
    ScanLimits own = Operations.findOfThread().get(OF_STATEMENT);
    if (own == null || own.unpruned.isEmpty()) {
      return;
    }
    for (SparkPlan scan : asJava(stage.collectLeaves())) {
      LogicalPlan logical = scan.logicalLink().getOrElse(() -> null);
      if (logical != null
          && !(scan instanceof QueryStageExec || scan instanceof AdaptiveSparkPlanExec)
          && !scan.expressions().exists(Scans::needsSubquery)
          && logical.collectLeaves().exists(own.unpruned::contains)) {
        new Scans(session, relation -> !logical.collectLeaves().contains(relation))
            .of(logical)
            .forEach(own::check);
      }
    }
  }

  /**
   * Each query that a command runs has an execution of its own. Without one, the command only plans
   * the query, as a write does with the cache entries of its table after the commit.
   */
  private static boolean willRun(LogicalPlan plan) {
    if (DriverContext.localProperty(DriverContext.STREAM_ID_PROPERTY) != null
        || DriverContext.isInExplain()
        || RefreshStaleCacheEntries.isRebuilding()) {
      return false;
    }
    QueryExecution execution = DriverContext.execution();
    return execution == null
        ? DriverContext.localProperty(DriverContext.ANALYSIS_PROPERTY) == null
        : isCommand(plan) || !isCommand(execution.analyzed());
  }

  private static boolean isCommand(LogicalPlan plan) {
    return !Plans.commands(plan).isEmpty();
  }

  /** A source such as JDBC empties its table before it plans the query, which would be too late. */
  private static LogicalPlan withSourceOfOverwrite(LogicalPlan plan, SparkSession session) {
    LogicalPlan source;
    if (plan instanceof SaveIntoDataSourceCommand save
        && save.mode() == SaveMode.Overwrite
        && !TableFormats.isDeltaObject(save.dataSource())) {
      source = save.query();
    } else if (plan instanceof InsertIntoDataSourceCommand insert && insert.overwrite()) {
      source = insert.query();
    } else {
      return plan;
    }
    return session.sessionState().executePlan(source, CommandExecutionMode.SKIP()).optimizedPlan();
  }

  private void check(ScannedTable table) {
    // Partitions come first, because the bytes of a Hive table need a listing.
    for (ScanLimit limit : limits) {
      if (limit.maxPartitions() != 0 && table.partitions() > limit.maxPartitions()) {
        String setting = "maxScanPartitions is " + limit.maxPartitions();
        throw refusal(table, table.partitions(), "partitions", limit.pool(), setting);
      }
    }
    for (ScanLimit limit : limits) {
      if (limit.maxBytes() != 0 && table.bytes() > limit.maxBytes()) {
        String setting = "maxScanBytes is " + limit.maxBytes();
        throw refusal(table, table.bytes(), "bytes", limit.pool(), setting);
      }
    }
  }

  private RuntimeException refusal(
      ScannedTable table, long figure, String unit, String pool, String setting) {
    String excess =
        hidesSizes
            ? "more %s of %s".formatted(unit, table.name())
            : "%s %s of %s, which is more".formatted(figure, unit, table.name());
    List<String> columns = table.partitionColumns();
    String remedy =
        switch (columns.size()) {
          case 0 -> "There is no partition column to filter by";
          case 1 -> "Filter by the partition column " + columns.get(0);
          default -> "Filter by the partition columns " + String.join(", ", columns);
        };
    return Errors.raise(
        "LIBRA_LIMIT_EXCEEDED",
        "54000",
        "the statement would scan %s than the pool `%s` allows: its %s. %s"
            .formatted(excess, pool, setting, remedy));
  }
}
