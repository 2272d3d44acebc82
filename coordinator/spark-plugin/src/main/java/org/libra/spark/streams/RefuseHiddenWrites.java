package org.libra.spark.streams;

import java.util.List;
import org.apache.spark.sql.SaveMode;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.datasources.InsertIntoHadoopFsRelationCommand;
import org.apache.spark.sql.execution.streaming.runtime.MetadataLogFileIndex;
import org.apache.spark.sql.execution.streaming.sinks.FileStreamSink;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CallStack;
import org.libra.spark.tables.AddTableLocks;

/**
 * Refuses to add files to a directory that a streaming query has written. Queries read only the files
 * in the stream's log {@code _spark_metadata}, so nobody would see the new rows.
 */
public record RefuseHiddenWrites(SparkSession session) implements PlanRule {

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    for (LogicalPlan command : AddTableLocks.commands(plan)) {
      if (command instanceof InsertIntoHadoopFsRelationCommand insert
          && keepsOtherFiles(insert)
          && hasLogOfStream(insert)
          && !CallStack.isInExplain()) {
        String target =
            insert.catalogTable().isDefined()
                ? insert.catalogTable().get().identifier().unquotedString()
                : insert.outputPath().toString();
        throw Errors.raise(
            "UNSUPPORTED_INSERT.NOT_ALLOWED",
            "42809",
            "A streaming query has written "
                + target
                + ". Spark reads only the files in its _spark_metadata log, so queries would"
                + " not see the new rows. Write the rows to another table, or use a format such"
                + " as Delta or Iceberg.");
      }
    }
    return plan;
  }

  private static boolean keepsOtherFiles(InsertIntoHadoopFsRelationCommand insert) {
    return insert.mode() == SaveMode.Append
        || (insert.mode() == SaveMode.Overwrite
            && (insert.staticPartitions().nonEmpty() || insert.dynamicPartitionOverwrite()));
  }

  private boolean hasLogOfStream(InsertIntoHadoopFsRelationCommand insert) {
    // Spark has looked for the log when it resolved the table. Most inserts need no second look.
    return insert.fileIndex().forall(MetadataLogFileIndex.class::isInstance)
        && FileStreamSink.hasMetadata(
            Plans.seq(List.of(insert.outputPath().toString())),
            session.sessionState().newHadoopConfWithOptions(insert.options()),
            session.sessionState().conf());
  }
}
