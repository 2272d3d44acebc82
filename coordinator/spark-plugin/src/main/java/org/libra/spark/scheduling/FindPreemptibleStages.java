package org.libra.spark.scheduling;

import java.util.Optional;
import java.util.Set;
import java.util.regex.Pattern;
import org.apache.spark.SparkContext;
import org.apache.spark.scheduler.TaskSetManager;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.HigherOrderFunction;
import org.apache.spark.sql.catalyst.expressions.UserDefinedExpression;
import org.apache.spark.sql.catalyst.plans.physical.RoundRobinPartitioning;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.SQLExecution;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.adaptive.AdaptiveSparkPlanExec;
import org.apache.spark.sql.execution.columnar.InMemoryTableScanExec;
import org.apache.spark.sql.execution.command.DataWritingCommandExec;
import org.apache.spark.sql.execution.command.ExecutedCommandExec;
import org.apache.spark.sql.execution.datasources.v2.BatchScanExec;
import org.apache.spark.sql.execution.datasources.v2.FileScan;
import org.apache.spark.sql.execution.datasources.v2.V2CommandExec;
import org.apache.spark.sql.execution.exchange.ShuffleExchangeExec;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.UserCode;
import org.libra.spark.common.operations.Attachment;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.compat.ForwardingProxy;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.smallqueries.plan.OwnOperator;

/**
 * Finds the stages whose tasks may be preempted. Such tasks are safe to rerun, and stop promptly
 * when killed.
 *
 * <p>This rule only inspects plans. Adaptive execution applies the rule to each stage's plan just
 * before the stage runs. Spark does not link stages to plans, so one unsafe plan exempts ("spares")
 * all stages of the operation from preemption.
 */
public final class FindPreemptibleStages extends Rule<SparkPlan> {
  /** The physical operators that are known to be safe to preempt. */
  private static final Set<String> SAFE =
      Set.of(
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

  /**
   * Operators that are safe to preempt only if Spark's task reaper cannot kill the executor. They
   * can be slow to stop, because one row can have many join matches or spend a long time in Python.
   */
  private static final Set<String> SAFE_WITHOUT_REAPER =
      Set.of(
          "BroadcastHashJoinExec",
          "ShuffledHashJoinExec",
          "BatchEvalPythonExec",
          "ArrowEvalPythonExec");

  /** Matches the classes of functions whose time can grow much faster than their input. */
  private static final Pattern SLOW_FUNCTIONS =
      Pattern.compile("(Not|R)?Like|RegExp|StringSplit|StringToMap|Levenshtein|XPath|Sequence");

  private static final Attachment<Verdict> VERDICT = Attachment.whileRunning();

  /**
   * Whether an operation's tasks may be preempted.
   *
   * @param isCommand whether the last stage of a job may have side effects, such as a write
   * @param whySpared why the operation must not be preempted; null if it may be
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
    // A small task ends by itself. Its operators must not exempt the normal run after a give-up.
    if (!DriverContext.clientOperationId().isEmpty() && !OwnOperator.isInSmallPlan(plan)) {
      String why =
          plan.find(it -> whyUnsafe(it) != null).map(this::whyUnsafe).getOrElse(() -> null);
      add(Operations.ofThread(), new Verdict(plan.exists(it -> isCommand(it)), why));
    }
    return plan;
  }

  private static boolean isCommand(SparkPlan node) {
    return node instanceof ExecutedCommandExec
        || node instanceof DataWritingCommandExec
        || node instanceof V2CommandExec;
  }

  /** Returns why the operator is unsafe to preempt, or null if it is safe. */
  private String whyUnsafe(SparkPlan node) {
    if (node.expressions().exists(it -> it.exists(FindPreemptibleStages::isUserCode))
        && !UserCode.mayRepeat(session)) {
      return "code of a user";
    }
    if (reaperEndsExecutors(session.sparkContext())
        && node.expressions().exists(it -> it.exists(FindPreemptibleStages::canBeSlow))) {
      return "a function that can be slow";
    }
    if (node instanceof AdaptiveSparkPlanExec adaptive) {
      // This rule sees each stage later, except for a stage that fills a cache.
      return adaptive.inputPlan().exists(it -> it instanceof InMemoryTableScanExec)
          ? "InMemoryTableScan"
          : null;
    }
    if (node instanceof ShuffleExchangeExec shuffle) {
      // A round-robin shuffle sorts its rows first, and a sort does not stop promptly when killed.
      return shuffle.outputPartitioning() instanceof RoundRobinPartitioning ? "Repartition" : null;
    }
    String name = node.getClass().getSimpleName();
    boolean isSafe =
        node instanceof BatchScanExec source
            ? source.scan() instanceof FileScan
                || TableFormats.isIcebergObject(ForwardingProxy.unwrap(source.scan()))
            : isCommand(node)
                || SAFE.contains(name)
                || (SAFE_WITHOUT_REAPER.contains(name)
                    && !reaperEndsExecutors(session.sparkContext()));
    // Report the class name. nodeName() can contain a table name, which other users must not see.
    return isSafe ? null : name.replaceFirst("Exec$", "");
  }

  /** Spark notices a kill only after a batch of some thousand rows, so each row must be quick. */
  private static boolean canBeSlow(Expression expression) {
    return expression instanceof HigherOrderFunction
        || isUserCode(expression)
        || SLOW_FUNCTIONS.matcher(expression.getClass().getSimpleName()).lookingAt();
  }

  private static boolean isUserCode(Expression expression) {
    return expression instanceof UserDefinedExpression || SparkClasses.isUserCode(expression);
  }

  /**
   * Returns whether Spark's task reaper shuts down an executor when a killed task does not stop in
   * time.
   */
  public static boolean reaperEndsExecutors(SparkContext context) {
    return !context.isLocal()
        && context.conf().getBoolean("spark.task.reaper.enabled", false)
        && !context.conf().get("spark.task.reaper.killTimeout", "-1").startsWith("-");
  }

  /** Exempts the tasks of a stage's operation from preemption from now on. */
  static void spare(TaskSetManager stage, String why) {
    add(operationOf(stage), new Verdict(false, why));
  }

  private static void add(Operation operation, Verdict verdict) {
    operation.update(VERDICT, known -> known == null ? verdict : known.and(verdict));
  }

  private static Operation operationOf(TaskSetManager stage) {
    return Operations.find(Operation.Key.ofJob(stage.taskSet().properties()));
  }

  /** Returns a short reason why the stage must not be preempted; empty if it may be. */
  static Optional<String> whySpared(TaskSetManager stage) {
    Verdict verdict = operationOf(stage).get(VERDICT);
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
