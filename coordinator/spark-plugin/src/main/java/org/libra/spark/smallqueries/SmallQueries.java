package org.libra.spark.smallqueries;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Supplier;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.ToPrettyString;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.ReturnAnswer;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.CommandResultExec;
import org.apache.spark.sql.execution.LimitExec;
import org.apache.spark.sql.execution.LocalTableScanExec;
import org.apache.spark.sql.execution.QueryExecution;
import org.apache.spark.sql.execution.QueryExecution$;
import org.apache.spark.sql.execution.SQLExecution;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.SparkStrategy;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Plans;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.common.operations.StatementPath;
import org.libra.spark.common.operations.StatementPath.Outcome;
import org.libra.spark.protocol.Protocol;
import org.libra.spark.request.Caller;
import org.libra.spark.smallqueries.CollectedQueries.Receiver;
import org.libra.spark.smallqueries.LargeShapes.Shape;
import org.libra.spark.smallqueries.expressions.NotSmall;
import org.libra.spark.smallqueries.plan.SharedReaders;
import org.libra.spark.smallqueries.plan.SmallPlanner;
import org.libra.spark.smallqueries.plan.SmallQueryExec;
import org.libra.spark.smallqueries.task.GiveUp;
import org.libra.spark.smallqueries.task.SmallJob;
import org.libra.spark.usage.OperationTracker;
import org.libra.spark.usage.ProfileCollector;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;

/**
 * The small path of one server: a query with little input runs as one task, under a budget.
 *
 * <p>The path begins in Spark's planner, after privileges, policies, fresh listings and the result
 * cache. It plans the query normally, checks that plan, and puts a {@link SmallQueryExec} in its
 * place. Spark then prepares and runs that operator like any other plan.
 */
public final class SmallQueries {
  private static final String HAS_RUN = "The input is small, so the query has run as one task.";
  private static final String NEEDS_NO_TASK = "The query needs no task.";

  private final LargeShapes largeShapes = new LargeShapes(System::nanoTime);
  private final SharedReaders readers = new SharedReaders();

  /**
   * Returns the planner strategy that puts a session's small queries on the small path. Register it
   * before the hooks of {@code Hook.afterOptimization}, which are planner strategies too.
   */
  public SparkStrategy strategy(SparkSession session) {
    return new Strategy(session);
  }

  /** Call this for each plan that Spark normalizes, before any rule plans another query. */
  public static void beforeExecution(LogicalPlan plan) {
    Settings.checkIfSet(plan);
    CollectedQueries queries = CollectedQueries.ofThread();
    if (queries != null && !DeltaLogs.readsLog(plan)) {
      queries.announce(plan);
      if (queries.hasCommand()) {
        StatementPath.record(Operations.findOfThread(), null);
      }
    }
  }

  /**
   * Returns why an analyzed query is not small, as far as that shows before its optimization.
   * Without an objection, the optimizer evaluates only bounded expressions, and no user code.
   */
  public static Optional<String> objectionBeforeOptimizer(LogicalPlan analyzed) {
    return NotSmall.reasonOf(() -> new AnalyzedPlanCheck().check(analyzed));
  }

  /**
   * Returns whether a query would take the small path for this thread's user. It optimizes and
   * plans the query, and lists its files, but does not run it. Errors of these steps pass.
   */
  public static Decision decide(QueryExecution query) {
    SparkSession session = query.sparkSession();
    Optional<String> objection =
        NotSmall.reasonOf(
            () -> {
              Settings.requireEnabled(session);
              new AnalyzedPlanCheck().check(query.analyzed());
              SparkPlan normal = query.sparkPlan();
              if (!needsNoTask(normal)) {
                session.withActive(() -> of(session).check(normal, session));
              }
            });
    return new Decision(objection.isEmpty(), objection.orElse("The input of the query is small."));
  }

  /**
   * Runs an inner query of this thread's statement as a small job, without a SQL execution of its
   * own. Pass its exceptions to {@link SmallJob#throwIfCancellation}.
   *
   * @param optimized a plan without subqueries, which the caller has checked to be small
   */
  static List<InternalRow> collect(LogicalPlan optimized, SparkSession session) {
    SmallPlanner planner = new SmallPlanner(session, of(session).readers, Map.of());
    Supplier<List<InternalRow>> run =
        () -> SmallQueryExec.collect(planner.prepare(planNormally(optimized, session)));
    return session.withActive(() -> SQLExecution.withSQLConfPropagated(session, run::get));
  }

  /** Returns the small path of a session's server. Throws {@link NotSmall} in a batch. */
  static SmallQueries of(SparkSession session) {
    return CollectionConverters.asJava(session.sessionState().planner().extraPlanningStrategies())
        .stream()
        .filter(Strategy.class::isInstance)
        .map(it -> ((Strategy) it).server())
        .findFirst()
        .orElseThrow(() -> new NotSmall("Only Spark Connect servers have the small path."));
  }

  private static SparkPlan planNormally(LogicalPlan optimized, SparkSession session) {
    return QueryExecution$.MODULE$.createSparkPlan(session.sessionState().planner(), optimized);
  }

  private static boolean needsNoTask(SparkPlan plan) {
    return plan instanceof LocalTableScanExec
        || (plan instanceof LimitExec && plan.children().head() instanceof LocalTableScanExec);
  }

  private PlanCheck check(SparkPlan normal, SparkSession session) {
    PlanCheck check = new PlanCheck(normal, session);
    if (largeShapes.contains(shapeOf(check))) {
      throw new NotSmall("A query of the same shape has recently given up the small path.");
    }
    return check;
  }

  private static Shape shapeOf(PlanCheck check) {
    return new Shape(Caller.current().name(), check.shape());
  }

  private SmallPlanner plannerFor(PlanCheck check, SparkSession session) {
    return new SmallPlanner(session, readers, check.subqueries());
  }

  private final class Strategy extends SparkStrategy {
    private final SparkSession session;

    Strategy(SparkSession session) {
      this.session = session;
    }

    SmallQueries server() {
      return SmallQueries.this;
    }

    @Override
    public Seq<SparkPlan> apply(LogicalPlan plan) {
      if (WrittenQueries.takeMark(plan)) {
        return Plans.seq(List.of(planWritten(plan, session)));
      }
      CollectedQueries queries = plan instanceof ReturnAnswer ? CollectedQueries.ofThread() : null;
      if (queries == null) {
        return Plans.seq(List.of());
      }
      LogicalPlan query = plan.children().head();
      Receiver receiver = queries.take(plan);
      if (receiver == null) {
        if (queries.hasCommand() && Settings.isEnabled(session)) {
          WrittenQueries.mark(query);
        }
        return Plans.seq(List.of());
      }
      SparkPlan normal =
          planNormally(Settings.isEnabled(session) ? Constants.asLocalData(query) : query, session);
      return Plans.seq(List.of(new Query(normal, receiver, queries, session).choosePlan()));
    }
  }

  /** Returns the rows of a write's query if it is small, and otherwise its normal plan. */
  private SparkPlan planWritten(LogicalPlan query, SparkSession session) {
    SparkPlan normal = session.sessionState().planner().plan(query).next();
    // The plan and the number of files would reveal the size of rows that a policy hides.
    if (OperationTracker.hasPolicies(DriverContext.operationId())) {
      return normal;
    }
    Shape shape = null;
    try {
      long maxBytes = WrittenQueries.maxBytes(normal, Settings.maxBytes(session));
      if (maxBytes == 0) {
        return normal;
      }
      PlanCheck check = check(normal, session);
      if (check.costOfAllPasses() > maxBytes) {
        return normal;
      }
      shape = shapeOf(check);
      SparkPlan prepared = plannerFor(check, session).prepare(normal);
      List<InternalRow> rows = SmallQueryExec.collect(prepared);
      largeShapes.recordSuccess(shape);
      return WrittenQueries.scanOf(rows, normal, session);
    } catch (NotSmall objection) {
      return normal;
    } catch (Exception | StackOverflowError | AssertionError | LinkageError error) {
      // The normal run reports the error, if it has the same one.
      GiveUp.Reason reason = SmallJob.reasonOf(error);
      if (shape != null) {
        largeShapes.recordFailure(shape, reason);
      }
      return normal;
    }
  }

  /** Chooses the path of one query, and records what becomes of the query. */
  private final class Query {
    private final Operation statement = Operations.findOfThread();
    private final SparkPlan normal;
    private final Receiver receiver;
    private final CollectedQueries queries;
    private final SparkSession session;

    Query(SparkPlan normal, Receiver receiver, CollectedQueries queries, SparkSession session) {
      this.normal = normal;
      this.receiver = receiver;
      this.queries = queries;
      this.session = session;
    }

    SparkPlan choosePlan() {
      if (normal instanceof CommandResultExec) {
        return normal;
      } else if (needsNoTask(normal)) {
        // Keep an earlier outcome, and ignore cache hits: their results, and that of show(), are
        // local data too.
        boolean isSkipped =
            normal.output().exists(it -> it.name().startsWith(Protocol.SKIPPED_COLUMN_PREFIX));
        if (StatementPath.of(statement) == null && !isSkipped && Settings.isEnabled(session)) {
          record(new Outcome(true, false, NEEDS_NO_TASK));
        }
        return normal;
      }
      String reason;
      try {
        return smallPlan();
      } catch (NotSmall objection) {
        reason = objection.getMessage();
      } catch (Exception | StackOverflowError | AssertionError error) {
        // The normal run reports an error of the listing, if it has the same one.
        SmallJob.throwIfCancellation(error);
        reason = "The query could not be planned as one task.";
      }
      leave(false, reason);
      return normal;
    }

    private SparkPlan smallPlan() {
      Settings.requireEnabled(session);
      // From here on the path depends on the data, so the executed plan would reveal hidden sizes.
      ProfileCollector.recordPlanUnderPolicies(normal);
      PlanCheck check = check(normal, session);
      Shape shape = shapeOf(check);
      return new SmallQueryExec(
          plannerFor(check, session).rewrite(normal),
          new SmallQueryExec.Attempt(
              normal, receiver == Receiver.CLIENT, failure -> onEnd(shape, failure)));
    }

    private void onEnd(Shape shape, Optional<GiveUp.Reason> failure) {
      if (failure.isEmpty()) {
        largeShapes.recordSuccess(shape);
        record(new Outcome(true, false, HAS_RUN));
      } else {
        largeShapes.recordFailure(shape, failure.get());
        leave(true, failure.get().sentence());
      }
    }

    private void leave(boolean hasGivenUp, String reason) {
      if (receiver == Receiver.CLIENT || (isShown() && !queries.hasCommand())) {
        StatementPath.leave(statement, hasGivenUp, reason);
      } else {
        record(new Outcome(false, hasGivenUp, reason));
      }
    }

    /**
     * Returns whether the current action is {@code show()}. Unlike a library's actions, it runs
     * under no lock.
     */
    private boolean isShown() {
      QueryExecution action = DriverContext.execution();
      return action != null
          && action
              .analyzed()
              .exists(
                  node ->
                      node.expressions()
                          .exists(column -> column.exists(ToPrettyString.class::isInstance)));
    }

    private void record(Outcome outcome) {
      if (!queries.hasCommand()) {
        StatementPath.record(statement, outcome);
        OperationTracker.recordChangeOfPath();
      }
    }
  }
}
