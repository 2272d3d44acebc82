package org.libra.spark.smallqueries.expressions;

import java.util.List;
import java.util.Optional;
import java.util.function.Consumer;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.CommonExpressionDef;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.expressions.RuntimeReplaceable;
import org.apache.spark.sql.catalyst.expressions.SubqueryExpression;
import org.apache.spark.sql.catalyst.expressions.WindowFrame;
import org.apache.spark.sql.catalyst.expressions.WindowSpecDefinition;
import org.apache.spark.sql.catalyst.expressions.With;
import org.apache.spark.sql.catalyst.expressions.aggregate.HyperLogLogPlusPlus;
import org.apache.spark.sql.catalyst.plans.logical.LocalRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.smallqueries.expressions.BoundedExpressions.Kind;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Bounds the work of Spark's optimizer, which evaluates constants and local data on the driver.
 * There no {@link SizeCheck} can act, so this class estimates the size of each value from above.
 */
public final class DriverCost {
  /** The most expressions that a small query can have, each use of a column included. */
  public static final int MAX_EXPRESSIONS = 20_000;

  private static final double MAX_STEPS = 1 << 27;

  /** Below this error, the state of {@code approx_count_distinct} has thousands of columns. */
  private static final double MIN_RELATIVE_ERROR = 0.01;

  private static final String TOO_COSTLY = "The query could compute large values from constants.";

  private final Consumer<LogicalPlan> subqueryCheck;
  private int expressions;
  private double rows = 1;
  private double stepsPerRow;

  /** The largest value that a column of the operators so far can have, in bytes. */
  private double columnBytes;

  private double nextColumnBytes;

  /**
   * Creates the estimate for one query.
   *
   * @param subqueryCheck must pass the operators of a subquery to {@link #add}
   */
  public DriverCost(Consumer<LogicalPlan> subqueryCheck) {
    this.subqueryCheck = subqueryCheck;
  }

  /** Returns why the driver should not evaluate an expression on some partitions or files. */
  public static Optional<String> objection(Expression expression) {
    DriverCost cost =
        new DriverCost(
            subquery -> {
              throw new NotSmall("The expression has a subquery.");
            });
    return NotSmall.reasonOf(() -> cost.bytesOf(expression));
  }

  /** Adds an operator, after all operators below it. Throws {@link NotSmall}. */
  public void add(LogicalPlan operator) {
    if (operator instanceof LocalRelation local) {
      rows += local.data().size();
      StructType schema = local.schema();
      for (InternalRow row : CollectionConverters.asJava(local.data())) {
        nextColumnBytes = Math.max(nextColumnBytes, ValueSizes.of(row, schema));
      }
    }
    CollectionConverters.asJava(operator.expressions()).forEach(this::bytesOf);
    columnBytes = nextColumnBytes;
  }

  /** Checks an expression, and returns the largest size of its value. */
  private double bytesOf(Expression expression) {
    if (++expressions > MAX_EXPRESSIONS) {
      throw new NotSmall("The query has too many expressions.");
    } else if (expression instanceof RuntimeReplaceable replaceable) {
      return bytesOf(replaceable.replacement());
    } else if (expression instanceof Literal literal) {
      return ValueSizes.of(literal.value(), literal.dataType());
    } else if (expression instanceof With with) {
      CollectionConverters.asJava(with.defs()).forEach(this::bytesOf);
      return bytesOf(with.child());
    } else if (expression instanceof SubqueryExpression subquery) {
      subqueryCheck.accept(subquery.plan());
      return columnBytes;
    } else if (expression instanceof HyperLogLogPlusPlus count
        && count.relativeSD() < MIN_RELATIVE_ERROR) {
      throw new NotSmall(TOO_COSTLY);
    }
    double bytes = bytesOfCall(expression);
    if (expression instanceof CommonExpressionDef) {
      columnBytes = Math.max(columnBytes, bytes);
    }
    if (expression.children().nonEmpty()) {
      // Generators and aggregates make columns without an alias.
      nextColumnBytes = Math.max(nextColumnBytes, bytes);
    }
    return bytes;
  }

  private double bytesOfCall(Expression call) {
    List<Expression> arguments = CollectionConverters.asJava(call.children());
    double sum = 0;
    double largest = arguments.isEmpty() ? columnBytes : 0;
    double largestVariable = 0;
    for (Expression argument : arguments) {
      double bytes = bytesOf(argument);
      sum += bytes;
      largest = Math.max(largest, bytes);
      largestVariable = Math.max(largestVariable, argument instanceof Literal ? 0 : bytes);
    }
    Kind kind = BoundedExpressions.entryOf(call).kind();
    boolean needsConstant = kind == Kind.COUNTED || kind == Kind.LIKE || kind == Kind.REGEX;
    Expression folded = needsConstant ? withFoldedConstant(call) : call;
    BoundedExpressions.objection(folded).ifPresent(NotSmall::raise);
    double bytes =
        switch (kind) {
          case LINEAR -> largest;
          case GROWING -> 2 * sum + arguments.size();
          default -> BoundedExpressions.costOf(folded).steps(largestVariable);
        };
    if (kind != Kind.LINEAR || !arguments.isEmpty()) {
      stepsPerRow += Math.max(bytes, BoundedExpressions.costOf(folded).steps(largestVariable));
    }
    if (stepsPerRow * rows > MAX_STEPS) {
      throw new NotSmall(TOO_COSTLY);
    }
    return hasFixedSize(call) ? 0 : bytes;
  }

  private static boolean hasFixedSize(Expression expression) {
    // The parts of a window's definition have no type.
    return expression instanceof WindowSpecDefinition
        || expression instanceof WindowFrame
        || !ValueSizes.canBeLarge(expression.dataType());
  }

  /** Evaluates a count or a pattern such as {@code '%' || 'a' || '%'}, which has been checked. */
  private static Expression withFoldedConstant(Expression call) {
    Expression constant = call.children().apply(BoundedExpressions.entryOf(call).argument());
    return constant.foldable() && !(constant instanceof Literal)
        ? call.mapChildren(it -> it == constant ? new Literal(it.eval(null), it.dataType()) : it)
        : call;
  }
}
