package org.libra.spark;

import org.apache.spark.SparkContext$;
import org.apache.spark.sql.SparkSessionExtensions;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.authorization.Caller;
import org.libra.spark.authorization.grants.Grants;
import org.libra.spark.authorization.owners.RecordUserInTableFormats;
import org.libra.spark.authorization.privileges.CheckProcedurePrivileges;
import org.libra.spark.authorization.privileges.RequiredPrivileges;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.proof.UnprovenHooks;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.SparkVersion;
import org.libra.spark.launch.BatchListener;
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
    try {
      LibraExtensions.installForBatch(extensions, SparkContext$.MODULE$.getActive().get());
    } catch (ClassCastException | NoClassDefFoundError error) {
      // Spark would only log these errors, and run the program without the hooks.
      throw new UnprovenHooks(
              "Libra cannot install its hooks in Spark %s (%s)"
                  .formatted(SparkVersion.runtimeVersion(), error),
              "build the plug-in for this Spark with coordinator/spark-plugin/build.sh")
          .error();
    }
    return BoxedUnit.UNIT;
  }

  /** Records the tables that a plan reads and writes, for Libra's query history. */
  static PlanRule lineage(SparkSession session, boolean isAnalyzed) {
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
