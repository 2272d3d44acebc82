package org.libra.spark.write.reruns;

import org.apache.spark.sql.catalyst.QueryPlanningTracker;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.ExternalCommandExecutor;
import org.libra.spark.authorization.owners.StatementLookups;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.operations.Attachment;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.write.WriteAttempts;
import org.libra.spark.write.locks.LockedCommand;
import scala.Option;

/** Wraps each guarded write that can lose a conflict in a {@link RepeatableWrite}. */
public record RerunAfterConflict(SparkSession session) implements PlanRule {
  private static final String KEY = "spark.libra.write.retryConflicts";

  /** The last command of an operation before its analysis, and the tracker of that analysis. */
  private record Unresolved(LogicalPlan plan, Option<QueryPlanningTracker> analysis) {}

  private static final Attachment<Unresolved> STATEMENT = Attachment.whileRunning();

  /**
   * Keeps a command as the client has sent it. An analyzed plan cannot run again: it has the old
   * snapshots of its tables, and the old definitions of its views.
   */
  public static void beforeAnalysis(LogicalPlan plan) {
    if (plan.exists(StatementLookups::mayBeCommand)) {
      // Spark applies a rule several times in one analysis.
      var analysis = QueryPlanningTracker.get();
      Operations.findOfThread()
          .update(
              STATEMENT,
              known ->
                  known != null && known.analysis().equals(analysis)
                      ? known
                      : new Unresolved(plan, analysis));
    }
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    if (!WriteAttempts.current().takePermissionToRerun() || !isEnabled()) {
      return plan;
    }
    LockedCommand command =
        plan instanceof ExternalCommandExecutor it && it.runner() instanceof LockedCommand locked
            ? locked
            : new LockedCommand(session, plan);
    Unresolved statement = Operations.findOfThread().get(STATEMENT);
    WriteTarget target = statement == null ? null : WriteTarget.of(command.plan(), session);
    return target == null ? plan : new RepeatableWrite(session, statement.plan(), command, target);
  }

  private boolean isEnabled() {
    String value = session.conf().get(KEY, "true").strip();
    if (!value.matches("(?i)true|false")) {
      throw Errors.raise(
          "INVALID_CONF_VALUE", "22022", KEY + " is '" + value + "'; it must be true or false.");
    }
    return Boolean.parseBoolean(value);
  }
}
