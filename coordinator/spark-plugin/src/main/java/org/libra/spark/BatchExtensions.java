package org.libra.spark;

import org.apache.spark.SparkContext$;
import org.apache.spark.sql.SparkSessionExtensions;
import org.apache.spark.sql.catalyst.CurrentUserContext;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.compat.CallStack;
import org.libra.spark.grants.Caller;
import org.libra.spark.grants.Grants;
import org.libra.spark.launch.BatchListener;
import org.libra.spark.rights.CheckProcedureRights;
import org.libra.spark.rights.RecordUserInTableFormats;
import org.libra.spark.rights.RequiredRights;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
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
    SparkContext$.MODULE$
        .getActive()
        .foreach(
            context -> {
              String user = context.conf().get(USER, null);
              // Register UserInThread first: it must set the user before a later rule evaluates
              // current_user().
              extensions.injectHintResolutionRule(session -> new UserInThread(user));
              extensions.injectPlanNormalizationRule(session -> new UserInThread(user));
              extensions.injectPlanNormalizationRule(
                  session -> new UsedTables((SparkSession) session, true));
              extensions.injectHintResolutionRule(
                  session -> new UsedTables((SparkSession) session, false));
              LibraExtensions.installForBatch(extensions, context);
              return BoxedUnit.UNIT;
            });
    return BoxedUnit.UNIT;
  }

  /**
   * Sets the batch's user in the thread that analyzes a plan. Most threads inherit the user from
   * {@code BatchAgent}, but those of Java's common pool do not.
   */
  private static final class UserInThread extends Rule<LogicalPlan> {
    private final String user;

    UserInThread(String user) {
      this.user = user;
    }

    @Override
    public LogicalPlan apply(LogicalPlan plan) {
      CurrentUserContext.CURRENT_USER().set(user);
      return plan;
    }
  }

  /** Records the tables that a plan reads and writes, for Libra's query history. */
  private static final class UsedTables extends Rule<LogicalPlan> {
    private final SparkSession session;
    private final boolean isAnalyzed;

    UsedTables(SparkSession session, boolean isAnalyzed) {
      this.isAnalyzed = isAnalyzed;
      this.session = session;
    }

    @Override
    public LogicalPlan apply(LogicalPlan plan) {
      try {
        RequiredRights needs = new RequiredRights(session, Grants.current());
        if (isAnalyzed) {
          needs.add(plan, Caller.current());
        } else {
          CheckProcedureRights.addRightsForProcedureCalls(plan, needs, session);
        }
        if (needs.hasTables() && !CallStack.isInDeltaOrIceberg()) {
          BatchListener.recordTables(needs.tablesRead(), needs.tablesWritten());
        }
      } catch (RuntimeException | LinkageError error) {
        // Only log the error: the list of tables is for the query history, and must not fail the
        // program.
        LOG.warn("the history may lack tables that this batch uses", error);
      }
      return plan;
    }
  }
}
