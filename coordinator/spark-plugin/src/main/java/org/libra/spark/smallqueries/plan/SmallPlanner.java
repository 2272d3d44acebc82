package org.libra.spark.smallqueries.plan;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.spark.sql.catalyst.expressions.And;
import org.apache.spark.sql.catalyst.expressions.BloomFilterMightContain;
import org.apache.spark.sql.catalyst.expressions.Descending$;
import org.apache.spark.sql.catalyst.expressions.DynamicPruningExpression;
import org.apache.spark.sql.catalyst.expressions.DynamicPruningSubquery;
import org.apache.spark.sql.catalyst.expressions.ExprId;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.IsNull;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.expressions.NamedExpression;
import org.apache.spark.sql.catalyst.expressions.NullsLast$;
import org.apache.spark.sql.catalyst.expressions.Or;
import org.apache.spark.sql.catalyst.expressions.ScalarSubquery;
import org.apache.spark.sql.catalyst.expressions.SortOrder;
import org.apache.spark.sql.catalyst.expressions.aggregate.AggregateExpression;
import org.apache.spark.sql.catalyst.expressions.aggregate.AggregateMode;
import org.apache.spark.sql.catalyst.expressions.aggregate.Complete$;
import org.apache.spark.sql.catalyst.expressions.aggregate.Final$;
import org.apache.spark.sql.catalyst.expressions.aggregate.Partial$;
import org.apache.spark.sql.catalyst.optimizer.BuildLeft$;
import org.apache.spark.sql.catalyst.optimizer.BuildRight$;
import org.apache.spark.sql.catalyst.optimizer.BuildSide;
import org.apache.spark.sql.catalyst.plans.InnerLike;
import org.apache.spark.sql.catalyst.plans.JoinType;
import org.apache.spark.sql.catalyst.plans.LeftAnti$;
import org.apache.spark.sql.catalyst.plans.RightOuter$;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.CollectLimitExec;
import org.apache.spark.sql.execution.ExpandExec;
import org.apache.spark.sql.execution.FileSourceScanExec;
import org.apache.spark.sql.execution.FilterExec;
import org.apache.spark.sql.execution.GenerateExec;
import org.apache.spark.sql.execution.GlobalLimitExec;
import org.apache.spark.sql.execution.LocalLimitExec;
import org.apache.spark.sql.execution.QueryExecution$;
import org.apache.spark.sql.execution.RangeExec;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.TakeOrderedAndProjectExec;
import org.apache.spark.sql.execution.UnionExec;
import org.apache.spark.sql.execution.aggregate.BaseAggregateExec;
import org.apache.spark.sql.execution.joins.BaseJoinExec;
import org.apache.spark.sql.execution.joins.BroadcastHashJoinExec;
import org.apache.spark.sql.execution.joins.BroadcastNestedLoopJoinExec;
import org.apache.spark.sql.execution.joins.HashJoin;
import org.apache.spark.sql.execution.joins.ShuffledHashJoinExec;
import org.apache.spark.sql.execution.joins.SortMergeJoinExec;
import org.apache.spark.sql.execution.window.WindowExec;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.smallqueries.expressions.BoundedExpressions;
import org.libra.spark.smallqueries.expressions.BudgetCheck;
import org.libra.spark.smallqueries.plan.OnePartitionExec.Mode;
import scala.Option;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Rewrites the physical plan of one query, before its preparation, so that each operator has one
 * partition and Spark adds no exchange. A {@link BudgetCheck} follows each operator that can return
 * many rows without reading any.
 */
public final class SmallPlanner {
  private final SparkSession session;
  private final SharedReaders readers;
  private final Map<ExprId, SparkPlan> plannedSubqueries;
  private final Map<ExprId, Expression> smallSubqueries = new HashMap<>();

  /**
   * Creates the planner of one query.
   *
   * @param plannedSubqueries the physical plan of each scalar subquery, at any depth
   */
  public SmallPlanner(
      SparkSession session, SharedReaders readers, Map<ExprId, SparkPlan> plannedSubqueries) {
    this.session = session;
    this.readers = readers;
    this.plannedSubqueries = plannedSubqueries;
  }

  /** Returns whether a condition only saves work. The small path omits such a condition. */
  public static boolean isRuntimeFilter(Expression condition) {
    return condition instanceof DynamicPruningSubquery
        || condition instanceof BloomFilterMightContain;
  }

  /** Returns whether an operator is the join of a NOT IN, whose subquery the small path copies. */
  public static boolean readsRightSideTwice(SparkPlan normal) {
    return normal instanceof BroadcastHashJoinExec join && join.isNullAwareAntiJoin();
  }

  /** Returns the prepared plan of an inner query, for {@link SmallQueryExec#collect}. */
  public SparkPlan prepare(SparkPlan normal) {
    return SmallStageExec.replaceStages(
        QueryExecution$.MODULE$.prepareExecutedPlan(session, rewrite(normal)));
  }

  /** Returns the plan for one task. All operators and expressions must be accepted ones. */
  public SparkPlan rewrite(SparkPlan normal) {
    if (normal.children().isEmpty()) {
      return checked(source(normal));
    }
    SparkPlan node =
        withoutPartialAggregate(normal)
            .mapChildren(this::rewrite)
            .mapExpressions(it -> withSmallSubqueries(BoundedExpressions.forTask(it)));
    if (node instanceof BaseJoinExec join) {
      return join(join);
    } else if (node instanceof UnionExec) {
      return onePartition(node, Mode.CONCATENATE);
    } else if (node instanceof FilterExec filter
        && filter.child() instanceof FilterExec below
        && below.condition() instanceof BudgetCheck) {
      return new FilterExec(new And(below.condition(), filter.condition()), below.child());
    } else if (node instanceof LocalLimitExec limit) {
      // The generated code of Spark's own limits differs for each query.
      return new CollectLimitExec(limit.limit(), limit.child(), 0);
    } else if (node instanceof GlobalLimitExec limit) {
      return new CollectLimitExec(limit.limit(), limit.child(), limit.offset());
    }
    SparkPlan child = node.children().head();
    if (!child.outputPartitioning().satisfies(node.requiredChildDistribution().head())) {
      node = node.mapChildren(it -> onePartition(it, Mode.KEEP));
    }
    boolean canReturnManyRows =
        node instanceof GenerateExec
            || node instanceof ExpandExec
            || node instanceof WindowExec
            || (node instanceof BaseAggregateExec aggregate
                && aggregate.groupingExpressions().nonEmpty()
                && hasOnly(aggregate, Complete$.MODULE$));
    return canReturnManyRows ? checked(node) : node;
  }

  private SparkPlan source(SparkPlan leaf) {
    if (leaf instanceof RangeExec range) {
      SparkPlan unsplit =
          new RangeExec(CaseClass.copy(range.range(), "numSlices", Option.apply(1)));
      return onePartition(unsplit, Mode.CONCATENATE);
    }
    if (leaf instanceof FileSourceScanExec scan
        && scan.partitionFilters().exists(SmallPlanner::isRuntimeFilter)) {
      // For any filter that it has not yet seen, Delta Lake would search its log again.
      List<Expression> others =
          CollectionConverters.asJava(scan.partitionFilters()).stream()
              .filter(it -> !isRuntimeFilter(it))
              .toList();
      return source(CaseClass.copy(scan, "partitionFilters", Plans.seq(others)));
    }
    // A scan keeps its literals, because it prunes partitions and row groups with them.
    return onePartition(leaf.mapExpressions(this::withSmallSubqueries), Mode.CONCATENATE);
  }

  private SparkPlan onePartition(SparkPlan child, Mode mode) {
    return new OnePartitionExec(child, mode, readers);
  }

  private static SparkPlan checked(SparkPlan child) {
    return new FilterExec(new BudgetCheck(), child);
  }

  private Expression withSmallSubqueries(Expression expression) {
    if (expression instanceof DynamicPruningSubquery) {
      return new DynamicPruningExpression(Literal.TrueLiteral());
    } else if (isRuntimeFilter(expression)) {
      return Literal.TrueLiteral();
    } else if (!(expression instanceof ScalarSubquery subquery)) {
      return expression.mapChildren(this::withSmallSubqueries);
    } else {
      ExprId id = subquery.exprId();
      if (!smallSubqueries.containsKey(id)) {
        SparkPlan prepared = prepare(plannedSubqueries.get(id));
        var plan = new SmallSubqueryExec("scalar-subquery#" + id.id(), prepared);
        smallSubqueries.put(id, new org.apache.spark.sql.execution.ScalarSubquery(plan, id));
      }
      return smallSubqueries.get(id);
    }
  }

  /** Merges the two halves of an aggregation, which Spark has planned around a shuffle. */
  private static SparkPlan withoutPartialAggregate(SparkPlan node) {
    if (!(node instanceof BaseAggregateExec last
        && node.children().head() instanceof BaseAggregateExec first
        && first.getClass() == last.getClass()
        && first.requiredChildDistributionExpressions().isEmpty()
        && last.requiredChildDistributionExpressions().isDefined()
        && hasOnly(first, Partial$.MODULE$)
        && hasOnly(last, Final$.MODULE$)
        && first.aggregateExpressions().size() == last.aggregateExpressions().size()
        && first.groupingExpressions().size() == last.groupingExpressions().size())) {
      return node;
    }
    List<AggregateExpression> functions =
        CollectionConverters.asJava(first.aggregateExpressions()).stream()
            .map(it -> CaseClass.copy(it, "mode", Complete$.MODULE$))
            .toList();
    return CaseClass.copy(
        node,
        Map.of(
            "requiredChildDistributionExpressions", Option.empty(),
            "groupingExpressions", first.groupingExpressions(),
            "aggregateExpressions", Plans.seq(functions),
            "initialInputBufferOffset", 0,
            "child", ((SparkPlan) first).children().head()));
  }

  private static boolean hasOnly(BaseAggregateExec aggregate, AggregateMode mode) {
    return aggregate.aggregateExpressions().forall(it -> it.mode() == mode);
  }

  private SparkPlan join(BaseJoinExec join) {
    SparkPlan left = ((SparkPlan) join).children().head();
    SparkPlan right = ((SparkPlan) join).children().last();
    Option<Expression> condition = checkedForEachPair(join.condition());
    if (readsRightSideTwice((SparkPlan) join)) {
      return nullAwareAntiJoin(join, left, right);
    } else if (join instanceof SortMergeJoinExec merge) {
      return CaseClass.copy(merge, "condition", condition)
          .mapChildren(it -> onePartition(it, Mode.KEEP));
    } else if (join instanceof HashJoin hash) {
      return new ShuffledHashJoinExec(
          join.leftKeys(),
          join.rightKeys(),
          join.joinType(),
          hash.buildSide(),
          condition,
          onePartition(left, Mode.KEEP),
          onePartition(right, Mode.KEEP),
          false);
    }
    JoinType type = join.joinType();
    boolean buildsLeft =
        join instanceof BroadcastNestedLoopJoinExec loop
            && loop.buildSide() == BuildLeft$.MODULE$
            && (type instanceof InnerLike || type == RightOuter$.MODULE$);
    return loopJoin(type, buildsLeft, condition, left, right);
  }

  private static Option<Expression> checkedForEachPair(Option<Expression> condition) {
    Expression check = new BudgetCheck();
    return Option.apply(condition.isEmpty() ? check : new And(check, condition.get()));
  }

  /** A hash join on a constant key is a nested loop, and needs no broadcast. */
  private SparkPlan loopJoin(
      JoinType type,
      boolean buildsLeft,
      Option<Expression> condition,
      SparkPlan left,
      SparkPlan right) {
    Seq<Expression> key = Plans.seq(List.of(Literal.TrueLiteral()));
    BuildSide side = buildsLeft ? BuildLeft$.MODULE$ : BuildRight$.MODULE$;
    return new ShuffledHashJoinExec(
        key,
        key,
        type,
        side,
        condition,
        onePartition(left, buildsLeft ? Mode.REVERSE : Mode.KEEP),
        onePartition(right, buildsLeft ? Mode.KEEP : Mode.REVERSE),
        false);
  }

  /**
   * NOT IN drops a row if it equals a value of the subquery, or if one of the two is null. For the
   * second test, one value of the subquery is enough: a null if there is one.
   */
  private SparkPlan nullAwareAntiJoin(BaseJoinExec join, SparkPlan left, SparkPlan right) {
    SparkPlan unequal =
        new ShuffledHashJoinExec(
            join.leftKeys(),
            join.rightKeys(),
            LeftAnti$.MODULE$,
            BuildRight$.MODULE$,
            Option.empty(),
            onePartition(left, Mode.KEEP),
            onePartition(right, Mode.KEEP),
            false);
    Expression isRightNull = new IsNull(join.rightKeys().head());
    SortOrder nullsFirst =
        new SortOrder(isRightNull, Descending$.MODULE$, NullsLast$.MODULE$, Plans.seq(List.of()));
    SparkPlan oneValue =
        new TakeOrderedAndProjectExec(
            1,
            Plans.seq(List.of(nullsFirst)),
            Plans.seq(List.<NamedExpression>copyOf(CollectionConverters.asJava(right.output()))),
            right.clone(),
            0);
    Expression isEitherNull = new Or(new IsNull(join.leftKeys().head()), isRightNull);
    return loopJoin(LeftAnti$.MODULE$, false, Option.apply(isEitherNull), unequal, oneValue);
  }
}
