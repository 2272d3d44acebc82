package org.libra.spark;

import java.util.Optional;
import org.apache.spark.SparkContext;
import org.apache.spark.SparkContext$;
import org.apache.spark.sql.SparkSessionExtensions;
import org.apache.spark.sql.catalyst.CurrentUserContext;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.common.Hooks;
import org.libra.spark.common.PlanRule;
import org.libra.spark.compat.CallStack;
import org.libra.spark.grants.Caller;
import org.libra.spark.grants.Grants;
import org.libra.spark.launch.BatchListener;
import org.libra.spark.owners.RecordUserInTableFormats;
import org.libra.spark.privileges.CheckProcedurePrivileges;
import org.libra.spark.privileges.RequiredPrivileges;
import org.libra.spark.streams.StreamWatcher;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.Option;
import scala.runtime.AbstractFunction1;
import scala.runtime.BoxedUnit;

/**
 * Installs the rules that let a batch program share tables safely with other programs. Spark calls
 * this class for the first session, because {@link BatchPlugin} adds it to {@code
 * spark.sql.extensions}.
 */
public final class BatchExtensions extends AbstractFunction1<SparkSessionExtensions, BoxedUnit> {
  /** The setting with the name of the batch's user. */
  static final String USER = RecordUserInTableFormats.BATCH_USER_KEY;

  private static final Logger LOG = LoggerFactory.getLogger(BatchExtensions.class);

  @Override
  public BoxedUnit apply(SparkSessionExtensions extensions) {
    Option<SparkContext> context = SparkContext$.MODULE$.getActive();
    if (context.isDefined()) {
      Hooks hooks = new Hooks(extensions);
      String user = context.get().conf().get(USER, null);
      // Most threads inherit the user from BatchAgent, but those of Java's common pool do not.
      // This rule comes first, because later rules evaluate current_user().
      PlanRule setUser = PlanRule.observer(plan -> CurrentUserContext.CURRENT_USER().set(user));
      hooks.beforeAnalysis(session -> setUser);
      hooks.beforeExecution(session -> setUser);
      hooks.beforeExecution(
          session -> PlanRule.observer(plan -> recordTables(plan, session, true)));
      hooks.beforeAnalysis(
          session -> PlanRule.observer(plan -> recordTables(plan, session, false)));
      StreamWatcher.install(
          hooks,
          (plan, session) -> recordTables(plan, session, true),
          (plan, session) -> before -> Optional.empty(),
          (operation, progress) -> BatchListener.recordStream(progress));
      LibraExtensions.installForBatch(hooks, context.get());
    }
    return BoxedUnit.UNIT;
  }

  /** Records the tables that a plan reads and writes, for Libra's query history. */
  private static void recordTables(LogicalPlan plan, SparkSession session, boolean isAnalyzed) {
    try {
      RequiredPrivileges needs = new RequiredPrivileges(session, Grants.current());
      if (isAnalyzed) {
        needs.add(plan, Caller.current());
      } else {
        CheckProcedurePrivileges.addPrivilegesForProcedureCalls(plan, needs, session);
      }
      if (needs.hasTables() && !CallStack.isInDeltaOrIceberg()) {
        BatchListener.recordTables(needs.tablesRead(), needs.tablesWritten());
      }
    } catch (RuntimeException | LinkageError error) {
      // Only log the error: the list of tables is for the query history, and must not fail the
      // program.
      LOG.warn("cannot record this batch's tables; the history may be incomplete", error);
    }
  }
}
