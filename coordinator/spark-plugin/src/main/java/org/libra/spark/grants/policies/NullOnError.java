package org.libra.spark.grants.policies;

import java.io.Serializable;
import java.util.List;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.ConditionalExpression;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.If;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.expressions.TryEval;
import org.apache.spark.sql.catalyst.expressions.codegen.CodegenContext;
import org.apache.spark.sql.catalyst.expressions.codegen.ExprCode;
import org.apache.spark.sql.types.DataType;
import org.libra.spark.common.Plans;
import scala.collection.immutable.Seq;

/**
 * Gives NULL if its child fails. A policy sees clear values, so its errors could print them.
 *
 * <p>Spark's own {@code TryEval} is not enough: Spark computes a repeated subexpression outside of
 * it. It never does that for the branch of a conditional expression.
 */
public final class NullOnError extends OwnExpression
    implements ConditionalExpression, Serializable {
  private static final long serialVersionUID = 1;

  private final transient Expression child;
  private final transient Expression builtIn;

  public NullOnError(Expression child) {
    this.child = child;
    builtIn =
        new TryEval(new If(Literal.TrueLiteral(), child, new Literal(null, child.dataType())));
  }

  /** Serializes this as Spark's own expressions, so that executors do not need the plug-in. */
  private Object writeReplace() {
    return builtIn;
  }

  @Override
  protected List<Object> fields() {
    return List.of(child);
  }

  @Override
  protected Expression withChild(Expression newChild) {
    return new NullOnError(newChild);
  }

  @Override
  public DataType dataType() {
    return child.dataType();
  }

  @Override
  public String prettyName() {
    return "null_on_error";
  }

  @Override
  public Object eval(InternalRow row) {
    return builtIn.eval(row);
  }

  @Override
  public ExprCode doGenCode(CodegenContext context, ExprCode result) {
    return builtIn.doGenCode(context, result);
  }

  @Override
  public Seq<Expression> alwaysEvaluatedInputs() {
    return Plans.seq(List.of());
  }

  @Override
  public ConditionalExpression withNewAlwaysEvaluatedInputs(Seq<Expression> inputs) {
    return this;
  }

  @Override
  public Seq<Seq<Expression>> branchGroups() {
    return Plans.seq(List.of());
  }
}
