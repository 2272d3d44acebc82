package org.libra.spark.common;

import java.util.List;
import java.util.function.UnaryOperator;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import scala.Function1;
import scala.jdk.javaapi.CollectionConverters;
import scala.runtime.AbstractPartialFunction;

/**
 * Adapts a Java lambda to the Scala PartialFunction that Spark's tree transformations take. The
 * lambda returns its argument to leave a node unchanged.
 */
public final class PlanRewrite<T> extends AbstractPartialFunction<T, T> {
  private final UnaryOperator<T> rewrite;

  public PlanRewrite(UnaryOperator<T> rewrite) {
    this.rewrite = rewrite;
  }

  /** Returns all nodes of a plan and of its subqueries. */
  public static List<LogicalPlan> allNodes(LogicalPlan plan) {
    return CollectionConverters.asJava(
        plan.collectWithSubqueries(new PlanRewrite<LogicalPlan>(node -> node)));
  }

  @Override
  public boolean isDefinedAt(T node) {
    return true;
  }

  @Override
  @SuppressWarnings("unchecked")
  public <A extends T, B> B applyOrElse(A node, Function1<A, B> otherwise) {
    return (B) rewrite.apply(node);
  }
}
