package org.libra.spark.smallqueries.plan;

import java.util.Collections;
import java.util.List;
import java.util.Optional;
import org.apache.spark.PartitionEvaluatorFactory;
import org.apache.spark.rdd.RDD;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.SortOrder;
import org.apache.spark.sql.catalyst.optimizer.BuildLeft$;
import org.apache.spark.sql.catalyst.plans.FullOuter$;
import org.apache.spark.sql.catalyst.plans.JoinType;
import org.apache.spark.sql.catalyst.plans.LeftOuter$;
import org.apache.spark.sql.catalyst.plans.RightOuter$;
import org.apache.spark.sql.catalyst.plans.physical.Partitioning;
import org.apache.spark.sql.catalyst.plans.physical.SinglePartition$;
import org.apache.spark.sql.execution.CodegenSupport;
import org.apache.spark.sql.execution.InputAdapter;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.WholeStageCodegenEvaluatorFactory;
import org.apache.spark.sql.execution.WholeStageCodegenExec;
import org.apache.spark.sql.execution.joins.ShuffledHashJoinExec;
import org.apache.spark.sql.execution.metric.SQLMetric;
import org.libra.spark.common.Plans;
import org.libra.spark.smallqueries.task.BuildSidePruning;
import scala.collection.immutable.IndexedSeq;
import scala.collection.immutable.Map;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;
import scala.reflect.ClassTag;
import scala.util.Right;

/**
 * A stage of generated code that only the small task compiles. Spark also compiles each stage on
 * the driver, to learn whether the code is valid. Here, invalid code makes the query give up.
 */
public final class SmallStageExec extends OwnOperator {
  private static final long serialVersionUID = 1;

  private static final String DURATION_METRIC = "pipelineTime";

  /** Spark's own stage, which is never executed. It has the number and the metric for the UI. */
  private final transient WholeStageCodegenExec original;

  public SmallStageExec(WholeStageCodegenExec original) {
    super(original);
    this.original = original;
  }

  /** Replaces the stages that Spark's preparation has put into a plan. */
  static SparkPlan replaceStages(SparkPlan plan) {
    if (plan instanceof SmallStageExec) {
      return plan;
    }
    SparkPlan replaced = plan.mapChildren(SmallStageExec::replaceStages);
    return replaced instanceof WholeStageCodegenExec stage ? new SmallStageExec(stage) : replaced;
  }

  @Override
  List<Object> fields() {
    return Collections.singletonList(original);
  }

  @Override
  public String nodeName() {
    return original.nodeName();
  }

  @Override
  public Seq<SparkPlan> children() {
    return Plans.seq(original == null ? List.of() : List.of(original.child()));
  }

  @Override
  public SparkPlan withNewChildrenInternal(IndexedSeq<SparkPlan> children) {
    return new SmallStageExec(original.withNewChildInternal(children.head()));
  }

  @Override
  public Map<String, SQLMetric> metrics() {
    return original.metrics();
  }

  @Override
  public Partitioning outputPartitioning() {
    return SinglePartition$.MODULE$;
  }

  @Override
  public Seq<SortOrder> outputOrdering() {
    return original == null ? Plans.seq(List.of()) : original.outputOrdering();
  }

  @Override
  public RDD<InternalRow> doExecute() {
    SparkPlan child = original.child();
    // The number of a stage is in its code. With one number for all, equal stages share a class.
    var generated = new WholeStageCodegenExec(child, 0).doCodeGen();
    PartitionEvaluatorFactory<InternalRow, InternalRow> stage =
        new WholeStageCodegenEvaluatorFactory(
            new Right<>(generated._2()),
            longMetric(DURATION_METRIC),
            CollectionConverters.asJava(generated._1().references()).toArray());
    List<RDD<InternalRow>> inputs =
        CollectionConverters.asJava(((CodegenSupport) child).inputRDDs());
    ClassTag<InternalRow> rows = ClassTag.apply(InternalRow.class);
    if (inputs.size() == 1) {
      return inputs.get(0).mapPartitionsWithEvaluator(stage, rows);
    }
    Optional<ShuffledHashJoinExec> join = hashJoinOf(child).filter(it -> !keepsAllBuildRows(it));
    if (join.isPresent()) {
      stage =
          new BuildSidePruning(stage, join.get().streamedBoundKeys(), join.get().buildBoundKeys());
    }
    return inputs.get(0).zipPartitionsWithEvaluator(inputs.get(1), stage, rows);
  }

  /** Returns the hash join that reads the inputs of a stage, if there is one. */
  private static Optional<ShuffledHashJoinExec> hashJoinOf(SparkPlan node) {
    if (node instanceof ShuffledHashJoinExec join) {
      return Optional.of(join);
    }
    return node instanceof InputAdapter || node.children().size() != 1
        ? Optional.empty()
        : hashJoinOf(node.children().head());
  }

  private static boolean keepsAllBuildRows(ShuffledHashJoinExec join) {
    JoinType outerOnBuildSide =
        join.buildSide() == BuildLeft$.MODULE$ ? LeftOuter$.MODULE$ : RightOuter$.MODULE$;
    return join.joinType() == FullOuter$.MODULE$ || join.joinType() == outerOnBuildSide;
  }
}
