package org.libra.spark.scheduling.diagnostics;

import com.google.common.util.concurrent.ForwardingExecutorService;
import java.nio.ByteBuffer;
import java.util.concurrent.ExecutorService;
import org.apache.spark.SparkContext;
import org.apache.spark.scheduler.TaskResultGetter;
import org.apache.spark.scheduler.TaskSchedulerImpl;
import org.apache.spark.scheduler.TaskSetManager;
import org.libra.spark.common.Errors;
import scala.Option;

/**
 * Fails a job if the driver has no memory for the result of one of its tasks. Spark only ends the
 * thread that fetches the result, and the job then waits for ever (SPARK-5687).
 */
public final class OversizedResults extends TaskResultGetter {
  private static final String MESSAGE =
      "Spark's driver has too little free memory for the result of a task"
          + " (java.lang.OutOfMemoryError). Libra does not run the statement again. Divide its rows"
          + " into more partitions, or raise spark.driver.memory.";

  private final ExecutorService threads;

  /** The stage of the task that this thread is passing to {@link #threads}. */
  private final ThreadLocal<TaskSetManager> enqueued = new ThreadLocal<>();

  private OversizedResults(SparkContext context, TaskSchedulerImpl scheduler) {
    super(context.env(), scheduler);
    ExecutorService ofSpark = scheduler.taskResultGetter().getTaskResultExecutor();
    threads =
        new ForwardingExecutorService() {
          @Override
          protected ExecutorService delegate() {
            return ofSpark;
          }

          @Override
          public void execute(Runnable fetch) {
            TaskSetManager stage = enqueued.get();
            ofSpark.execute(stage == null ? fetch : () -> runOrAbort(fetch, stage));
          }
        };
  }

  public static void install(SparkContext context) {
    if (context.taskScheduler() instanceof TaskSchedulerImpl scheduler
        && scheduler.taskResultGetter().getClass() == TaskResultGetter.class) {
      scheduler.taskResultGetter_$eq(new OversizedResults(context, scheduler));
    }
  }

  private static void runOrAbort(Runnable fetch, TaskSetManager stage) {
    try {
      fetch.run();
    } catch (OutOfMemoryError logged) {
      stage.abort(MESSAGE, Option.apply(Errors.unchecked("LIBRA_OUT_OF_MEMORY", "53200", MESSAGE)));
    }
  }

  @Override
  public ExecutorService getTaskResultExecutor() {
    return threads;
  }

  @Override
  public void enqueueSuccessfulTask(TaskSetManager stage, long task, ByteBuffer result) {
    enqueued.set(stage);
    try {
      super.enqueueSuccessfulTask(stage, task, result);
    } finally {
      enqueued.remove();
    }
  }
}
