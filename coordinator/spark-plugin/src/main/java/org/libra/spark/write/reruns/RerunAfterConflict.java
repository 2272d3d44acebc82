package org.libra.spark.write.reruns;

import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentSkipListSet;
import java.util.function.Supplier;
import org.apache.spark.internal.config.ConfigEntry;
import org.apache.spark.sql.catalyst.QueryPlanningTracker;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.View;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.ExternalCommandExecutor;
import org.apache.spark.sql.internal.SQLConf;
import org.libra.spark.cache.StatementLookups;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.common.operations.Attachment;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.write.WriteAttempts;
import org.libra.spark.write.conflicts.FileWrite;
import org.libra.spark.write.locks.LockedCommand;
import scala.Option;

/** Wraps each guarded write that can lose a conflict in a {@link RepeatableWrite}. */
public record RerunAfterConflict(SparkSession session) implements PlanRule {
  private static final ConfigEntry<Object> SWITCH =
      SQLConf.buildConf("spark.libra.write.retryConflicts")
          .internal()
          .booleanConf()
          .createWithDefault(true);

  /**
   * The last command of an operation before its analysis, and the tracker of that analysis.
   *
   * @param views the names of the temporary views that the operation's commands have resolved, in
   *     any run
   */
  record Unresolved(
      LogicalPlan plan,
      Option<QueryPlanningTracker> analysis,
      Supplier<List<List<String>>> sessionChanges,
      Set<String> views) {

    /**
     * Returns a change of the session that can give the command another meaning. Writers who share
     * a session often create views of their own, so only the views that the command uses count.
     */
    Optional<String> relevantChange() {
      return sessionChanges.get().stream()
          .filter(it -> !it.get(0).equals("view") || views.contains(it.get(1)))
          .map(it -> String.join(" ", it).strip())
          .findFirst();
    }
  }

  private static final Attachment<Unresolved> STATEMENT = Attachment.whileRunning();

  /** Makes Spark know the setting, and so refuse a bad value, by initializing this class. */
  public static void registerSetting() {}

  /**
   * Returns the rule that keeps a command as the client has sent it. An analyzed plan cannot run
   * again: it has the old snapshots of its tables, and the old definitions of its views.
   *
   * @param watchSession returns a function that lists the changes of the session since this call
   */
  public static PlanRule beforeAnalysis(Supplier<Supplier<List<List<String>>>> watchSession) {
    return plan -> {
      keep(plan, watchSession);
      return plan;
    };
  }

  private static void keep(LogicalPlan plan, Supplier<Supplier<List<List<String>>>> watchSession) {
    if (plan.exists(StatementLookups::mayBeCommand)) {
      // Spark applies a rule several times in one analysis.
      var analysis = QueryPlanningTracker.get();
      Operation operation = Operations.findOfThread();
      Unresolved known = operation.get(STATEMENT);
      if (operation.isNamed() && (known == null || !known.analysis().equals(analysis))) {
        Set<String> views =
            known == null
                ? new ConcurrentSkipListSet<>(String.CASE_INSENSITIVE_ORDER)
                : known.views();
        operation.attach(STATEMENT, new Unresolved(plan, analysis, watchSession.get(), views));
      }
    }
  }

  /**
   * Records the temporary views that a command uses. This rule runs during the resolution, because
   * the source of a Delta command is no longer a child of the plan after the analysis.
   */
  public static void recordViews(LogicalPlan plan) {
    Unresolved statement = Operations.findOfThread().get(STATEMENT);
    if (statement != null) {
      for (LogicalPlan node : Plans.allNodes(plan)) {
        if (node instanceof View view && view.isTempView()) {
          statement.views().add(view.desc().identifier().unquotedString());
        }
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
    // A write of plain files can lose a conflict only if it reads its target.
    return target == null
            || (target instanceof WriteTarget.Files && !FileWrite.readsItsTarget(command.plan()))
        ? plan
        : new RepeatableWrite(session, statement, command, target);
  }
}
