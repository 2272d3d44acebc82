package org.libra.spark.policies;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.spark.sql.catalyst.expressions.Alias;
import org.apache.spark.sql.catalyst.expressions.And;
import org.apache.spark.sql.catalyst.expressions.AttributeReference;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.GetStructField;
import org.apache.spark.sql.catalyst.expressions.NamedExpression;
import org.apache.spark.sql.catalyst.plans.logical.Filter;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.Project;
import org.libra.spark.common.PlanRewrite;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.Policy;
import org.libra.spark.nodes.HiddenColumn;
import org.libra.spark.nodes.PolicyBarrier;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Moves what cannot fail below each {@link PolicyBarrier}, so that Spark still prunes partitions
 * and fields, and pushes filters down. The rule only saves time: a session may exclude it.
 */
final class OptimizeBarriers implements PlanRule {

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    if (!Grants.current().hasPolicies()) {
      return plan;
    }
    return plan.transformDown(new PlanRewrite<LogicalPlan>(OptimizeBarriers::optimize));
  }

  private static LogicalPlan optimize(LogicalPlan node) {
    if (node instanceof Filter filter && filter.child() instanceof PolicyBarrier barrier) {
      return pushConditions(filter, barrier);
    }
    if (node instanceof Project project && project.child() instanceof PolicyBarrier barrier) {
      return pushFields(project, barrier);
    }
    // Masks alone hide no rows. Without the barrier, dynamic partition pruning works too.
    if (node instanceof PolicyBarrier barrier
        && barrier.policies().stream().noneMatch(it -> it.kind() == Policy.Kind.ROW_FILTER)
        && hiddenColumn(barrier).isEmpty()) {
      return barrier.child();
    }
    return node;
  }

  /** Returns a hidden column that Spark has not pruned. */
  static Optional<HiddenColumn> hiddenColumn(PolicyBarrier barrier) {
    return Plans.allNodes(barrier).stream()
        .flatMap(node -> CollectionConverters.asJava(node.expressions()).stream())
        .map(it -> it.find(HiddenColumn.class::isInstance))
        .filter(Option::isDefined)
        .map(it -> (HiddenColumn) it.get())
        .findFirst();
  }

  private static LogicalPlan pushConditions(Filter filter, PolicyBarrier barrier) {
    Map<Boolean, List<Expression>> parts =
        conjuncts(filter.condition()).collect(Collectors.partitioningBy(SafeExpressions::isSafe));
    if (parts.get(true).isEmpty()) {
      return filter;
    }
    return filtered(
        parts.get(false), barrier.withChild(filtered(parts.get(true), barrier.child())));
  }

  private static Stream<Expression> conjuncts(Expression condition) {
    return condition instanceof And and
        ? Stream.concat(conjuncts(and.left()), conjuncts(and.right()))
        : Stream.of(condition);
  }

  private static LogicalPlan filtered(List<Expression> conditions, LogicalPlan child) {
    return conditions.stream()
        .reduce(And::new)
        .<LogicalPlan>map(it -> new Filter(it, child))
        .orElse(child);
  }

  /** Extracts the fields of structs below the barrier, so that Spark reads only these. */
  private static LogicalPlan pushFields(Project project, PolicyBarrier barrier) {
    Map<Expression, Alias> fields = new LinkedHashMap<>();
    LogicalPlan above =
        project.transformExpressionsDown(
            new PlanRewrite<Expression>(
                it ->
                    it instanceof GetStructField && isFieldOf(it, barrier)
                        ? fields
                            .computeIfAbsent(
                                it,
                                field -> Plans.alias(field, "field", NamedExpression.newExprId()))
                            .toAttribute()
                        : it));
    if (fields.isEmpty()) {
      return project;
    }
    List<NamedExpression> columns = new ArrayList<>(CollectionConverters.asJava(barrier.output()));
    columns.addAll(fields.values());
    LogicalPlan below = barrier.withChild(new Project(Plans.seq(columns), barrier.child()));
    return above.withNewChildren(Plans.seq(List.of(below)));
  }

  private static boolean isFieldOf(Expression expression, PolicyBarrier barrier) {
    return expression instanceof GetStructField field
        ? isFieldOf(field.child(), barrier)
        : expression instanceof AttributeReference column && barrier.outputSet().contains(column);
  }
}
