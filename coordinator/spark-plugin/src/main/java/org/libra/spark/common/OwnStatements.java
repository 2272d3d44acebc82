package org.libra.spark.common;

import java.util.regex.Pattern;
import org.apache.spark.sql.catalyst.parser.ParseException;
import org.apache.spark.sql.catalyst.parser.ParserInterface;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.libra.spark.compat.ForwardingProxy;

/** Adds statements of the plug-in to Spark's SQL. */
public final class OwnStatements {
  /** Turns the text of a statement into its plan. */
  public interface Planner {
    LogicalPlan plan(String text) throws Exception;
  }

  private OwnStatements() {}

  /** Returns a parser that gives {@code planner} the texts that begin with {@code start}. */
  public static ParserInterface addTo(ParserInterface parser, Pattern start, Planner planner) {
    return ForwardingProxy.create(
        parser,
        (method, arguments, other) -> {
          if (!method.getName().startsWith("parsePlan")) {
            return other.run();
          }
          String text = (String) arguments[0];
          try {
            return start.matcher(text).lookingAt() ? planner.plan(text) : other.run();
          } catch (ParseException | RuntimeException error) {
            throw error;
          } catch (Exception error) {
            return failing(error);
          }
        });
  }

  /**
   * Returns a plan that throws this error when it runs. The parser cannot throw it directly,
   * because {@code ParserInterface} does not declare this checked exception.
   */
  private static LogicalPlan failing(Exception error) {
    return Plans.command(
        "parse",
        (command, options) -> {
          throw Errors.throwUnchecked(error);
        });
  }
}
