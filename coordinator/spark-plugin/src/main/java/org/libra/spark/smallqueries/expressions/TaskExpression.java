package org.libra.spark.smallqueries.expressions;

import java.io.Serializable;
import java.util.List;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.libra.spark.common.Plans;
import scala.collection.immutable.IndexedSeq;
import scala.collection.immutable.Seq;

/** What Scala generates for the case class of an expression. By default, it has no children. */
public abstract class TaskExpression extends Expression implements Serializable {
  private static final long serialVersionUID = 1;

  /** Returns the arguments of the public constructor, which Spark calls to copy an expression. */
  abstract List<Object> fields();

  @Override
  public Seq<Expression> children() {
    return Plans.seq(List.of());
  }

  @Override
  public Expression withNewChildrenInternal(IndexedSeq<Expression> children) {
    return this;
  }

  @Override
  public boolean nullable() {
    return false;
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
    return canEqual(other) && fields().equals(((TaskExpression) other).fields());
  }

  @Override
  public final int hashCode() {
    return fields().hashCode();
  }
}
