package org.libra.spark.grants.policies;

import java.util.List;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.libra.spark.common.Plans;
import scala.collection.immutable.IndexedSeq;
import scala.collection.immutable.Seq;

/** What Scala generates for the case class of an expression. */
public abstract class OwnExpression extends Expression {
  /** Returns the arguments of the public constructor, which Spark calls to copy an expression. */
  protected abstract List<Object> fields();

  /** Returns a copy with another child. No such expression has more than one. */
  protected abstract Expression withChild(Expression child);

  @Override
  public final Seq<Expression> children() {
    return Plans.seq(
        fields().stream()
            .filter(Expression.class::isInstance)
            .map(Expression.class::cast)
            .toList());
  }

  @Override
  public final Expression withNewChildrenInternal(IndexedSeq<Expression> children) {
    return children.isEmpty() ? this : withChild(children.head());
  }

  @Override
  public final boolean nullable() {
    return true;
  }

  @Override
  public final int productArity() {
    return fields().size();
  }

  @Override
  public final Object productElement(int index) {
    return fields().get(index);
  }

  @Override
  public final boolean canEqual(Object other) {
    return getClass().isInstance(other);
  }

  @Override
  public final boolean equals(Object other) {
    return canEqual(other) && fields().equals(((OwnExpression) other).fields());
  }

  @Override
  public final int hashCode() {
    return fields().hashCode();
  }
}
