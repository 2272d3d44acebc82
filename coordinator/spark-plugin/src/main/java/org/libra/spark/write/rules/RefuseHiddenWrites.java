package org.libra.spark.write.rules;

import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.catalog.commands.FileInsert;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;

/**
 * Refuses to add files to a directory that a streaming query has written. Queries read only the
 * files in the stream's log {@code _spark_metadata}, so nobody would see the new rows.
 */
public record RefuseHiddenWrites(SparkSession session) implements PlanRule {

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    for (LogicalPlan command : Plans.commands(plan)) {
      FileInsert insert = FileInsert.of(command);
      if (insert != null
          && insert.keepsOtherFiles()
          && insert.hasLogOfStream(session)
          && !DriverContext.isInExplain()) {
        String target =
            insert.table().isDefined()
                ? insert.table().get().identifier().unquotedString()
                : insert.directory().toString();
        throw refusal(target);
      }
    }
    return plan;
  }

  /** Throws the error for a write to this table or directory. A commit checks for a log again. */
  public static RuntimeException refusal(String target) {
    return Errors.raise(
        "UNSUPPORTED_INSERT.NOT_ALLOWED",
        "42809",
        "A streaming query has written "
            + target
            + ". Spark reads only the files in its _spark_metadata log, so queries would"
            + " not see the new rows. Write the rows to another table, or use a format such"
            + " as Delta or Iceberg.");
  }
}
