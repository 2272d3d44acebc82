package org.libra.spark.smallqueries.task;

import org.apache.spark.SparkEnv;
import org.apache.spark.TaskContext;
import org.apache.spark.memory.MemoryConsumer;
import org.apache.spark.memory.TaskMemoryManager;
import org.apache.spark.sql.catalyst.expressions.UnsafeRow;
import org.libra.spark.compat.tasks.InnerTasks;

/**
 * Limits the memory of a small task's hash tables and sorts, and gives them small pages. It also
 * counts the rows that the task keeps on the heap, which Spark's memory manager does not see.
 */
public final class TaskMemory extends TaskMemoryManager {
  private static final long MAX_BYTES = 256 << 20;

  /** Spark's own pages have up to 64 MB, and here one task has all operators of a query. */
  private static final long PAGE_BYTES = 256 << 10;

  private static final long MAX_KEPT_BYTES = 32 << 20;
  private static final int OVERHEAD_BYTES_PER_ROW = 64;

  private long keptBytes;

  TaskMemory(long taskAttemptId) {
    super(SparkEnv.get().memoryManager(), taskAttemptId);
  }

  /** Returns the memory of the small task that this thread computes. */
  public static TaskMemory ofTask() {
    return (TaskMemory) TaskContext.get().taskMemoryManager();
  }

  /** Returns a copy of a row for the heap. Throws {@link GiveUp} if the task keeps too many. */
  public UnsafeRow keep(UnsafeRow row) {
    keptBytes += bytesOf(row);
    if (keptBytes > MAX_KEPT_BYTES) {
      throw new GiveUp(GiveUp.Reason.MEMORY);
    }
    return row.copy();
  }

  /** Stops counting a row that {@link #keep} has returned, and returns that row. */
  public UnsafeRow release(UnsafeRow row) {
    keptBytes -= bytesOf(row);
    return row;
  }

  /**
   * Returns whether the task may keep rows only to save time. Half of the limit is reserved for
   * rows that it needs.
   */
  boolean hasRoomForOptionalRows() {
    return keptBytes < MAX_KEPT_BYTES / 2;
  }

  private static long bytesOf(UnsafeRow row) {
    return OVERHEAD_BYTES_PER_ROW + row.getSizeInBytes();
  }

  @Override
  public long acquireExecutionMemory(long required, MemoryConsumer consumer) {
    if (getMemoryConsumptionForThisTask() + required > MAX_BYTES) {
      throw new GiveUp(GiveUp.Reason.MEMORY);
    }
    // Sorts and joins take the executor's page size. They get an array before their first page.
    InnerTasks.setPageSize(consumer, PAGE_BYTES);
    return super.acquireExecutionMemory(required, consumer);
  }

  @Override
  public long pageSizeBytes() {
    return PAGE_BYTES;
  }
}
