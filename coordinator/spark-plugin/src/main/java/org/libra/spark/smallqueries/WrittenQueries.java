package org.libra.spark.smallqueries;

import java.util.List;
import java.util.Map;
import java.util.function.Predicate;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.plans.logical.AppendData;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.OverwriteByExpression;
import org.apache.spark.sql.catalyst.plans.logical.OverwritePartitionsDynamic;
import org.apache.spark.sql.catalyst.plans.logical.RebalancePartitions;
import org.apache.spark.sql.catalyst.plans.logical.RepartitionOperation;
import org.apache.spark.sql.catalyst.plans.logical.Sort;
import org.apache.spark.sql.catalyst.plans.physical.BroadcastDistribution;
import org.apache.spark.sql.catalyst.plans.physical.Distribution;
import org.apache.spark.sql.catalyst.plans.physical.UnspecifiedDistribution$;
import org.apache.spark.sql.catalyst.trees.TreeNodeTag;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.QueryExecution;
import org.apache.spark.sql.execution.RDDScanExec;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.adaptive.LogicalQueryStage;
import org.apache.spark.sql.execution.datasources.V1WriteCommand;
import org.apache.spark.sql.execution.datasources.WriteFiles;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.delta.DeltaLogStore;
import org.libra.spark.compat.delta.DeltaTransactions;
import scala.reflect.ClassTag;

/**
 * Finds the query that computes the rows of a write. If it is small, the planner runs it at once,
 * and the write gets its rows. The write holds its locks by then, but has begun no file. So a query
 * that gives up leaves nothing behind, and the write runs with its normal plan.
 *
 * <p>The sorts and shuffles that arrange the rows in files are no part of that query.
 */
final class WrittenQueries {
  /** Spark's planner passes the nodes of a plan to a strategy one by one, from the root down. */
  private static final TreeNodeTag<Boolean> IS_WRITTEN = new TreeNodeTag<>("libra.isWritten");

  private WrittenQueries() {}

  /** Marks the query in a whole optimized plan, if the plan is a write that is about to run. */
  static void mark(LogicalPlan plan) {
    QueryExecution execution = DriverContext.execution();
    boolean willRun =
        execution != null
            && !DriverContext.isInExplain()
            && DriverContext.localProperty(DriverContext.STREAM_ID_PROPERTY) == null;
    if (!willRun || plan.exists(LogicalQueryStage.class::isInstance)) {
      return;
    }
    if (isWrite(plan)) {
      queryBelow(plan.children().head()).setTagValue(IS_WRITTEN, true);
    } else if (isWrittenByDelta(plan, execution)) {
      queryBelow(plan).setTagValue(IS_WRITTEN, true);
    }
  }

  /** Returns whether a node is marked, once. */
  static boolean takeMark(LogicalPlan node) {
    boolean isMarked = node.getTagValue(IS_WRITTEN).isDefined();
    if (isMarked) {
      node.unsetTagValue(IS_WRITTEN);
    }
    return isMarked;
  }

  private static boolean isWrite(LogicalPlan plan) {
    return plan.children().size() == 1
        && (plan instanceof V1WriteCommand
            || plan instanceof AppendData
            || plan instanceof OverwriteByExpression
            || plan instanceof OverwritePartitionsDynamic);
  }

  /** Delta Lake plans the query alone, in an execution of its own, and adds its writer later. */
  private static boolean isWrittenByDelta(LogicalPlan plan, QueryExecution execution) {
    return DeltaLogStore.isInstalled()
        && plan.output().nonEmpty()
        && plan.outputSet().equals(execution.analyzed().outputSet())
        && Plans.commands(plan).isEmpty()
        && DeltaTransactions.ofThread().hasBegunAny()
        && !DeltaLogs.readsLog(plan);
  }

  private static LogicalPlan queryBelow(LogicalPlan node) {
    boolean arrangesRows =
        node instanceof WriteFiles
            || node instanceof RepartitionOperation
            || node instanceof RebalancePartitions
            || (node instanceof Sort sort && !sort.global());
    return arrangesRows ? queryBelow(node.children().head()) : node;
  }

  /**
   * Returns the largest input for which the small path saves time; 0 if it saves none. A write
   * needs an ordinary task anyway, and its rows pass the driver. So its limits are far lower than
   * those of a query, and lowest if it only saves a broadcast.
   */
  static long maxBytes(SparkPlan planned, long ofQueries) {
    if (needs(planned, it -> !(it instanceof BroadcastDistribution))) {
      return ofQueries / 32;
    }
    return needs(planned, BroadcastDistribution.class::isInstance) ? ofQueries / 128 : 0;
  }

  private static boolean needs(SparkPlan planned, Predicate<Distribution> exchange) {
    return planned.exists(
        node ->
            node.requiredChildDistribution()
                .exists(it -> it != UnspecifiedDistribution$.MODULE$ && exchange.test(it)));
  }

  /** Returns an operator with one partition, which has these rows of a query. */
  static SparkPlan scanOf(List<InternalRow> rows, SparkPlan query, SparkSession session) {
    ClassTag<InternalRow> type = ClassTag.apply(InternalRow.class);
    var onePartition = session.sparkContext().parallelize(Plans.seq(rows), 1, type);
    return CaseClass.create(
        RDDScanExec.class,
        Map.of("output", query.output(), "rdd", onePartition, "name", "SmallQuery"));
  }
}
