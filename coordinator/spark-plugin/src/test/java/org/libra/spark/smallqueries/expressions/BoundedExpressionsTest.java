package org.libra.spark.smallqueries.expressions;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.Set;
import java.util.TreeSet;
import org.apache.spark.sql.catalyst.analysis.FunctionRegistry$;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.RuntimeReplaceable;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import scala.jdk.javaapi.CollectionConverters;

class BoundedExpressionsTest {
  @Test
  void eachBuiltInFunctionIsListedOrExcluded() throws ClassNotFoundException {
    Set<String> missing = new TreeSet<>();
    for (var function :
        CollectionConverters.asJava(FunctionRegistry$.MODULE$.expressions()).values()) {
      Class<?> type =
          Class.forName(function._1().getClassName(), false, getClass().getClassLoader());
      if (Expression.class.isAssignableFrom(type)
          && !RuntimeReplaceable.class.isAssignableFrom(type)
          && !BoundedExpressions.ENTRIES.containsKey(type.getSimpleName())) {
        missing.add(type.getSimpleName());
      }
    }
    assertEquals(Set.of(), missing, "add these to expressions.txt");
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = ' ',
      textBlock =
          """
          ^a.*b$ true
          \\d{4}-\\d{2}-\\d{2} true
          (?i)(red|green|blue)[(*+]+ true
          (a+)+ false
          (a|b){9} false
          (a)\\1 false
          (?=a) false
          .*.*.*.*.*.*.*.*.*.* false
          a?a?a?a?a?a?a?a?a?a?a?a?a?a?a?a?a?a?a?a? false
          """)
  void aRegularExpressionIsAcceptedOnlyIfItsBacktrackingIsBounded(
      String pattern, boolean isAccepted) {
    assertEquals(isAccepted, CallCost.ofRegularExpression(pattern).isAcceptable());
  }
}
