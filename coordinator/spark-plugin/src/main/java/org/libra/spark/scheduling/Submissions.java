package org.libra.spark.scheduling;

import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.WeakHashMap;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.spark.scheduler.DAGSchedulerEvent;
import org.apache.spark.scheduler.JobListener;
import org.apache.spark.scheduler.JobSubmitted;
import org.apache.spark.scheduler.JobWaiter;
import org.apache.spark.scheduler.MapStageSubmitted;
import org.apache.spark.scheduler.SparkListener;
import org.apache.spark.scheduler.SparkListenerJobStart;
import org.apache.spark.util.ThreadUtils;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Records which thread has submitted which unfinished work: Spark jobs, and tasks for the driver's
 * thread pools, which submit work in turn. The lock on this object guards all {@link Work}.
 */
final class Submissions extends SparkListener {
  /** A job, a task of a thread pool, or all that another thread has submitted. */
  static final class Work {
    /** Null for the work of a thread that is in no pool. */
    final Requester requester;

    /** How many tasks of thread pools have led to this work, including the work itself. */
    final int depth;

    /** The unfinished work that this work has submitted, the oldest first. */
    private final List<Work> parts = new ArrayList<>(0);

    private Work parent;
    private Thread thread;
    private boolean hasEnded;

    /** The stages that a job needs, also those that another job has begun. */
    private volatile List<Integer> stageIds = List.of();

    private Work(Requester requester, int depth) {
      this.requester = requester;
      this.depth = depth;
    }
  }

  private final Map<Thread, Work> byThread = new WeakHashMap<>();
  private final Map<Integer, Work> jobs = new ConcurrentHashMap<>();

  /** Call this on the thread that posts an event to Spark's scheduler. */
  void onEvent(DAGSchedulerEvent event) {
    if (event instanceof JobSubmitted job) {
      addJob(job.jobId(), job.properties(), job.listener());
    } else if (event instanceof MapStageSubmitted shuffle) {
      addJob(shuffle.jobId(), shuffle.properties(), shuffle.listener());
    }
  }

  private void addJob(int jobId, Properties properties, JobListener listener) {
    if (properties != null && listener instanceof JobWaiter<?> waiter) {
      Work job = add(Requester.of(properties::getProperty));
      jobs.put(jobId, job);
      waiter
          .completionFuture()
          .onComplete(
              outcome -> {
                jobs.remove(jobId);
                end(job);
                return null;
              },
              ThreadUtils.sameThread());
    }
  }

  @Override
  public void onJobStart(SparkListenerJobStart event) {
    Work job = jobs.get(event.jobId());
    if (job != null) {
      job.stageIds =
          CollectionConverters.asJava(event.stageIds()).stream().map(it -> (Integer) it).toList();
    }
  }

  /** Records that this thread submits work. */
  synchronized Work add(Requester requester) {
    Work parent = byThread.computeIfAbsent(Thread.currentThread(), thread -> new Work(null, 0));
    Work work = new Work(requester, parent.depth + 1);
    work.parent = parent;
    parent.parts.add(work);
    return work;
  }

  /** Runs the task of a thread pool on this thread. */
  void run(Work work, Runnable task) {
    synchronized (this) {
      work.thread = Thread.currentThread();
      byThread.put(work.thread, work);
    }
    try {
      task.run();
    } finally {
      end(work);
    }
  }

  /** Work is finished when it and all its parts have ended. */
  synchronized void end(Work work) {
    byThread.remove(work.thread);
    work.thread = null;
    work.hasEnded = true;
    for (Work done = work; done.hasEnded && done.parts.isEmpty(); done = done.parent) {
      done.parent.parts.remove(done);
    }
  }

  /** Returns the threads of pools that run a task now, with the statement of each. */
  synchronized Map<Thread, Requester> poolThreads() {
    Map<Thread, Requester> threads = new HashMap<>();
    byThread.forEach(
        (thread, work) -> {
          if (work.requester != null) {
            threads.put(thread, work.requester);
          }
        });
    return threads;
  }

  /** Returns the unfinished work that a thread has submitted last, or null. */
  synchronized Work newestOf(Thread thread) {
    Work work = byThread.get(thread);
    return work == null || work.parts.isEmpty() ? null : work.parts.get(work.parts.size() - 1);
  }

  /** Adds the stages that a work and all its parts need, and the threads that run them. */
  synchronized void collect(Work work, Collection<Integer> stageIds, Collection<Thread> threads) {
    stageIds.addAll(work.stageIds);
    if (work.thread != null) {
      threads.add(work.thread);
    }
    work.parts.forEach(part -> collect(part, stageIds, threads));
  }

  /** Returns the stages that each statement's own jobs need. */
  Map<Requester, List<Integer>> stagesOfJobs() {
    Map<Requester, List<Integer>> stages = new HashMap<>();
    for (Work job : jobs.values()) {
      stages.computeIfAbsent(job.requester, first -> new ArrayList<>()).addAll(job.stageIds);
    }
    return stages;
  }
}
