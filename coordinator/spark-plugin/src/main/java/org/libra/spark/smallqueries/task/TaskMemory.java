package org.libra.spark.smallqueries.task;

import org.apache.spark.SparkEnv;
import org.apache.spark.memory.MemoryConsumer;
import org.apache.spark.memory.TaskMemoryManager;
import org.libra.spark.compat.tasks.InnerTasks;

/** Limits the memory of a small task's hash tables and sorts, and gives them small pages. */
final class TaskMemory extends TaskMemoryManager {
  private static final long MAX_BYTES = 256 << 20;

  /** Spark's own pages have up to 64 MB, and here one task has all operators of a query. */
  private static final long PAGE_BYTES = 256 << 10;

  TaskMemory(long taskAttemptId) {
    super(SparkEnv.get().memoryManager(), taskAttemptId);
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
