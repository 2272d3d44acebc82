package org.libra.spark.common;

import java.util.List;
import java.util.function.Predicate;
import org.apache.spark.sql.catalyst.parser.ParseException;
import org.apache.spark.sql.catalyst.parser.ParserInterface;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.NoopCommand;
import org.libra.spark.compat.ForwardingProxy;

/** Adds statements of the plug-in to Spark's SQL. */
public final class OwnStatements {
  /** Turns the tokens of a statement into its plan. */
  public interface Planner {
    LogicalPlan plan(SqlTokens sql) throws Exception;
  }

  private OwnStatements() {}

  /** Returns a parser that gives {@code planner} the statements that {@code isOwn} accepts. */
  public static ParserInterface addTo(
      ParserInterface parser, Predicate<SqlTokens> isOwn, Planner planner) {
    return ForwardingProxy.create(
        parser,
        (method, arguments, other) -> {
          if (!method.getName().startsWith("parsePlan")) {
            return other.run();
          }
          SqlTokens sql = new SqlTokens((String) arguments[0]);
          try {
            if (!isOwn.test(sql)) {
              return other.run();
            }
            boolean isProbe = DriverContext.localProperty(DriverContext.PROBE_PROPERTY) != null;
            return isProbe ? standIn(sql) : planner.plan(sql);
          } catch (ParseException | RuntimeException error) {
            throw error;
          } catch (Exception error) {
            return failing(error);
          }
        });
  }

  /**
   * Returns a substitute plan for a probe, because the real planner may execute the statement. SHOW
   * gets a metadata statement, and all others a command that no probe accepts.
   */
  private static LogicalPlan standIn(SqlTokens sql) {
    return sql.hasWords(0, "SHOW")
        ? new NoopCommand("SHOW", Plans.seq(List.of()))
        : failing(new IllegalStateException("the plan of a probe must not run"));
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
