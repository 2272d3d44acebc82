package org.libra.spark.common;

import java.util.function.UnaryOperator;
import scala.Function1;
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
