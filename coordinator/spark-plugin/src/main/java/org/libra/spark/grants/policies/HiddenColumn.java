package org.libra.spark.grants.policies;

import java.util.List;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.codegen.CodegenContext;
import org.apache.spark.sql.catalyst.expressions.codegen.ExprCode;
import org.apache.spark.sql.types.DataType;
import org.libra.spark.common.Errors;

/**
 * Stands for a column that the user may not read. If Spark's column pruning does not remove it, the
 * query needs the column, and is refused.
 */
public final class HiddenColumn extends OwnExpression {
  private final String refusal;
  private final DataType type;

  public HiddenColumn(String refusal, DataType type) {
    this.refusal = refusal;
    this.type = type;
  }

  public RuntimeException refuse() {
    return Errors.permissionDenied(refusal);
  }

  @Override
  protected List<Object> fields() {
    return List.of(refusal, type);
  }

  @Override
  protected Expression withChild(Expression child) {
    return this;
  }

  @Override
  public DataType dataType() {
    return type;
  }

  @Override
  public String toString() {
    return "hidden";
  }

  @Override
  public Object eval(InternalRow row) {
    throw refuse();
  }

  @Override
  public ExprCode doGenCode(CodegenContext context, ExprCode result) {
    throw refuse();
  }
}
