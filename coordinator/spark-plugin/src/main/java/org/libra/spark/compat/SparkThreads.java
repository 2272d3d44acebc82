package org.libra.spark.compat;

import java.lang.management.ManagementFactory;
import java.lang.management.ThreadInfo;
import java.util.Map;
import java.util.OptionalLong;
import java.util.concurrent.Executor;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.AbstractOwnableSynchronizer;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BiFunction;
import org.apache.spark.SparkConf;
import org.apache.spark.internal.config.ConfigEntry;
import org.apache.spark.sql.connect.execution.ExecuteThreadRunner;
import org.apache.spark.sql.execution.SubqueryBroadcastExec$;
import org.apache.spark.sql.execution.SubqueryExec$;
import org.apache.spark.sql.execution.adaptive.ResultQueryStageExec$;
import org.apache.spark.sql.execution.exchange.BroadcastExchangeExec$;
import org.apache.spark.sql.execution.exchange.ShuffleExchangeExec$;
import org.apache.spark.sql.execution.streaming.runtime.QueryExecutionThread;
import org.apache.spark.sql.internal.StaticSQLConf;
import org.apache.spark.sql.pipelines.graph.FlowExecution$;
import scala.concurrent.ExecutionContext;
import scala.concurrent.impl.ExecutionContextImpl;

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
   * Returns the id of the thread that holds the monitor or lock for which a thread waits. This
   * reads no stack.
   */
  public static OptionalLong blockerOf(Thread thread) {
    if (thread.getState() != Thread.State.BLOCKED
        && !(LockSupport.getBlocker(thread) instanceof AbstractOwnableSynchronizer)) {
      return OptionalLong.empty();
    }
    long id = idOf(thread);
    ThreadInfo info = ManagementFactory.getThreadMXBean().getThreadInfo(id, 0);
    return info == null || info.getLockOwnerId() < 0
        ? OptionalLong.empty()
        : OptionalLong.of(info.getLockOwnerId());
  }

  /** Returns the id by which {@link #blockerOf} names a thread. */
  @SuppressWarnings("deprecation") // Java 17 has no threadId().
  public static long idOf(Thread thread) {
    return thread.getId();
  }

  /**
   * Replaces the pools whose threads wait for jobs: those for subqueries, broadcasts, dynamic
   * pruning, shuffles and the results of adaptive plans. A pool stays as it is if the operator has
   * lowered its size, which is a way to limit the driver's memory.
   *
   * @param replacement gets the thread factory and the size of a pool
   */
  public static void replaceWaitingPools(
      SparkConf conf, BiFunction<ThreadFactory, Integer, Executor> replacement) {
    var broadcasts = StaticSQLConf.BROADCAST_EXCHANGE_MAX_THREAD_THRESHOLD();
    Map<ExecutionContext, ConfigEntry<Object>> sizes =
        Map.of(
            SubqueryExec$.MODULE$.executionContext(),
            StaticSQLConf.SUBQUERY_MAX_THREAD_THRESHOLD(),
            BroadcastExchangeExec$.MODULE$.executionContext(),
            broadcasts,
            SubqueryBroadcastExec$.MODULE$.executionContext(),
            broadcasts,
            ShuffleExchangeExec$.MODULE$.executionContext(),
            StaticSQLConf.SHUFFLE_EXCHANGE_MAX_THREAD_THRESHOLD(),
            ResultQueryStageExec$.MODULE$.executionContext(),
            StaticSQLConf.RESULT_QUERY_STAGE_MAX_THREAD_THRESHOLD());
    for (Map.Entry<ExecutionContext, ConfigEntry<Object>> each : sizes.entrySet()) {
      var pool = (ThreadPoolExecutor) ((ExecutionContextImpl) each.getKey()).executor();
      int size = (Integer) conf.get(each.getValue());
      if (size >= (Integer) each.getValue().defaultValue().get()) {
        Executor other = replacement.apply(pool.getThreadFactory(), size);
        pool.setRejectedExecutionHandler((task, executor) -> other.execute(task));
        // A pool that is shut down rejects each task, on the thread that submits it.
        pool.shutdown();
      } else {
        // Spark reads the size from the active session, which this thread may lack.
        pool.setCorePoolSize(Math.min(size, pool.getCorePoolSize()));
      }
    }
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
