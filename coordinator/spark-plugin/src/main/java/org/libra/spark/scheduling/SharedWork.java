package org.libra.spark.scheduling;

import java.util.ArrayDeque;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Queue;
import java.util.Set;
import java.util.TreeSet;
import org.apache.spark.SparkContext;
import org.libra.spark.common.operations.Attachment;
import org.libra.spark.common.operations.JobGate;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.compat.SparkThreads;
import org.libra.spark.request.RequestContext;
import org.libra.spark.scheduling.Submissions.Work;
import org.libra.spark.usage.OperationTracker;

/**
 * Finds the statements that wait for the work of another statement, so that this work can run at
 * their priority. A statement waits in one of two ways:
 *
 * <ul>
 *   <li>Its job needs a stage that the other statement has begun, such as a cached plan's shuffle.
 *   <li>Its thread waits for a monitor or lock whose holder waits for a job. Delta Lake replays a
 *       log under a monitor, and Spark builds an adaptive cached plan under one.
 * </ul>
 *
 * <p>The holder of a lock may have submitted unrelated long stages before it took the lock. These
 * must not gain the waiter's priority. So only the holder's newest unfinished work counts: if the
 * holder waits for any work that it has submitted under the lock, then the newest is such work.
 */
public final class SharedWork {
  /** The request that has started an operation. It knows the operation's own threads. */
  private static final Attachment<RequestContext> REQUEST = Attachment.whileRunning();

  /**
   * What the statements wait for at one moment.
   *
   * @param waiters the statements that need each stage, by its id. This includes its own statement
   * @param lockHolders for each statement that waits for locks, the operations that hold them
   */
  record Waits(Map<Integer, Set<Requester>> waiters, Map<Requester, Set<String>> lockHolders) {}

  /**
   * A thread's wait for a lock.
   *
   * @param awaited the work for which the holder waits; null if it waits for none
   */
  private record Blockage(Thread holder, Work awaited) {}

  private final Submissions submissions = new Submissions();
  private Map<Thread, Blockage> lastBlockages = Map.of();

  SharedWork() {}

  /** Starts to see the work that statements submit. Call this once for each SparkContext. */
  void install(SparkContext context) {
    JobGate.observe(context, submissions::onEvent);
    context.listenerBus().addToQueue(submissions, OperationTracker.QUEUE);
    SparkThreads.replaceWaitingPools(
        context.conf(), (factory, limit) -> new StatementThreads(submissions, factory, limit));
  }

  /** Watches the threads of a request, unless an earlier request has started its operation. */
  public static void watch(Operation operation, RequestContext request) {
    operation.getOrAttach(REQUEST, () -> request);
  }

  /**
   * Returns the present waits. A wait for a lock counts only if the previous call has seen it too,
   * because most locks are held only for an instant. Call this from only one thread.
   */
  Waits find() {
    Map<Thread, Requester> threads = statementsOfThreads();
    Map<Thread, Blockage> blockages = blockagesOf(threads.keySet());
    Map<Thread, Blockage> lasting = new HashMap<>(blockages);
    lasting.entrySet().retainAll(lastBlockages.entrySet());
    lastBlockages = blockages;
    Waits waits = new Waits(new HashMap<>(), new HashMap<>());
    submissions.stagesOfJobs().forEach((statement, stages) -> addWaiter(waits, statement, stages));
    for (Map.Entry<Thread, Blockage> wait : lasting.entrySet()) {
      Requester waiter = threads.get(wait.getKey());
      addWaiter(waits, waiter, stagesBehindLock(wait.getKey(), lasting));
      Requester holder = threads.get(wait.getValue().holder());
      if (!holder.equals(waiter)) {
        waits
            .lockHolders()
            .computeIfAbsent(waiter, first -> new TreeSet<>())
            .add(holder.operationId());
      }
    }
    return waits;
  }

  private static void addWaiter(Waits waits, Requester waiter, Collection<Integer> stageIds) {
    stageIds.forEach(
        id -> waits.waiters().computeIfAbsent(id, first -> new HashSet<>()).add(waiter));
  }

  private Map<Thread, Requester> statementsOfThreads() {
    Map<Thread, Requester> threads = submissions.poolThreads();
    for (Operation operation : Operations.allOpen()) {
      RequestContext request = operation.get(REQUEST);
      if (request != null) {
        request.ownThreads().forEach(it -> threads.put(it, Requester.of(request::property)));
      }
    }
    return threads;
  }

  private Map<Thread, Blockage> blockagesOf(Set<Thread> threads) {
    Map<Long, Thread> byId = new HashMap<>();
    threads.forEach(it -> byId.put(SparkThreads.idOf(it), it));
    Map<Thread, Blockage> blockages = new HashMap<>();
    for (Thread thread : threads) {
      Thread holder = byId.get(SparkThreads.blockerOf(thread).orElse(-1));
      if (holder != null) {
        Thread.State state = holder.getState();
        boolean awaitsWork =
            (state == Thread.State.WAITING || state == Thread.State.TIMED_WAITING)
                && SparkThreads.blockerOf(holder).isEmpty();
        blockages.put(
            thread, new Blockage(holder, awaitsWork ? submissions.newestOf(holder) : null));
      }
    }
    return blockages;
  }

  /** The holder of a lock, and the threads that work for it, can wait for further locks. */
  private Set<Integer> stagesBehindLock(Thread waiter, Map<Thread, Blockage> blockages) {
    Set<Integer> stageIds = new HashSet<>();
    Set<Thread> seen = new HashSet<>();
    Queue<Thread> open = new ArrayDeque<>(Set.of(waiter));
    while (!open.isEmpty()) {
      Thread thread = open.remove();
      Blockage blockage = blockages.get(thread);
      if (blockage != null && seen.add(thread)) {
        open.add(blockage.holder());
        if (blockage.awaited() != null) {
          submissions.collect(blockage.awaited(), stageIds, open);
        }
      }
    }
    return stageIds;
  }
}
