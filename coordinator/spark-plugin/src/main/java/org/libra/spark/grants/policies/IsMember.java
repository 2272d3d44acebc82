package org.libra.spark.grants.policies;

import java.util.List;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.Cast;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.codegen.CodegenContext;
import org.apache.spark.sql.catalyst.expressions.codegen.ExprCode;
import org.apache.spark.sql.catalyst.trees.TreePattern$;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DataTypes;
import org.libra.spark.common.BuiltInFunctions;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;
import scala.Enumeration;
import scala.Option;
import scala.collection.immutable.Seq;

/**
 * The function {@code is_member(group)}: whether the user of the statement is in this group. Like
 * {@code current_user()}, it is replaced before each execution.
 */
public final class IsMember extends OwnExpression {
  private static final String NAME = "is_member";

  private static final Seq<Enumeration.Value> PATTERNS =
      Plans.seq(List.of(TreePattern$.MODULE$.CURRENT_LIKE()));

  private final Expression group;

  public IsMember(Expression group) {
    this.group = group;
  }

  /** Adds the function to Spark's built-in ones. */
  public static void install() {
    BuiltInFunctions.add(NAME, IsMember.class, IsMember::of);
  }

  private static Expression of(Seq<Expression> arguments) {
    if (arguments.size() != 1) {
      throw Errors.raise(
          "WRONG_NUM_ARGS.WITHOUT_SUGGESTION",
          "42605",
          NAME + " takes the name of one group, but got " + arguments.size() + " arguments");
    }
    return new IsMember(arguments.head());
  }

  /** Returns the name of the group, as a string with the default collation. */
  public Expression group() {
    return new Cast(group, DataTypes.StringType, Option.apply("UTC"));
  }

  @Override
  protected List<Object> fields() {
    return List.of(group);
  }

  @Override
  protected Expression withChild(Expression child) {
    return new IsMember(child);
  }

  @Override
  public Seq<Enumeration.Value> nodePatterns() {
    return PATTERNS;
  }

  @Override
  public DataType dataType() {
    return DataTypes.BooleanType;
  }

  @Override
  public String prettyName() {
    return NAME;
  }

  @Override
  public Object eval(InternalRow row) {
    throw notAllowedHere();
  }

  @Override
  public ExprCode doGenCode(CodegenContext context, ExprCode result) {
    throw notAllowedHere();
  }

  private static RuntimeException notAllowedHere() {
    return Errors.raise(
        "UNSUPPORTED_FEATURE", "0A000", NAME + " is allowed only in queries, views and policies");
  }
}
