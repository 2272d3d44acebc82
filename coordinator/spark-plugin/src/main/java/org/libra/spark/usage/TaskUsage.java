package org.libra.spark.usage;

import org.apache.spark.TaskKilled;
import org.apache.spark.executor.TaskMetrics;
import org.apache.spark.scheduler.AccumulableInfo;
import org.apache.spark.scheduler.SparkListenerTaskEnd;
import org.apache.spark.util.AccumulatorContext;
import org.apache.spark.util.AccumulatorV2;
import org.libra.spark.protocol.BatchMessages;
import scala.Option;

/** The summed resource usage of a set of tasks. This class is not thread-safe. */
public final class TaskUsage {
  /** The kill reason passed to Spark when Libra preempts a task to free a core for another pool. */
  public static final String PREEMPTION_KILL_REASON = "preempted by Libra";

  long coreMs;
  long readBytes;
  long writtenBytes;
  long writtenFiles;
  long shuffleBytes;
  long spillBytes;
  long tasks;
  long failedTasks;
  long preemptedTasks;
  long preemptedCoreMs;

  /** Returns what an ended task has consumed. */
  public static TaskUsage of(SparkListenerTaskEnd event, double coresPerTask) {
    TaskUsage usage = new TaskUsage();
    if (event.reason() instanceof TaskKilled kill && kill.reason().equals(PREEMPTION_KILL_REASON)) {
      // Count a preempted task separately, and do not charge its resource usage to the user.
      usage.preemptedTasks = 1;
      usage.preemptedCoreMs = Math.round(event.taskInfo().duration() * coresPerTask);
      return usage;
    }
    TaskMetrics metrics = event.taskMetrics();
    if (metrics != null) {
      usage.coreMs = Math.round(metrics.executorRunTime() * coresPerTask);
      usage.readBytes = metrics.inputMetrics().bytesRead();
      usage.writtenBytes = metrics.outputMetrics().bytesWritten();
      usage.shuffleBytes = metrics.shuffleWriteMetrics().bytesWritten();
      usage.spillBytes = metrics.diskBytesSpilled();
    }
    usage.tasks = 1;
    usage.failedTasks = event.taskInfo().successful() ? 0 : 1;
    return usage;
  }

  /** Returns what a running task has reported so far. */
  static TaskUsage of(Iterable<AccumulableInfo> metrics) {
    TaskUsage usage = new TaskUsage();
    for (AccumulableInfo metric : metrics) {
      Object value = metric.update().getOrElse(() -> 0L);
      long amount = value instanceof Long ? (Long) value : 0;
      switch (nameOf(metric)) {
        case "internal.metrics.input.bytesRead" -> usage.readBytes = amount;
        case "internal.metrics.output.bytesWritten" -> usage.writtenBytes = amount;
        case "internal.metrics.shuffle.write.bytesWritten" -> usage.shuffleBytes = amount;
        case "internal.metrics.diskBytesSpilled" -> usage.spillBytes = amount;
        default -> {}
      }
    }
    return usage;
  }

  /**
   * Spark restores the name of a task's metric when it deserializes a heartbeat. In local mode it
   * never does.
   */
  private static String nameOf(AccumulableInfo metric) {
    return metric.name().isDefined() ? metric.name().get() : nameOf(metric.id());
  }

  /** Returns the name of the driver's metric with this id; "" if it no longer exists. */
  static String nameOf(long metric) {
    Option<AccumulatorV2<?, ?>> original = AccumulatorContext.get(metric);
    return original.isDefined() ? original.get().name().getOrElse(() -> "") : "";
  }

  public void addWrittenFiles(long files) {
    writtenFiles += files;
  }

  public void add(TaskUsage other) {
    coreMs += other.coreMs;
    readBytes += other.readBytes;
    writtenBytes += other.writtenBytes;
    writtenFiles += other.writtenFiles;
    shuffleBytes += other.shuffleBytes;
    spillBytes += other.spillBytes;
    tasks += other.tasks;
    failedTasks += other.failedTasks;
    preemptedTasks += other.preemptedTasks;
    preemptedCoreMs += other.preemptedCoreMs;
  }

  /**
   * Converts these totals for a batch's report. The wait and preemption figures are zero, because a
   * batch does not share its cores.
   */
  public BatchMessages.ResourceUsage toResourceUsage() {
    return new BatchMessages.ResourceUsage(
        coreMs / 1000.0,
        readBytes,
        writtenBytes,
        writtenFiles,
        shuffleBytes,
        spillBytes,
        tasks,
        failedTasks,
        0,
        0,
        0);
  }
}
