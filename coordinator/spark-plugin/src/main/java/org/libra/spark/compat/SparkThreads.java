package org.libra.spark.compat;

import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.spark.sql.connect.execution.ExecuteThreadRunner;
import org.apache.spark.sql.execution.streaming.runtime.QueryExecutionThread;
import org.apache.spark.sql.pipelines.graph.FlowExecution$;

/** Knows the threads on which Spark plans queries. */
public final class SparkThreads {
  private static final AtomicLong LAST_FLOW_THREAD = new AtomicLong();

  private SparkThreads() {}

  /** Returns whether Spark has started this thread for one operation, and never uses it again. */
  public static boolean isOfOneOperation(Thread thread) {
    return isOfStream(thread) || isOfRequest(thread);
  }

  /** Returns whether this is the thread in which Spark Connect executes a request. */
  public static boolean isOfRequest(Thread thread) {
    return thread.getClass().getEnclosingClass() == ExecuteThreadRunner.class;
  }

  /** Returns whether this thread runs the batches of a streaming query. */
  public static boolean isOfStream(Thread thread) {
    return thread instanceof QueryExecutionThread;
  }

  /**
   * Makes Spark start a new thread for each flow of a pipeline. Spark has one pool for the flows of
   * all users, and passes nothing on to it. A new thread inherits the user, the scheduler pool, the
   * job tags, the session and its class loader from the run.
   */
  public static void startNewThreadForEachFlow() {
    ThreadPoolExecutor pool =
        FlowExecution$.MODULE$.org$apache$spark$sql$pipelines$graph$FlowExecution$$threadPool();
    pool.setRejectedExecutionHandler(
        (task, executor) -> {
          Thread thread = new Thread(task, "FlowExecution-" + LAST_FLOW_THREAD.incrementAndGet());
          thread.setDaemon(true);
          thread.start();
        });
    // The pool has no queue. Without threads it rejects each task.
    pool.setThreadFactory(worker -> null);
  }
}
