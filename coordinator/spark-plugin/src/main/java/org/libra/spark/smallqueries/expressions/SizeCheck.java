package org.libra.spark.smallqueries.expressions;

import java.util.List;
import java.util.function.Consumer;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.codegen.CodeBlock;
import org.apache.spark.sql.catalyst.expressions.codegen.CodegenContext;
import org.apache.spark.sql.catalyst.expressions.codegen.ExprCode;
import org.apache.spark.sql.types.DataType;
import org.libra.spark.common.Plans;
import org.libra.spark.smallqueries.task.GiveUp;
import scala.collection.immutable.IndexedSeq;
import scala.collection.immutable.Seq;

/**
 * Has the value of its child, but makes the task give up if that value is too large. A budget
 * cannot interrupt a call of a function, so the arguments must keep the call short.
 */
public final class SizeCheck extends TaskExpression implements Consumer<Object> {
  private static final long serialVersionUID = 1;

  /**
   * Carries the {@link GiveUp} through the expressions above the check. It is no {@code Exception},
   * because {@code try_to_binary} and the expressions of policies turn each of those into NULL.
   */
  public static final class TooLarge extends Error {
    private static final long serialVersionUID = 1;

    private TooLarge() {
      super(new GiveUp(GiveUp.Reason.LARGE_VALUE));
    }
  }

  private final Expression child;
  private final Integer maxBytes;
  private final DataType type;

  public SizeCheck(Expression child, Integer maxBytes) {
    this.child = child;
    this.maxBytes = maxBytes;
    type = child.dataType();
  }

  @Override
  List<Object> fields() {
    return List.of(child, maxBytes);
  }

  @Override
  public Seq<Expression> children() {
    return Plans.seq(List.of(child));
  }

  @Override
  public Expression withNewChildrenInternal(IndexedSeq<Expression> children) {
    return new SizeCheck(children.head(), maxBytes);
  }

  @Override
  public DataType dataType() {
    return type;
  }

  @Override
  public boolean nullable() {
    return child.nullable();
  }

  @Override
  public boolean nullIntolerant() {
    return true;
  }

  /** Checks a value of the child. */
  @Override
  public void accept(Object value) {
    if (ValueSizes.of(value, type) > maxBytes) {
      throw new TooLarge();
    }
  }

  @Override
  public Object eval(InternalRow row) {
    Object value = child.eval(row);
    accept(value);
    return value;
  }

  @Override
  public ExprCode doGenCode(CodegenContext context, ExprCode result) {
    ExprCode input = child.genCode(context);
    String check = context.addReferenceObj("sizeCheck", this, Consumer.class.getName());
    String call = "if (!(" + input.isNull() + ")) " + check + ".accept(" + input.value() + ");";
    CodeBlock block = new CodeBlock(Plans.seq(List.of(call)), Plans.seq(List.of()));
    return new ExprCode(input.code().$plus(block), input.isNull(), input.value());
  }

  @Override
  public String toString() {
    return child.toString();
  }

  @Override
  public String sql() {
    return child.sql();
  }
}
