package org.libra.spark.common;

import org.apache.spark.sql.catalyst.FunctionIdentifier;
import org.apache.spark.sql.catalyst.analysis.FunctionRegistry;
import org.apache.spark.sql.catalyst.analysis.FunctionRegistry$;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.ExpressionInfo;
import scala.Function1;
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
    addTo(FunctionRegistry$.MODULE$.builtin(), name, source, builder);
  }

  /** Adds or replaces a built-in function in one registry, such as that of a session. */
  public static void addTo(
      FunctionRegistry registry,
      String name,
      Class<?> source,
      Function1<Seq<Expression>, Expression> builder) {
    // Since Spark 4.2, built-in functions have a catalog and a schema.
    FunctionIdentifier other = FunctionRegistry$.MODULE$.builtin().listFunction().head();
    registry.registerFunction(
        new FunctionIdentifier(name, other.database(), other.catalog()),
        new ExpressionInfo(source.getName(), name),
        builder);
  }
}
