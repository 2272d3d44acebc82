package org.libra.spark.smallqueries.expressions;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.regex.Pattern;

/**
 * Bounds the steps and the output bytes of one call of a function: {@code factor * n ^ degree},
 * where n is the size in bytes of the largest argument that is no literal.
 */
record CallCost(double factor, int degree) {
  /** The cost of a function whose arguments need no limit. */
  static final CallCost LINEAR = new CallCost(0, 1);

  static final CallCost UNBOUNDED = new CallCost(Double.POSITIVE_INFINITY, 1);

  /** One call of this many steps takes some tens of milliseconds. */
  private static final double MAX_STEPS = 1 << 24;

  private static final int MAX_ARGUMENT_BYTES = 1 << 20;

  /** With a lower limit, nearly each query would give up. */
  private static final int MIN_ARGUMENT_BYTES = 32;

  /** Back references, quoted text, control characters, look-arounds, and most flags. */
  private static final Pattern UNKNOWN_SYNTAX = Pattern.compile("\\\\[1-9kQc]|\\(\\?(?!:|i\\))");

  private static final Pattern SHORT_FIXED_COUNT = Pattern.compile("\\{\\d\\d?}");

  double steps(double argumentBytes) {
    return factor * Math.pow(Math.max(1, argumentBytes), degree);
  }

  int maxArgumentBytes() {
    return (int) Math.min(MAX_ARGUMENT_BYTES, Math.pow(MAX_STEPS / factor, 1.0 / degree));
  }

  boolean isAcceptable() {
    return steps(MIN_ARGUMENT_BYTES) <= MAX_STEPS;
  }

  CallCost times(CallCost other) {
    return new CallCost(factor * other.factor, degree + other.degree);
  }

  /**
   * Returns the cost of a LIKE. The matcher tries each position for each wildcard, except for a
   * trailing one.
   */
  static CallCost ofLike(String pattern) {
    int wildcards = 0;
    for (int i = 0; i < pattern.length() - 1; i++) {
      wildcards += pattern.charAt(i) == '%' ? 1 : 0;
    }
    return ofChoices(Math.max(1, wildcards), pattern.length());
  }

  /** Accepts no repeated group, because the backtracking of such a group can be exponential. */
  static CallCost ofRegularExpression(String pattern) {
    if (UNKNOWN_SYNTAX.matcher(pattern).find()) {
      return UNBOUNDED;
    }
    // The start of the match is the first choice of a position.
    int positions = 1;
    double ways = pattern.length();
    Deque<Integer> outerAlternatives = new ArrayDeque<>();
    int alternatives = 1;
    boolean isInClass = false;
    for (int i = 0; i < pattern.length(); i++) {
      char symbol = pattern.charAt(i);
      if (symbol == '\\') {
        i++;
      } else if (isInClass || symbol == '[') {
        isInClass = symbol != ']';
      } else if (symbol == '(') {
        outerAlternatives.push(alternatives);
        alternatives = 1;
      } else if (symbol == ')' && !outerAlternatives.isEmpty()) {
        ways *= alternatives;
        alternatives = outerAlternatives.pop();
      } else if (symbol == '|') {
        alternatives++;
      } else if (symbol == '?') {
        ways *= 2;
      } else if ("*+{".indexOf(symbol) >= 0) {
        if (i > 0 && pattern.charAt(i - 1) == ')') {
          return UNBOUNDED;
        }
        boolean isFixed =
            SHORT_FIXED_COUNT.matcher(pattern).region(i, pattern.length()).lookingAt();
        positions += isFixed ? 0 : 1;
      }
    }
    return outerAlternatives.isEmpty() ? ofChoices(positions, ways * alternatives) : UNBOUNDED;
  }

  /** There are about {@code n ^ k / k!} ways to choose k ascending positions in a text. */
  private static CallCost ofChoices(int positions, double ways) {
    double factor = Math.max(1, ways);
    for (int i = 2; i <= Math.min(positions, 8); i++) {
      factor /= i;
    }
    return new CallCost(factor, positions);
  }
}
