package org.libra.spark.write.reruns;

import java.util.function.BooleanSupplier;
import java.util.function.Supplier;
import org.apache.spark.internal.config.ConfigEntry;
import org.apache.spark.sql.catalyst.QueryPlanningTracker;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.ExternalCommandExecutor;
import org.apache.spark.sql.internal.SQLConf;
import org.libra.spark.cache.StatementLookups;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.operations.Attachment;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.write.WriteAttempts;
import org.libra.spark.write.conflicts.FileOverwrite;
import org.libra.spark.write.locks.LockedCommand;
import scala.Option;

/** Wraps each guarded write that can lose a conflict in a {@link RepeatableWrite}. */
public record RerunAfterConflict(SparkSession session) implements PlanRule {
  private static final ConfigEntry<Object> SWITCH =
      SQLConf.buildConf("spark.libra.write.retryConflicts")
          .internal()
          .booleanConf()
          .createWithDefault(true);

  /** The last command of an operation before its analysis, and the tracker of that analysis. */
  record Unresolved(
      LogicalPlan plan, Option<QueryPlanningTracker> analysis, BooleanSupplier hasSameSession) {}

  private static final Attachment<Unresolved> STATEMENT = Attachment.whileRunning();

  /** Makes Spark know the setting, and so refuse a bad value, by initializing this class. */
  public static void registerSetting() {}

  /**
   * Returns the rule that keeps a command as the client has sent it. An analyzed plan cannot run
   * again: it has the old snapshots of its tables, and the old definitions of its views.
   *
   * @param watchSession returns a test of whether the session is unchanged since this call
   */
  public static PlanRule beforeAnalysis(Supplier<BooleanSupplier> watchSession) {
    return plan -> {
      keep(plan, watchSession);
      return plan;
    };
  }

  private static void keep(LogicalPlan plan, Supplier<BooleanSupplier> watchSession) {
    if (plan.exists(StatementLookups::mayBeCommand)) {
      // Spark applies a rule several times in one analysis.
      var analysis = QueryPlanningTracker.get();
      Operation operation = Operations.findOfThread();
      Unresolved known = operation.get(STATEMENT);
      if (operation.isNamed() && (known == null || !known.analysis().equals(analysis))) {
        operation.attach(STATEMENT, new Unresolved(plan, analysis, watchSession.get()));
      }
    }
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    if (!WriteAttempts.current().takePermissionToRerun()
        || !(Boolean) session.sessionState().conf().getConf(SWITCH)) {
      return plan;
    }
    LockedCommand command =
        plan instanceof ExternalCommandExecutor it && it.runner() instanceof LockedCommand locked
            ? locked
            : new LockedCommand(session, plan);
    Unresolved statement = Operations.findOfThread().get(STATEMENT);
    WriteTarget target = statement == null ? null : WriteTarget.of(command.plan(), session);
    // An overwrite of plain files can lose a conflict only if it reads its target.
    return target == null
            || (target instanceof WriteTarget.Files
                && !FileOverwrite.readsItsTarget(command.plan()))
        ? plan
        : new RepeatableWrite(session, statement, command, target);
  }
}
