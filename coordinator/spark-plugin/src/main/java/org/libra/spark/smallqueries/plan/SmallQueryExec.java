package org.libra.spark.smallqueries.plan;

import java.util.List;
import java.util.Optional;
import java.util.function.Consumer;
import org.apache.spark.rdd.RDD;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.execution.CollectLimitExec;
import org.apache.spark.sql.execution.CollectTailExec;
import org.apache.spark.sql.execution.ExplainMode;
import org.apache.spark.sql.execution.QueryExecution;
import org.apache.spark.sql.execution.QueryExecution$;
import org.apache.spark.sql.execution.SQLExecution;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.SparkPlanInfo;
import org.apache.spark.sql.execution.adaptive.AdaptiveExecutionContext;
import org.apache.spark.sql.execution.adaptive.InsertAdaptiveSparkPlan;
import org.apache.spark.sql.execution.ui.SparkListenerSQLAdaptiveExecutionUpdate;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Plans;
import org.libra.spark.common.operations.RowsOnDriver;
import org.libra.spark.compat.SparkVersion;
import org.libra.spark.smallqueries.task.GiveUp;
import org.libra.spark.smallqueries.task.SmallJob;
import scala.Option;
import scala.collection.immutable.IndexedSeq;
import scala.collection.immutable.Seq;

/**
 * The root of a small query. It runs its child as one task. If that task gives up, the normal plan
 * becomes its child and runs, within the same SQL execution. No row has left the server by then.
 */
public final class SmallQueryExec extends OwnOperator {
  private static final long serialVersionUID = 1;

  /**
   * What the root needs besides its child. It is no operator, so Spark's rules do not see it.
   *
   * @param normalPlan what Spark's planner has made of the query, not yet prepared
   * @param isSentByConnect whether Spark Connect sends the rows of {@code execute()} to its client
   * @param onEnd gets why the attempt has given up, or empty if it has succeeded
   */
  public record Attempt(
      SparkPlan normalPlan, boolean isSentByConnect, Consumer<Optional<GiveUp.Reason>> onEnd) {
    @Override
    public boolean equals(Object other) {
      return this == other;
    }

    @Override
    public int hashCode() {
      return System.identityHashCode(this);
    }
  }

  private final transient SparkPlan small;
  private final transient Attempt attempt;

  /** The prepared normal plan; null until the query leaves the small path. */
  private transient volatile SparkPlan normal;

  public SmallQueryExec(SparkPlan small, Attempt attempt) {
    super(attempt.normalPlan());
    this.small = small;
    this.attempt = attempt;
  }

  @Override
  List<Object> fields() {
    return List.of(small, attempt);
  }

  @Override
  public String nodeName() {
    return normal == null ? "SmallQuery" : "NormalPlan";
  }

  @Override
  public Seq<SparkPlan> children() {
    return Plans.seq(List.of(normal == null ? small : normal));
  }

  /**
   * Also replaces the stages of generated code. Spark has no hook after the rule that adds them,
   * but that rule calls this method.
   */
  @Override
  public SparkPlan withNewChildrenInternal(IndexedSeq<SparkPlan> children) {
    return new SmallQueryExec(SmallStageExec.replaceStages(children.head()), attempt);
  }

  @Override
  public InternalRow[] executeCollect() {
    return executeQuery(this::tryOneTask)
        .map(rows -> rows.toArray(InternalRow[]::new))
        .orElseGet(() -> normalPlan().executeCollect());
  }

  @Override
  public RDD<InternalRow> doExecute() {
    if (!attempt.isSentByConnect()) {
      return normalPlan().execute();
    }
    Optional<List<InternalRow>> rows = tryOneTask();
    if (rows.isEmpty() && isCollectedByConnect(normalPlan())) {
      rows = Optional.of(List.of(normalPlan().executeCollect()));
    }
    return rows.isPresent() ? new RowsOnDriver(sparkContext(), rows.get()) : normalPlan().execute();
  }

  /** Since Spark 4.2, Spark Connect reads only as many partitions as a limit needs. */
  private static boolean isCollectedByConnect(SparkPlan plan) {
    return (plan instanceof CollectLimitExec || plan instanceof CollectTailExec)
        && !SparkVersion.runtimeVersion().startsWith("4.1.");
  }

  private Optional<List<InternalRow>> tryOneTask() {
    if (normal != null) {
      return Optional.empty();
    }
    List<InternalRow> rows;
    try {
      rows = collect(small);
    } catch (Exception | StackOverflowError | AssertionError | LinkageError error) {
      attempt.onEnd().accept(Optional.of(SmallJob.reasonOf(error)));
      return Optional.empty();
    }
    attempt.onEnd().accept(Optional.empty());
    return Optional.of(rows);
  }

  /**
   * Runs a prepared plan of {@link SmallPlanner}. Pass its exceptions to {@link SmallJob#reasonOf}.
   */
  public static List<InternalRow> collect(SparkPlan prepared) {
    // The rules of other extensions have seen the plan since its check.
    if (prepared.exists(it -> !Operators.mayRunInTask(it))) {
      throw new GiveUp(GiveUp.Reason.UNKNOWN_PLAN);
    }
    return SmallJob.collectOrGiveUp(prepared.execute(), prepared.output().size());
  }

  /** Prepares the normal plan as Spark does, and shows it to Spark's listeners. */
  private synchronized SparkPlan normalPlan() {
    if (normal != null) {
      return normal;
    }
    QueryExecution query = DriverContext.execution();
    boolean isOwn = query != null && query.executedPlan() == this;
    Option<InsertAdaptiveSparkPlan> adaptive =
        Option.apply(
            isOwn
                ? new InsertAdaptiveSparkPlan(new AdaptiveExecutionContext(session(), query))
                : null);
    QueryExecution$ spark = QueryExecution$.MODULE$;
    normal =
        session()
            .withActive(
                () ->
                    spark.prepareForExecution(
                        spark.preparations(session(), adaptive, false),
                        attempt.normalPlan().clone()));
    if (isOwn) {
      long id = Long.parseLong(DriverContext.localProperty(SQLExecution.EXECUTION_ID_KEY()));
      String description = query.explainString(ExplainMode.fromString(conf().uiExplainMode()));
      sparkContext()
          .listenerBus()
          .post(
              new SparkListenerSQLAdaptiveExecutionUpdate(
                  id, description, SparkPlanInfo.fromSparkPlan(this)));
    }
    return normal;
  }
}
