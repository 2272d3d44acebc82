package org.libra.spark.metadata;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Objects;
import org.apache.spark.sql.connector.expressions.Expression;
import org.apache.spark.sql.connector.expressions.GeneralScalarExpression;
import org.apache.spark.sql.connector.expressions.Literal;
import org.apache.spark.sql.connector.expressions.NamedReference;
import org.apache.spark.sql.connector.expressions.filter.Predicate;
import org.apache.spark.sql.types.DataTypes;

/**
 * Turns the conditions of a query into a pattern of {@link CatalogSearch}, for one column of names.
 * The pattern selects at least the names that meet the conditions, and Spark checks them again.
 */
record NamePatterns(String column) {
  /** Returns null if the conditions allow any name. */
  String of(List<Predicate> conditions) {
    return conditions.stream()
        .map(this::of)
        .filter(Objects::nonNull)
        .min(Comparator.comparing(pattern -> pattern.matches("(?s)(.*[^\\\\])?%.*")))
        .orElse(null);
  }

  private String of(Predicate condition) {
    List<Expression> operands = List.of(condition.children());
    if (condition.name().matches("AND|OR")) {
      List<Predicate> sides = operands.stream().map(Predicate.class::cast).toList();
      List<String> patterns = sides.stream().map(this::of).toList();
      return condition.name().equals("AND")
          ? of(sides)
          : patterns.stream().anyMatch(Objects::isNull) ? null : String.join("|", patterns);
    }
    String form =
        switch (condition.name()) {
          case "=", "IN" -> "%s";
          case "STARTS_WITH" -> "%s%%";
          case "ENDS_WITH" -> "%%%s";
          case "CONTAINS" -> "%%%s%%";
          default -> null;
        };
    if (form == null || !isColumn(operands.get(0))) {
      return null;
    }
    List<String> alternatives = new ArrayList<>();
    for (Expression operand : operands.subList(1, operands.size())) {
      // A pattern cannot express an empty name, or a backslash before the next alternative.
      if (!(operand instanceof Literal<?> text
          && text.dataType().equals(DataTypes.StringType)
          && text.value() != null
          && text.value().toString().matches("[^\\\\]+"))) {
        return null;
      }
      alternatives.add(form.formatted(text.value().toString().replaceAll("[%_|.]", "\\\\$0")));
    }
    return String.join("|", alternatives);
  }

  /** Patterns ignore case, so a change of case does not matter. */
  private boolean isColumn(Expression operand) {
    return operand instanceof GeneralScalarExpression call && call.name().matches("LOWER|UPPER")
        ? isColumn(call.children()[0])
        : operand instanceof NamedReference reference && reference.describe().equals(column);
  }
}
