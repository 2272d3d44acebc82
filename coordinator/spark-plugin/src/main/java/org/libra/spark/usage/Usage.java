package org.libra.spark.usage;

import com.fasterxml.jackson.databind.node.ObjectNode;
import org.apache.spark.executor.TaskMetrics;
import org.apache.spark.scheduler.AccumulableInfo;
import org.apache.spark.scheduler.SparkListenerTaskEnd;

/** What tasks have consumed. Not safe for several threads. */
public final class Usage {
  long coreMs;
  private long readBytes;
  private long writtenBytes;
  private long shuffleBytes;
  private long spillBytes;
  private long tasks;
  private long failedTasks;

  /** Of a task that has ended. */
  public static Usage of(SparkListenerTaskEnd event, int coresPerTask) {
    Usage usage = new Usage();
    TaskMetrics metrics = event.taskMetrics();
    if (metrics != null) {
      usage.coreMs = metrics.executorRunTime() * coresPerTask;
      usage.readBytes = metrics.inputMetrics().bytesRead();
      usage.writtenBytes = metrics.outputMetrics().bytesWritten();
      usage.shuffleBytes = metrics.shuffleWriteMetrics().bytesWritten();
      usage.spillBytes = metrics.diskBytesSpilled();
    }
    usage.tasks = 1;
    usage.failedTasks = event.taskInfo().successful() ? 0 : 1;
    return usage;
  }

  /** Of a task that runs, as far as it has reported it. */
  static Usage of(Iterable<AccumulableInfo> metrics) {
    Usage usage = new Usage();
    for (AccumulableInfo metric : metrics) {
      Object value = metric.update().getOrElse(() -> 0L);
      long amount = value instanceof Long ? (Long) value : 0;
      switch (metric.name().getOrElse(() -> "")) {
        case "internal.metrics.input.bytesRead" -> usage.readBytes = amount;
        case "internal.metrics.output.bytesWritten" -> usage.writtenBytes = amount;
        case "internal.metrics.shuffle.write.bytesWritten" -> usage.shuffleBytes = amount;
        case "internal.metrics.diskBytesSpilled" -> usage.spillBytes = amount;
        default -> {}
      }
    }
    return usage;
  }

  public void add(Usage other) {
    coreMs += other.coreMs;
    readBytes += other.readBytes;
    writtenBytes += other.writtenBytes;
    shuffleBytes += other.shuffleBytes;
    spillBytes += other.spillBytes;
    tasks += other.tasks;
    failedTasks += other.failedTasks;
  }

  public void write(ObjectNode json) {
    json.put("coreMs", coreMs);
    json.put("readBytes", readBytes);
    json.put("writtenBytes", writtenBytes);
    json.put("shuffleBytes", shuffleBytes);
    json.put("spillBytes", spillBytes);
    json.put("tasks", tasks);
    json.put("failedTasks", failedTasks);
  }
}
