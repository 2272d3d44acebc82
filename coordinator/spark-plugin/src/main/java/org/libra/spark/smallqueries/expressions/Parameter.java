package org.libra.spark.smallqueries.expressions;

import java.util.List;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.expressions.codegen.CodeGenerator;
import org.apache.spark.sql.catalyst.expressions.codegen.CodegenContext;
import org.apache.spark.sql.catalyst.expressions.codegen.ExprCode;
import org.apache.spark.sql.catalyst.expressions.codegen.JavaCode;
import org.apache.spark.sql.types.DataType;

/**
 * A number, date or timestamp that the generated code reads when it starts. Spark writes such a
 * literal into the code, and so compiles a new class for each value.
 */
public final class Parameter extends TaskExpression {
  private static final long serialVersionUID = 1;

  private final Number value;
  private final DataType type;

  public Parameter(Number value, DataType type) {
    this.value = value;
    this.type = type;
  }

  @Override
  List<Object> fields() {
    return List.of(value, type);
  }

  @Override
  public DataType dataType() {
    return type;
  }

  @Override
  public Object eval(InternalRow row) {
    return value;
  }

  @Override
  public ExprCode doGenCode(CodegenContext context, ExprCode result) {
    String primitive = CodeGenerator.javaType(type);
    String boxed = context.addReferenceObj("parameter", value, Number.class.getName());
    String field =
        context.addMutableState(
            primitive,
            "parameter",
            name -> name + " = " + boxed + "." + primitive + "Value();",
            true,
            true);
    return ExprCode.forNonNullValue(JavaCode.global(field, type));
  }

  @Override
  public String toString() {
    return new Literal(value, type).toString();
  }

  @Override
  public String sql() {
    return new Literal(value, type).sql();
  }
}
