package org.libra.spark.smallqueries.expressions;

import java.io.IOException;
import java.io.InputStream;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import org.apache.spark.sql.catalyst.expressions.Alias;
import org.apache.spark.sql.catalyst.expressions.BinaryArithmetic;
import org.apache.spark.sql.catalyst.expressions.BinaryComparison;
import org.apache.spark.sql.catalyst.expressions.Cast;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.expressions.codegen.CodeGenerator;
import org.apache.spark.sql.catalyst.expressions.objects.Invoke;
import org.apache.spark.sql.catalyst.expressions.objects.StaticInvoke;
import org.apache.spark.sql.types.DecimalType;
import org.apache.spark.sql.types.ObjectType;
import org.libra.spark.common.Errors;
import scala.jdk.javaapi.CollectionConverters;

/** Knows the expressions whose time and output are bounded, from {@code expressions.txt}. */
public final class BoundedExpressions {
  /** The sections of the file, which explains them. */
  enum Kind {
    LINEAR,
    GROWING,
    SEPARATED,
    PRODUCT,
    QUADRATIC,
    COUNTED,
    LIKE,
    REGEX,
    EXCLUDED
  }

  /**
   * An entry of the file.
   *
   * @param argument the position of the argument that is a count or a pattern
   */
  record Entry(Kind kind, int argument) {}

  private static final int MAX_COUNT = 1_000;
  private static final Entry UNLISTED = new Entry(Kind.EXCLUDED, 0);
  static final Map<String, Entry> ENTRIES = Errors.orThrow(BoundedExpressions::read);

  /**
   * The expressions that can take a {@link Parameter} in place of a literal, besides comparisons
   * and arithmetic.
   */
  private static final Set<String> TAKE_PARAMETERS =
      Set.of(
          "AddMonths",
          "CaseWhen",
          "Coalesce",
          "DateAdd",
          "DateDiff",
          "DateSub",
          "Greatest",
          "If",
          "In",
          "Least",
          "Substring",
          "TimestampAddInterval");

  private BoundedExpressions() {}

  private static Map<String, Entry> read() throws IOException {
    Map<String, Entry> entries = new HashMap<>();
    try (InputStream file = BoundedExpressions.class.getResourceAsStream("expressions.txt")) {
      String text = new String(file.readAllBytes(), StandardCharsets.UTF_8);
      Kind kind = null;
      for (String word : text.replaceAll("#.*", "").strip().split("\\s+")) {
        if (word.startsWith("[")) {
          kind = Kind.valueOf(word.substring(1, word.length() - 1).toUpperCase(Locale.ROOT));
        } else {
          String[] parts = word.split(":");
          entries.put(parts[0], new Entry(kind, parts.length > 1 ? Integer.parseInt(parts[1]) : 1));
        }
      }
    }
    return Map.copyOf(entries);
  }

  /** Returns why the small path does not take an expression. Its children are not checked. */
  public static Optional<String> objection(Expression expression) {
    if (entryOf(expression).kind() == Kind.EXCLUDED) {
      return Optional.of("The small path does not take the function " + nameOf(expression) + ".");
    }
    return costOf(expression).isAcceptable()
        ? Optional.empty()
        : Optional.of("With its arguments, the function " + nameOf(expression) + " can be slow.");
  }

  private static String nameOf(Expression expression) {
    return expression instanceof StaticInvoke call ? call.functionName() : expression.prettyName();
  }

  static Entry entryOf(Expression expression) {
    Class<?> type = expression.getClass();
    String method = "";
    if (expression instanceof StaticInvoke call) {
      type = call.staticObject();
      method = "." + call.functionName();
    } else if (expression instanceof Invoke call
        && call.targetObject().dataType() instanceof ObjectType target) {
      type = target.cls();
      method = "." + call.functionName();
    }
    boolean isKnownPackage =
        type.getName().startsWith("org.apache.spark.sql.catalyst.")
            || type.getName().startsWith("org.apache.spark.unsafe.")
            || type.getName().startsWith("org.libra.spark.");
    return isKnownPackage
        ? ENTRIES.getOrDefault(type.getSimpleName().replace("$", "") + method, UNLISTED)
        : UNLISTED;
  }

  static CallCost costOf(Expression expression) {
    Entry entry = entryOf(expression);
    if (entry.kind() == Kind.LINEAR) {
      return CallCost.LINEAR;
    }
    List<Expression> arguments = CollectionConverters.asJava(expression.children());
    CallCost growing = new CallCost(arguments.size(), 1);
    return switch (entry.kind()) {
      // Java needs quadratic time to parse a decimal number.
      case GROWING ->
          expression instanceof Cast && expression.dataType() instanceof DecimalType
              ? new CallCost(1, 2)
              : growing;
      case SEPARATED -> growing.times(productOf(arguments.subList(0, 1), null));
      case PRODUCT -> productOf(arguments, null);
      case QUADRATIC -> productOf(arguments, null).times(new CallCost(1, 1));
      case COUNTED, LIKE, REGEX -> costWithConstant(entry, arguments);
      default -> CallCost.UNBOUNDED;
    };
  }

  private static CallCost costWithConstant(Entry entry, List<Expression> arguments) {
    if (!(arguments.get(entry.argument()) instanceof Literal constant)) {
      return CallCost.UNBOUNDED;
    }
    CallCost others = productOf(arguments, constant);
    if (entry.kind() == Kind.COUNTED) {
      double count =
          constant.value() instanceof Number number
              ? Math.abs(number.doubleValue())
              : ValueSizes.of(constant.value(), constant.dataType());
      return count > MAX_COUNT ? CallCost.UNBOUNDED : others.times(new CallCost(count + 1, 0));
    }
    String pattern = String.valueOf(constant.value());
    CallCost matching =
        entry.kind() == Kind.LIKE
            ? CallCost.ofLike(pattern)
            : CallCost.ofRegularExpression(pattern);
    // The cost of matching already has the size of the text, which is the first argument.
    return arguments.get(0) instanceof Literal text
        ? new CallCost(matching.steps(ValueSizes.of(text.value(), text.dataType())), 0)
            .times(others)
        : matching.times(others).times(new CallCost(1, -1));
  }

  /** Returns the product of the sizes of all arguments but one. */
  private static CallCost productOf(List<Expression> arguments, Expression omitted) {
    CallCost cost = new CallCost(1, 0);
    for (Expression argument : arguments) {
      if (argument == omitted || !ValueSizes.canBeLarge(argument.dataType())) {
        continue;
      }
      cost =
          cost.times(
              argument instanceof Literal literal
                  ? new CallCost(Math.max(1, ValueSizes.of(literal.value(), literal.dataType())), 0)
                  : new CallCost(1, 1));
    }
    return cost;
  }

  /**
   * Returns an accepted expression as the small task evaluates it: with {@link Parameter}s in place
   * of literals, and with a {@link SizeCheck} on each argument that could make a call slow.
   */
  public static Expression forTask(Expression parent) {
    // Leave constants unchanged, because some functions evaluate them on the driver.
    if (parent.children().isEmpty() || parent.foldable()) {
      return parent;
    }
    CallCost cost = entryOf(parent) == UNLISTED ? CallCost.LINEAR : costOf(parent);
    boolean takesParameters =
        parent instanceof BinaryComparison
            || parent instanceof BinaryArithmetic
            || parent instanceof Alias
            || TAKE_PARAMETERS.contains(parent.getClass().getSimpleName());
    return parent.mapChildren(child -> argumentForTask(child, cost, takesParameters));
  }

  private static Expression argumentForTask(
      Expression argument, CallCost cost, boolean takesParameters) {
    if (argument instanceof Literal literal) {
      return takesParameters
              && literal.value() instanceof Number number
              && CodeGenerator.isPrimitiveType(literal.dataType())
          ? new Parameter(number, literal.dataType())
          : literal;
    }
    return cost == CallCost.LINEAR || !ValueSizes.canBeLarge(argument.dataType())
        ? forTask(argument)
        : new SizeCheck(forTask(argument), cost.maxArgumentBytes());
  }
}
