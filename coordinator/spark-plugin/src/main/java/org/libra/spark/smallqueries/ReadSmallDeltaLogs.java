package org.libra.spark.smallqueries;

import static scala.jdk.javaapi.CollectionConverters.asJava;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.optimizer.ReplaceExpressions$;
import org.apache.spark.sql.catalyst.plans.logical.Aggregate;
import org.apache.spark.sql.catalyst.plans.logical.Filter;
import org.apache.spark.sql.catalyst.plans.logical.GlobalLimit;
import org.apache.spark.sql.catalyst.plans.logical.LocalLimit;
import org.apache.spark.sql.catalyst.plans.logical.LocalRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.Project;
import org.apache.spark.sql.catalyst.plans.logical.Union;
import org.apache.spark.sql.catalyst.trees.TreePattern$;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.LogicalRDD;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.common.operations.JobGate;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.smallqueries.expressions.BoundedExpressions;
import org.libra.spark.smallqueries.expressions.DriverCost;
import org.libra.spark.smallqueries.expressions.SizeCheck;
import org.libra.spark.smallqueries.task.SmallJob;

/**
 * Answers Delta Lake's own queries of a small log on the small path (rule 68), and replaces each
 * with its rows. A query that this rule leaves alone, or that gives up, runs as in plain Spark.
 *
 * <ul>
 *   <li>The replay is one small job for each snapshot, and fills the {@link DeltaState}.
 *   <li>Data skipping filters that state on the driver, without a job.
 *   <li>An aggregate of the state, and the search for a table's schema in the files of the log, are
 *       one small job each.
 * </ul>
 *
 * <p>That also holds in a write, because readers of the snapshot wait for the writer's replay.
 */
public record ReadSmallDeltaLogs(SparkSession session) implements PlanRule {
  /** No slot limits the number of analyses, so they take turns for their small jobs. */
  private static final Semaphore TURN_OF_ANALYSES = new Semaphore(1, true);

  private static final long MAX_WAIT_FOR_TURN_SECONDS = 2;

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    if (!hasOnlyKnownOperators(plan) || !DeltaLogs.readsLog(plan)) {
      return plan;
    }
    try {
      return mayTakeSmallPath(plan)
          ? rowsOf(plan).map(rows -> withRows(plan, rows)).orElse(plan)
          : plan;
    } catch (Exception | SizeCheck.TooLarge error) {
      // The normal run reports any other error.
      SmallJob.throwIfCancellation(error);
      return plan;
    }
  }

  private static boolean hasOnlyKnownOperators(LogicalPlan node) {
    boolean isKnown =
        node.children().isEmpty()
            || isFilterOrProjection(node)
            || node instanceof Aggregate
            || node instanceof GlobalLimit
            || node instanceof LocalLimit
            || node instanceof Union;
    return isKnown && node.children().forall(ReadSmallDeltaLogs::hasOnlyKnownOperators);
  }

  private static boolean isFilterOrProjection(LogicalPlan node) {
    return node instanceof Filter || node instanceof Project;
  }

  /**
   * Excludes streams, which have no end and so no budget. Also excludes plans that read the current
   * time, which only the optimizer can evaluate.
   */
  private boolean mayTakeSmallPath(LogicalPlan plan) {
    return DriverContext.localProperty(DriverContext.STREAM_ID_PROPERTY) == null
        && Settings.isEnabled(session)
        && !plan.containsPattern(TreePattern$.MODULE$.CURRENT_LIKE())
        && !plan.exists(node -> !node.expressions().forall(ReadSmallDeltaLogs::isBounded));
  }

  /**
   * Checks an expression, because Delta copies the user's partition conditions into its query. The
   * check also rejects the plan that parses the statistics, whose RDD Delta caches.
   */
  private static boolean isBounded(Expression expression) {
    if (!expression.exists(TableFormats::isDeltaFileCounter)) {
      return DriverCost.objection(expression).isEmpty();
    }
    return (TableFormats.isDeltaFileCounter(expression)
            || BoundedExpressions.objection(expression).isEmpty())
        && expression.children().forall(ReadSmallDeltaLogs::isBounded);
  }

  private Optional<List<InternalRow>> rowsOf(LogicalPlan plan) {
    if (DeltaLogs.readsSmallLogFiles(plan)) {
      return asJobOnLog(() -> collect(plan));
    }
    List<LogicalPlan> leaves = asJava(plan.collectLeaves());
    if (leaves.size() != 1 || !DeltaLogs.isSmallState(leaves.get(0))) {
      return Optional.empty();
    }
    LogicalRDD cached = (LogicalRDD) leaves.get(0);
    Supplier<Optional<List<InternalRow>>> fetch =
        () -> SmallJob.collect(cached.rdd(), cached.output().size(), session);
    return DeltaState.of(cached.rdd(), () -> asJobOnLog(fetch))
        .flatMap(state -> rowsOf(plan, state));
  }

  private Optional<List<InternalRow>> rowsOf(LogicalPlan plan, DeltaState state) {
    LogicalPlan rest = evaluateOnDriver(plan, state);
    return rest instanceof LocalRelation local
        ? Optional.of(asJava(local.data()))
        : asJobOnLog(() -> collect(rest));
  }

  /** Replaces the filters and projections directly above the state with their rows. */
  private static LogicalPlan evaluateOnDriver(LogicalPlan node, DeltaState state) {
    return node.exists(it -> !it.children().isEmpty() && !isFilterOrProjection(it))
        ? node.mapChildren(child -> evaluateOnDriver(child, state))
        : withRows(node, state.evaluate(ReplaceExpressions$.MODULE$.apply(node)));
  }

  private Optional<List<InternalRow>> collect(LogicalPlan plan) {
    LogicalPlan optimized = session.sessionState().optimizer().execute(plan.clone());
    return Optional.of(SmallQueries.collect(optimized, session));
  }

  private static LogicalPlan withRows(LogicalPlan plan, List<InternalRow> rows) {
    return CaseClass.create(
        LocalRelation.class, Map.of("output", plan.output(), "data", Plans.seq(rows)));
  }

  /** Lets the small jobs of this work pass {@link JobGate}. */
  private static <T> Optional<T> asJobOnLog(Supplier<Optional<T>> work) {
    boolean isAnalysis =
        JobGate.requestWithoutStatement() != Operation.NONE
            && DriverContext.localProperty(DriverContext.PROBE_PROPERTY) == null;
    if (isAnalysis
        && !Errors.orThrow(
            () -> TURN_OF_ANALYSES.tryAcquire(MAX_WAIT_FOR_TURN_SECONDS, TimeUnit.SECONDS))) {
      return Optional.empty();
    }
    DriverContext.setLocalProperty(DriverContext.METADATA_JOB_PROPERTY, "true");
    try {
      return work.get();
    } finally {
      DriverContext.setLocalProperty(DriverContext.METADATA_JOB_PROPERTY, null);
      if (isAnalysis) {
        TURN_OF_ANALYSES.release();
      }
    }
  }
}
