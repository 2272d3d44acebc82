package org.libra.spark.smallqueries.task;

import java.lang.management.ManagementFactory;
import java.util.List;
import java.util.concurrent.TimeUnit;
import org.apache.spark.Partition;
import org.apache.spark.TaskContext;
import org.apache.spark.rdd.RDD;
import org.apache.spark.sql.catalyst.InternalRow;
import org.libra.spark.common.Errors;
import org.libra.spark.smallqueries.task.GiveUp.Reason;
import scala.collection.Iterator;
import scala.jdk.javaapi.CollectionConverters;
import scala.reflect.ClassTag$;

/**
 * Computes all rows of an RDD in one task, which ends within a budget. Its only element is an
 * encoded {@link TaskResult}. A task that gives up succeeds, so Spark neither repeats nor logs it.
 */
public final class BudgetedRdd extends RDD<byte[]> {
  private static final long serialVersionUID = 1;

  private static final long SAMPLE_INTERVAL_MS = 10;

  /** How long a worker gets to stop, before it is interrupted and again before it is abandoned. */
  private static final long STOP_TIMEOUT_MS = 50;

  /** The elapsed time that is free for each class that the JVM loads during the task. */
  private static final long FREE_NANOS_PER_CLASS = TimeUnit.MILLISECONDS.toNanos(5);

  private static final long MAX_FREE_NANOS = TimeUnit.SECONDS.toNanos(15);

  /** A JVM that loads this many classes during a task has not yet optimized its code. */
  private static final long CLASSES_OF_COLD_JVM = 500;

  private final RDD<InternalRow> rows;
  private final Budget budget;

  BudgetedRdd(ConcatenatedRdd<InternalRow> rows, Budget budget) {
    super(rows, ClassTag$.MODULE$.apply(byte[].class));
    this.rows = rows;
    this.budget = budget;
  }

  @Override
  public Partition[] getPartitions() {
    return rows.partitions();
  }

  @Override
  public Iterator<byte[]> compute(Partition partition, TaskContext task) {
    Worker worker = new Worker(task, inner -> rows.iterator(partition, inner));
    worker.start();
    try {
      return CollectionConverters.asScala(
          List.of(Errors.orThrow(() -> watch(worker, task))).iterator());
    } finally {
      Errors.orThrow(() -> stop(worker));
    }
  }

  private byte[] watch(Worker worker, TaskContext task) throws InterruptedException {
    long start = System.nanoTime();
    long classesAtStart = loadedClasses();
    long lastSample = 0;
    long processorNanos = 0;
    while (true) {
      worker.join(SAMPLE_INTERVAL_MS);
      task.killTaskIfInterrupted();
      // The time is -1 after the end of the thread.
      long sample = Math.max(lastSample, processorTimeOf(worker));
      // An interval without a row has compiled code, loaded classes, opened a file or sorted.
      processorNanos += worker.hasSeenRow() ? sample - lastSample : 0;
      lastSample = sample;
      long classes = loadedClasses() - classesAtStart;
      long freeNanos = Math.min(MAX_FREE_NANOS, classes * FREE_NANOS_PER_CLASS);
      Budget used = new Budget(processorNanos, Math.max(0, System.nanoTime() - start - freeNanos));
      if (!worker.isAlive()) {
        Reason reason = worker.reason();
        return (reason == null ? worker.result() : new TaskResult()).toBytes(reason, used);
      }
      Budget left = budget.minus(used);
      if (left.processorNanos() < 0 || left.elapsedNanos() < 0) {
        boolean isLarge = left.processorNanos() < 0 && classes < CLASSES_OF_COLD_JVM;
        return new TaskResult()
            .toBytes(isLarge ? Reason.PROCESSOR_TIME : Reason.ELAPSED_TIME, used);
      }
    }
  }

  private static void stop(Worker worker) throws InterruptedException {
    if (worker.isAlive()) {
      worker.requestStop();
      try {
        worker.join(STOP_TIMEOUT_MS);
      } finally {
        worker.interrupt();
      }
      worker.join(STOP_TIMEOUT_MS);
    }
  }

  private static long processorTimeOf(Thread thread) {
    return ManagementFactory.getThreadMXBean().getThreadCpuTime(thread.getId());
  }

  private static long loadedClasses() {
    return ManagementFactory.getClassLoadingMXBean().getTotalLoadedClassCount();
  }
}
