package org.libra.spark.scheduler;

import java.util.Map;
import java.util.Optional;
import java.util.Set;
import org.apache.spark.SparkContext;
import org.apache.spark.scheduler.TaskSetManager;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.UserDefinedExpression;
import org.apache.spark.sql.catalyst.plans.physical.RoundRobinPartitioning;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.SQLExecution;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.command.DataWritingCommandExec;
import org.apache.spark.sql.execution.command.ExecutedCommandExec;
import org.apache.spark.sql.execution.datasources.v2.BatchScanExec;
import org.apache.spark.sql.execution.datasources.v2.FileScan;
import org.apache.spark.sql.execution.datasources.v2.V2CommandExec;
import org.apache.spark.sql.execution.exchange.ShuffleExchangeExec;
import org.libra.spark.common.BoundedMaps;
import org.libra.spark.common.DriverContext;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.compat.TableFormats;

/**
 * Finds the stages whose tasks may be killed: they can run twice without harm, and stop at once.
 *
 * <p>This rule changes no plan. Adaptive execution shows it the plan of each stage just before the
 * stage runs. Spark does not say which plan a stage has, so after one unsafe plan all stages of the
 * operation are spared.
 */
public final class FindPreemptibleStages extends Rule<SparkPlan> {
  /** The operators that are known to be safe. All others are spared. */
  private static final Set<String> SAFE =
      Set.of(
          "AdaptiveSparkPlanExec",
          "AQEShuffleReadExec",
          "BroadcastExchangeExec",
          "BroadcastQueryStageExec",
          "CoalesceExec",
          "CollectLimitExec",
          "ColumnarToRowExec",
          "CommandResultExec",
          "EmptyRelationExec",
          "ExpandExec",
          "FileSourceScanExec",
          "FilterExec",
          "GlobalLimitExec",
          "HashAggregateExec",
          "HiveTableScanExec",
          "LocalLimitExec",
          "LocalTableScanExec",
          "ObjectHashAggregateExec",
          "OneRowRelationExec",
          "ProjectExec",
          "RangeExec",
          "ReusedExchangeExec",
          "SampleExec",
          "ShuffleQueryStageExec",
          "TakeOrderedAndProjectExec",
          "UnionExec",
          "WriteFilesExec");

  /** These mostly stop at once. But one row can have very many matches, or take long in Python. */
  private static final Set<String> SAFE_WITHOUT_REAPER =
      Set.of(
          "BroadcastHashJoinExec",
          "ShuffledHashJoinExec",
          "BatchEvalPythonExec",
          "ArrowEvalPythonExec");

  private static final Map<String, Verdict> BY_OPERATION = BoundedMaps.withMaxSize(100_000);

  /**
   * @param isCommand whether the last stage of a job may have effects, such as a write
   * @param whySpared null if the operation has had only safe plans
   */
  private record Verdict(boolean isCommand, String whySpared) {
    Verdict and(Verdict other) {
      return new Verdict(
          isCommand || other.isCommand, whySpared == null ? other.whySpared : whySpared);
    }
  }

  private final SparkSession session;

  public FindPreemptibleStages(SparkSession session) {
    this.session = session;
  }

  @Override
  public SparkPlan apply(SparkPlan plan) {
    String operation = DriverContext.clientOperationId();
    if (!operation.isEmpty()) {
      String why =
          plan.find(it -> whyUnsafe(it) != null).map(this::whyUnsafe).getOrElse(() -> null);
      BY_OPERATION.merge(
          operation, new Verdict(plan.exists(it -> isCommand(it)), why), Verdict::and);
    }
    return plan;
  }

  private static boolean isCommand(SparkPlan node) {
    return node instanceof ExecutedCommandExec
        || node instanceof DataWritingCommandExec
        || node instanceof V2CommandExec;
  }

  /** Returns null if the operator is safe. */
  private String whyUnsafe(SparkPlan node) {
    if (node.expressions().exists(it -> it.exists(FindPreemptibleStages::isUserCode))
        && !Boolean.parseBoolean(session.conf().get(DriverContext.REPEAT_CODE_KEY, "false"))) {
      return "code of a user";
    }
    if (node instanceof ShuffleExchangeExec shuffle) {
      // Spark sorts the rows before it deals them out.
      return shuffle.outputPartitioning() instanceof RoundRobinPartitioning ? "Repartition" : null;
    }
    String name = node.getClass().getSimpleName();
    boolean isSafe =
        node instanceof BatchScanExec source
            ? source.scan() instanceof FileScan || TableFormats.isIcebergObject(source.scan())
            : isCommand(node)
                || SAFE.contains(name)
                || (SAFE_WITHOUT_REAPER.contains(name)
                    && !reaperEndsExecutors(session.sparkContext()));
    // The node's own name can contain that of a table, which other users must not see.
    return isSafe ? null : name.replaceFirst("Exec$", "");
  }

  private static Object isUserCode(Expression expression) {
    return expression instanceof UserDefinedExpression
        || SparkClasses.USER_CODE_NODES.contains(expression.getClass().getSimpleName());
  }

  /** Returns whether an executor ends itself if a killed task does not stop in time. */
  static boolean reaperEndsExecutors(SparkContext context) {
    return !context.isLocal()
        && context.conf().getBoolean("spark.task.reaper.enabled", false)
        && !context.conf().get("spark.task.reaper.killTimeout", "-1").startsWith("-");
  }

  /** Spares all further tasks of an operation. */
  static void spare(String operation, String why) {
    BY_OPERATION.merge(operation, new Verdict(false, why), Verdict::and);
  }

  /** Says in a few words what keeps the stage's tasks from being killed; empty if nothing does. */
  static Optional<String> whySpared(TaskSetManager stage) {
    Verdict verdict = BY_OPERATION.get(Stages.operationId(stage));
    if (stage.isBarrier()) {
      return Optional.of("a barrier stage");
    } else if (stage.isZombie()) {
      return Optional.of("a stage that is stopping");
    } else if (!Stages.property(stage, DriverContext.STREAM_ID_PROPERTY).isEmpty()) {
      return Optional.of("a stream");
    } else if (verdict == null
        || Stages.property(stage, SQLExecution.EXECUTION_ID_KEY()).isEmpty()) {
      return Optional.of("a job without a plan");
    } else if (verdict.isCommand() && stage.taskSet().shuffleId().isEmpty()) {
      return Optional.of("a write");
    }
    return Optional.ofNullable(verdict.whySpared());
  }
}
