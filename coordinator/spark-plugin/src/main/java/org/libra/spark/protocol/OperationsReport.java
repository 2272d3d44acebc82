package org.libra.spark.protocol;

import com.fasterxml.jackson.annotation.JsonProperty;
import java.util.List;
import java.util.Map;

/**
 * Reports the resources used by this server's Spark Connect operations, and what each operation is
 * waiting for.
 *
 * @param nextCursor the coordinator sends this with its next poll, to get only newer changes
 * @param operations the operations by id
 */
public record OperationsReport(
    @JsonProperty("next") long nextCursor, Map<String, Operation> operations) {
  /**
   * The totals of one operation.
   *
   * @param tasks the number of ended tasks, including the failed ones
   * @param lockWait null if the operation does not wait for a lock
   * @param tablesRead the names of the tables and views that the operation has read
   * @param tablesWritten the names of the tables and views that the operation has changed
   */
  public record Operation(
      int runningTasks,
      long coreMs,
      long readBytes,
      long writtenBytes,
      long shuffleBytes,
      long spillBytes,
      long tasks,
      long failedTasks,
      @MayBeAbsent @JsonProperty("waitsFor") LockWait lockWait,
      @JsonProperty("reads") List<String> tablesRead,
      @JsonProperty("writes") List<String> tablesWritten,
      List<GrantMessages.Grant> missingRights) {}

  /**
   * A wait for the lock of a table.
   *
   * @param blockingOperations the ids of the operations that must end first
   */
  public record LockWait(
      String table, @JsonProperty("operations") List<String> blockingOperations) {}
}
