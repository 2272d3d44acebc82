package org.libra.spark.common;

import java.util.List;
import org.apache.spark.sql.catalyst.FunctionIdentifier;
import org.apache.spark.sql.catalyst.analysis.FunctionRegistry;
import org.apache.spark.sql.catalyst.analysis.FunctionRegistry$;
import org.apache.spark.sql.catalyst.expressions.Alias;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.ExpressionInfo;
import org.apache.spark.sql.catalyst.expressions.NamedExpression;
import scala.Function1;
import scala.Option;
import scala.collection.immutable.Seq;

/** Defines the plug-in's SQL functions. */
public final class BuiltInFunctions {
  private BuiltInFunctions() {}

  /**
   * Adds a function to Spark's built-in ones. An injected function would count as a temporary one
   * of each session, which no view may use.
   */
  public static void add(
      String name, Class<?> source, Function1<Seq<Expression>, Expression> builder) {
    FunctionRegistry builtIn = FunctionRegistry$.MODULE$.builtin();
    // Since Spark 4.2, built-in functions have a catalog and a schema.
    FunctionIdentifier other = builtIn.listFunction().head();
    builtIn.registerFunction(
        new FunctionIdentifier(name, other.database(), other.catalog()),
        new ExpressionInfo(source.getName(), name),
        builder);
  }

  /** Gives the result of a function the default name of its column. */
  public static Expression withName(Expression value, String name) {
    Seq<String> none = Plans.seq(List.of());
    return new Alias(value, name, NamedExpression.newExprId(), none, Option.empty(), none);
  }
}
