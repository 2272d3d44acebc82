package org.libra.spark.smallqueries.task;

import org.apache.spark.SparkEnv;
import org.apache.spark.memory.MemoryConsumer;
import org.apache.spark.memory.TaskMemoryManager;
import org.apache.spark.unsafe.memory.MemoryBlock;

/** Limits the memory of a small task's hash tables and sorts, and gives them small pages. */
final class TaskMemory extends TaskMemoryManager {
  private static final long MAX_BYTES = 256 << 20;
  private static final long FIRST_PAGE_BYTES = 1 << 20;

  TaskMemory(long taskAttemptId) {
    super(SparkEnv.get().memoryManager(), taskAttemptId);
  }

  @Override
  public long acquireExecutionMemory(long required, MemoryConsumer consumer) {
    if (getMemoryConsumptionForThisTask() + required > MAX_BYTES) {
      throw new GiveUp(GiveUp.Reason.MEMORY);
    }
    return super.acquireExecutionMemory(required, consumer);
  }

  /**
   * Spark's pages have up to 64 MB, and here one task has all operators of a query. So each page is
   * only as large as all earlier ones of its operator. An array that doubles to the size of a page
   * gets that size, because its operator already uses half as much.
   */
  @Override
  public MemoryBlock allocatePage(long size, MemoryConsumer consumer) {
    boolean mayShrink = size == pageSizeBytes() && consumer.getUsed() < size / 2;
    long smaller = Math.min(size, Math.max(FIRST_PAGE_BYTES, consumer.getUsed() & -Long.BYTES));
    return super.allocatePage(mayShrink ? smaller : size, consumer);
  }
}
