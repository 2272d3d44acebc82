package org.libra.spark.smallqueries.task;

import com.google.common.base.Throwables;
import java.security.PrivilegedAction;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;
import java.util.function.Function;
import org.apache.hadoop.security.UserGroupInformation;
import org.apache.spark.SparkEnv;
import org.apache.spark.TaskContext;
import org.apache.spark.TaskContext$;
import org.apache.spark.TaskContextImpl;
import org.apache.spark.memory.MemoryMode;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.UnsafeRow;
import org.apache.spark.storage.BlockManager;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.tasks.InnerTasks;
import org.libra.spark.smallqueries.task.GiveUp.Reason;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.slf4j.MDC;
import scala.Option;
import scala.collection.Iterator;

/**
 * Computes the rows of a small task, while the task's own thread watches the budget. So the task
 * can end, and give its core back, even if this thread is stuck in a call to a file system.
 *
 * <p>Generated code calls {@link #getAsBoolean} on the current thread for each row.
 */
final class Worker extends Thread implements BooleanSupplier {
  private static final Logger LOG = LoggerFactory.getLogger(Worker.class);

  /**
   * Spark releases a task's locks on blocks when the task ends. A worker can outlive its task, and
   * would then leave a broken block in a cache. So it has an id of its own, above those of Spark.
   */
  private static final long WORKER_IDS = 1L << 62;

  private static final int NO_ROW_SEEN = 0;
  private static final int ROW_SEEN = 1;
  private static final int STOPPED = 2;

  private final Function<TaskContext, Iterator<InternalRow>> source;
  private final TaskContextImpl context;
  private final UserGroupInformation user = Errors.orThrow(UserGroupInformation::getCurrentUser);
  private final Map<String, String> loggingContext = MDC.getCopyOfContextMap();
  private final AtomicInteger state = new AtomicInteger(NO_ROW_SEEN);
  private final TaskResult result = new TaskResult();
  private volatile Reason reason = Reason.ERROR;

  /** Creates the worker of the current thread's task. */
  Worker(TaskContext task, Function<TaskContext, Iterator<InternalRow>> source) {
    super(currentThread().getName() + ", small query");
    this.source = source;
    long attemptId = WORKER_IDS + task.taskAttemptId();
    context = InnerTasks.within(task, attemptId, new TaskMemory(attemptId));
    setDaemon(true);
  }

  /** Returns true, or throws if the worker must stop. */
  @Override
  public boolean getAsBoolean() {
    if (state.get() != ROW_SEEN && !state.compareAndSet(NO_ROW_SEEN, ROW_SEEN)) {
      throw new GiveUp(Reason.ELAPSED_TIME);
    }
    return true;
  }

  /** Returns whether the plan has worked on a row since the last call. */
  boolean hasSeenRow() {
    return state.compareAndSet(ROW_SEEN, NO_ROW_SEEN);
  }

  /** Makes the plan stop at its next row. Spark's scans and sorts look at the context. */
  void requestStop() {
    state.set(STOPPED);
    context.markInterrupted("the small query has given up");
  }

  /** Returns why the worker has given up; null if it has all rows. Call this after its end. */
  Reason reason() {
    return reason;
  }

  TaskResult result() {
    return result;
  }

  @Override
  public void run() {
    if (loggingContext != null) {
      MDC.setContextMap(loggingContext);
    }
    TaskContext$.MODULE$.setTaskContext(context);
    try {
      user.doAs((PrivilegedAction<Void>) this::computeRows);
      reason = null;
    } catch (Throwable error) {
      // The normal run reports any error. An uncaught one would end the executor.
      LOG.debug("a small task gives up", error);
      reason =
          Throwables.getCausalChain(error).stream()
              .filter(GiveUp.class::isInstance)
              .map(it -> ((GiveUp) it).reason())
              .findFirst()
              .orElse(error instanceof OutOfMemoryError ? Reason.MEMORY : Reason.ERROR);
    }
  }

  private Void computeRows() {
    BlockManager blocks = SparkEnv.get().blockManager();
    blocks.registerTask(context.taskAttemptId());
    try {
      for (Iterator<InternalRow> rows = source.apply(context); rows.hasNext(); ) {
        result.add((UnsafeRow) rows.next());
      }
      return null;
    } finally {
      try {
        context.markTaskCompleted(Option.empty());
      } finally {
        blocks.releaseAllLocksForTask(context.taskAttemptId());
        for (MemoryMode mode : MemoryMode.values()) {
          blocks.memoryStore().releaseUnrollMemoryForThisTask(mode, Long.MAX_VALUE);
        }
        context.taskMemoryManager().cleanUpAllAllocatedMemory();
      }
    }
  }
}
