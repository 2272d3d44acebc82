package org.libra.spark.protocol;

import com.fasterxml.jackson.annotation.JsonProperty;
import java.util.List;

/**
 * The plans of an operation, and the stages that compute them.
 *
 * @param plans the operators of each plan; empty if Spark no longer retains the plans
 * @param coreWaitMs how long the operation has waited for cores with no task running
 * @param lockWaitMs how long the operation has waited for table locks
 * @param sharedWorkWaitMs how long the operation has waited for the work of other operations
 * @param planningMs the time before the first stage of a plan, without the last two waits; null if
 *     there is no such stage
 * @param path null if no query was planned, and under a policy
 * @param write the write that has created the most files; null if there is none, and under a policy
 * @param hasPolicies whether a policy applies. Then there are only waits and names of operators
 * @param user who has run the plans; null if that is not known
 */
public record ProfileReport(
    List<List<Operator>> plans,
    List<Stage> stages,
    long coreWaitMs,
    long lockWaitMs,
    long sharedWorkWaitMs,
    @MayBeAbsent Long planningMs,
    @MayBeAbsent Path path,
    @MayBeAbsent Write write,
    boolean hasPolicies,
    @MayBeAbsent String user) {
  /** Whether the query has taken the small path, and a sentence that says why. */
  public record Path(boolean isSmall, String reason) {}

  /**
   * The files that one write has created.
   *
   * @param partitions 0 if the table has none; null for Iceberg, which does not count them
   */
  public record Write(long files, long bytes, @MayBeAbsent Long partitions) {}

  /**
   * A node of a physical plan.
   *
   * @param rows the number of rows that the operator returned; null if Spark does not count them
   * @param stages the ids of the stages that compute the operator
   * @param inputs the ids of the operators that feed it with rows
   * @param scan null unless the operator reads files, and Spark counts them
   */
  public record Operator(
      long id,
      String name,
      String description,
      @MayBeAbsent Long rows,
      List<Integer> stages,
      List<Long> inputs,
      @MayBeAbsent Scan scan) {}

  /**
   * The files that Spark has selected for a scan.
   *
   * @param partitions null if the table has none, or Spark does not count them
   */
  public record Scan(long files, long bytes, @MayBeAbsent Partitions partitions) {}

  /**
   * The partitions that Spark has selected for a scan.
   *
   * @param isFiltered whether the scan has a condition on the values of a partition column
   */
  public record Partitions(long count, List<String> columns, boolean isFiltered) {}

  /**
   * A stage of a Spark job.
   *
   * @param waitMs how long the stage has waited for cores with no task running
   * @param timeMs how long the stage has run
   * @param longestTask null until a task has started
   * @param medianTask the task with the median duration; null until a task has started
   */
  public record Stage(
      int stageId,
      long waitMs,
      long timeMs,
      int tasks,
      long spillBytes,
      @MayBeAbsent Task longestTask,
      @MayBeAbsent @JsonProperty("typicalTask") Task medianTask) {}

  /** How long a task has run, and how many rows and bytes it has read. */
  public record Task(long timeMs, long rows, long bytes) {}
}
