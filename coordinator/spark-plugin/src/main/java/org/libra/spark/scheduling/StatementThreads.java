package org.libra.spark.scheduling;

import java.util.ArrayDeque;
import java.util.HashMap;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.concurrent.ThreadFactory;
import org.libra.spark.common.DriverContext;
import org.libra.spark.scheduling.Submissions.Work;

/**
 * Replaces one of Spark's thread pools whose threads wait for jobs, such as that for subqueries.
 * Spark limits the threads of all statements together, so one statement that waits for cores can
 * hold them all. Here the limit applies to each statement alone.
 */
final class StatementThreads implements Executor {
  /** Nested tasks have their own limit, because the tasks that have submitted them wait. */
  private record Key(Requester statement, int depth) {}

  private record Task(Work work, Runnable body) {}

  private static final class Lane {
    private final Queue<Task> waiting = new ArrayDeque<>();
    private int running;
  }

  private final Submissions submissions;
  private final Executor threads;
  private final int limit;

  /** The statements that have a running task. The lock on this object guards them. */
  private final Map<Key, Lane> lanes = new HashMap<>();

  StatementThreads(Submissions submissions, ThreadFactory factory, int limit) {
    this.submissions = submissions;
    this.limit = limit;
    threads = Executors.newCachedThreadPool(factory);
  }

  @Override
  public void execute(Runnable body) {
    Task task = new Task(submissions.add(Requester.of(DriverContext::localProperty)), body);
    Key key = new Key(task.work().requester, task.work().depth);
    synchronized (this) {
      Lane lane = lanes.computeIfAbsent(key, first -> new Lane());
      if (lane.running == limit) {
        lane.waiting.add(task);
        return;
      }
      lane.running++;
    }
    try {
      threads.execute(() -> runLane(key, task));
    } catch (RuntimeException | OutOfMemoryError noThread) {
      submissions.end(task.work());
      synchronized (this) {
        leave(key);
      }
      throw noThread;
    }
  }

  private void runLane(Key key, Task first) {
    Thread thread = Thread.currentThread();
    for (Task task = first; task != null; task = nextOrLeave(key)) {
      try {
        submissions.run(task.work(), task.body());
      } catch (RuntimeException | Error error) {
        // The statement's other tasks must still run, as they would in Spark's pool.
        thread.getUncaughtExceptionHandler().uncaughtException(thread, error);
      }
      // The cancellation of one task must not interrupt the next.
      Thread.interrupted();
    }
  }

  private synchronized Task nextOrLeave(Key key) {
    Task next = lanes.get(key).waiting.poll();
    if (next == null) {
      leave(key);
    }
    return next;
  }

  private void leave(Key key) {
    if (--lanes.get(key).running == 0) {
      lanes.remove(key);
    }
  }
}
