package org.libra.spark.scheduling.diagnostics;

import com.sun.management.HotSpotDiagnosticMXBean;
import java.lang.management.ManagementFactory;
import java.util.ArrayDeque;
import java.util.Deque;
import org.apache.commons.lang3.StringUtils;
import org.apache.spark.sql.catalyst.parser.ParserInterface;
import org.libra.spark.common.Errors;
import org.libra.spark.common.SqlTokens;
import org.libra.spark.compat.ForwardingProxy;

/**
 * Refuses a text whose brackets and CASE expressions are nested too deeply for the stack, before
 * any parser gets it. At each level a parser looks ahead to the level's end, and it caches what it
 * has seen. So it would use much time and heap before its stack overflows.
 */
public final class NestingLimit {
  static final String ERROR_CLASS = "FAILED_TO_PARSE_TOO_COMPLEX";
  static final String SQL_STATE = "54001";

  /** Spark needs more than a thousandth of this stack size for each level. */
  private static final long STACK_KIB_FOR_1000_LEVELS = 1024;

  private static final long MAX_LEVELS = 1000 * stackKib() / STACK_KIB_FOR_1000_LEVELS;

  private NestingLimit() {}

  public static ParserInterface wrapParser(ParserInterface parser) {
    return ForwardingProxy.create(
        parser,
        (method, arguments, original) -> {
          if (method.getName().matches("parse(Plan.*|Query|Expression)")
              && arguments[0] instanceof String sql
              && isDeeperThan(sql, MAX_LEVELS)) {
            throw Errors.unchecked(
                ERROR_CLASS,
                SQL_STATE,
                "The statement is too complex: it has more than %d levels of parentheses, brackets and CASE. Nest it less deeply, or divide it into several statements."
                    .formatted(MAX_LEVELS));
          }
          return original.run();
        });
  }

  static boolean isDeeperThan(String sql, long limit) {
    // A level takes a bracket or the word CASE. Few texts have enough of these to need the lexer.
    if (sql.length() <= limit
        || sql.chars().filter(it -> "([Cc".indexOf(it) >= 0).count() <= limit) {
      return false;
    }
    SqlTokens tokens = new SqlTokens(sql);
    Deque<String> open = new ArrayDeque<>();
    // CASE can be the name of a column, so it opens a level only with its first WHEN.
    boolean awaitsWhen = false;
    for (int i = 0; tokens.has(i) && open.size() <= limit; i++) {
      switch (StringUtils.defaultString(tokens.type(i))) {
        case "LEFT_PAREN", "LEFT_BRACKET" -> open.push("(");
        case "RIGHT_PAREN", "RIGHT_BRACKET" -> {
          while ("CASE".equals(open.peek())) {
            open.pop();
          }
          open.poll();
        }
        case "CASE" -> awaitsWhen = i == 0 || !tokens.hasWords(i - 1, "END");
        case "WHEN" -> {
          if (awaitsWhen) {
            open.push("CASE");
          }
          awaitsWhen = false;
        }
        case "END" -> {
          if ("CASE".equals(open.peek())) {
            open.pop();
          }
        }
        default -> {}
      }
    }
    return open.size() > limit;
  }

  /** Returns the stack size of the JVM's threads, which {@code -Xss} sets. */
  private static long stackKib() {
    try {
      var jvm = ManagementFactory.getPlatformMXBean(HotSpotDiagnosticMXBean.class);
      long kib = jvm == null ? 0 : Long.parseLong(jvm.getVMOption("ThreadStackSize").getValue());
      return kib > 0 ? kib : STACK_KIB_FOR_1000_LEVELS;
    } catch (IllegalArgumentException notHotSpot) {
      return STACK_KIB_FOR_1000_LEVELS;
    }
  }
}
