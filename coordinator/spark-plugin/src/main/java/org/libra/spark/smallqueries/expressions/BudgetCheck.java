package org.libra.spark.smallqueries.expressions;

import java.util.List;
import java.util.function.BooleanSupplier;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.codegen.CodegenContext;
import org.apache.spark.sql.catalyst.expressions.codegen.ExprCode;
import org.apache.spark.sql.catalyst.expressions.codegen.JavaCode;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DataTypes;

/** A condition that is true, or throws if the thread of the small task must stop. */
public final class BudgetCheck extends TaskExpression {
  private static final long serialVersionUID = 1;

  private static final String CODE =
      "((java.util.function.BooleanSupplier) java.lang.Thread.currentThread()).getAsBoolean()";

  @Override
  List<Object> fields() {
    return List.of();
  }

  @Override
  public DataType dataType() {
    return DataTypes.BooleanType;
  }

  @Override
  public Object eval(InternalRow row) {
    return ((BooleanSupplier) Thread.currentThread()).getAsBoolean();
  }

  @Override
  public ExprCode doGenCode(CodegenContext context, ExprCode result) {
    return ExprCode.forNonNullValue(JavaCode.expression(CODE, DataTypes.BooleanType));
  }

  @Override
  public String prettyName() {
    return "within_budget";
  }
}
