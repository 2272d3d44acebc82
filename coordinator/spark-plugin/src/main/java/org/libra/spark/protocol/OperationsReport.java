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
   * @param coreWaitMs how long the operation has waited for cores with no task running
   * @param preemptedCoreMs the core time of preempted tasks, which is not part of {@code coreMs}
   * @param coreWait null unless the operation is waiting for cores with no task running
   * @param lockWait null if the operation is not waiting for a lock
   * @param sharedWork the ids of the operations for whose work it waits; null if it waits for none
   * @param tablesRead the names of the tables and views that the operation has read
   * @param tablesWritten the names of the tables and views that the operation has changed
   * @param policies the policies that have applied. Libra then shows no bytes and no tasks
   * @param isSmallQuery whether its query has taken the small path. False under a policy
   */
  public record Operation(
      int runningTasks,
      long coreMs,
      long readBytes,
      long writtenBytes,
      long writtenFiles,
      long shuffleBytes,
      long spillBytes,
      long tasks,
      long failedTasks,
      long coreWaitMs,
      long preemptedTasks,
      long preemptedCoreMs,
      @MayBeAbsent CoreWait coreWait,
      @MayBeAbsent @JsonProperty("waitsFor") LockWait lockWait,
      @MayBeAbsent List<String> sharedWork,
      @JsonProperty("reads") List<String> tablesRead,
      @JsonProperty("writes") List<String> tablesWritten,
      List<LifecycleChange> lifecycleChanges,
      List<String> policies,
      @JsonProperty("smallQuery") boolean isSmallQuery,
      List<StreamProgress> streams,
      List<GrantMessages.Grant> missingPrivileges) {}

  /**
   * What has last happened to a table or view as a whole. A write of rows is no such change.
   *
   * @param previousName empty unless the table was renamed
   */
  public record LifecycleChange(String table, Kind kind, String previousName) {
    /** The changes that OpenLineage knows. */
    public enum Kind {
      ALTER,
      CREATE,
      DROP,
      OVERWRITE,
      RENAME,
      TRUNCATE
    }
  }

  /**
   * Explains why an operation is waiting for cores.
   *
   * @param holders the ids of the operations that hold the most cores
   * @param sparedWork the kinds of work that occupy the needed cores but are exempt from preemption
   */
  public record CoreWait(List<String> holders, List<String> sparedWork) {}

  /**
   * The table lock that an operation is waiting for.
   *
   * @param blockingOperations the ids of the operations that must end first
   */
  public record LockWait(
      String table, @JsonProperty("operations") List<String> blockingOperations) {}

  /**
   * How far a streaming query has come.
   *
   * @param name the name that the user gave it, or else its id
   * @param batchId the last completed micro-batch; -1 until the query has reported one
   * @param lastProgressAtMs when it last completed a micro-batch or found no input, in ms since the
   *     Unix epoch. At first, when it started
   * @param lagMs how far it was behind its input at that time; null if its sources do not tell
   * @param intervalMs the normal time between two reports of progress; 0 if none are expected
   * @param isStopped whether it has ended without an error
   */
  public record StreamProgress(
      String name,
      long batchId,
      long lastProgressAtMs,
      long inputRowsPerHour,
      @MayBeAbsent Long lagMs,
      long intervalMs,
      boolean isStopped) {}
}
