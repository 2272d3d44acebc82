package org.libra.spark.hooks;

import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.authorization.privileges.CheckProcedurePrivileges;
import org.libra.spark.authorization.privileges.RequiredPrivileges;
import org.libra.spark.common.PlanRule;
import org.libra.spark.compat.CallStack;
import org.libra.spark.grants.Grants;
import org.libra.spark.launch.BatchListener;
import org.libra.spark.request.Caller;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Records the tables that the plans of a batch read and write, for Libra's query history. */
final class BatchLineage {
  private static final Logger LOG = LoggerFactory.getLogger(BatchLineage.class);

  private BatchLineage() {}

  static PlanRule rule(SparkSession session, boolean isAnalyzed) {
    return PlanRule.observer(plan -> recordTables(plan, session, isAnalyzed));
  }

  private static void recordTables(LogicalPlan plan, SparkSession session, boolean isAnalyzed) {
    try {
      RequiredPrivileges needs = new RequiredPrivileges(session, Grants.current());
      if (isAnalyzed) {
        needs.add(plan, Caller.current());
      } else {
        CheckProcedurePrivileges.addPrivilegesForProcedureCalls(plan, needs, session);
      }
      if (needs.hasTables() && !CallStack.isInDeltaOrIceberg()) {
        BatchListener.recordTables(needs.lineage().ofAllowedPlan());
      }
    } catch (RuntimeException | LinkageError error) {
      // Only log the error: the list of tables is for the query history, and must not fail the
      // program.
      LOG.warn("cannot record this batch's tables; the history may be incomplete", error);
    }
  }
}
