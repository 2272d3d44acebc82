package org.libra.spark.calls;

import org.apache.spark.SparkContext;
import org.apache.spark.sql.connect.service.ExecuteHolder;
import org.apache.spark.sql.connect.service.ExecuteStatus;
import org.libra.spark.common.DriverContext;
import org.libra.spark.usage.OperationTracker;

/** Tells a coordinator when a USE or SET can no longer alter what an operation means (I41). */
final class AnalyzedOperations {
  private AnalyzedOperations() {}

  /**
   * Spark's own status is not enough: a write is ready for execution before it reads settings such
   * as {@code partitionOverwriteMode}. A job is not enough either, because the analysis can run
   * jobs to list files.
   *
   * @param attempt {@code SESSION/OPERATION/USER}
   */
  static boolean isAnalyzed(String attempt, SparkContext context) {
    String[] ids = attempt.split("/", 3);
    ExecuteHolder execution = DriverContext.connectExecution(ids[2], ids[0], ids[1]);
    ExecuteStatus status = execution == null ? null : execution.eventsManager().status();
    return status == ExecuteStatus.Finished$.MODULE$
        || (status == ExecuteStatus.ReadyForExecution$.MODULE$
            && OperationTracker.hasStage(ids[1], context));
  }
}
