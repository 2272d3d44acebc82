package org.libra.spark;

import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import com.google.common.cache.Cache;
import com.google.common.cache.CacheBuilder;
import com.google.common.cache.RemovalNotification;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;
import org.apache.spark.SparkContext;
import org.apache.spark.scheduler.AccumulableInfo;
import org.apache.spark.scheduler.Schedulable;
import org.apache.spark.scheduler.SparkListener;
import org.apache.spark.scheduler.SparkListenerExecutorMetricsUpdate;
import org.apache.spark.scheduler.SparkListenerStageSubmitted;
import org.apache.spark.scheduler.SparkListenerTaskEnd;
import org.apache.spark.scheduler.SparkListenerTaskStart;
import org.apache.spark.scheduler.TaskSetManager;
import scala.Tuple4;
import scala.jdk.javaapi.CollectionConverters;

/** What the operations of this server consume, and what they wait for. Libra asks for it: see {@link CallsFromLibra}. */
final class Operations extends SparkListener {
  private static final ObjectMapper JSON = new ObjectMapper();
  private static final int MAX_OPERATIONS = 100_000;
  /** Maximum number of missing rights that are noted of each operation. */
  private static final int MAX_MISSING = 100;
  private static final Duration KEPT_FOR = Duration.ofMinutes(10);
  /** Name of the queue in which Spark's events wait for this listener. */
  static final String QUEUE = "libra";

  private static final Cache<String, Operation> ALL =
      CacheBuilder.newBuilder()
          .maximumSize(MAX_OPERATIONS)
          .expireAfterAccess(KEPT_FOR)
          .removalListener((RemovalNotification<String, Operation> removed) -> removed.getValue().forget())
          .build();
  /** The operations of {@link #ALL} by their last change. Libra asks often, and few of them have changed since. */
  private static final ConcurrentSkipListMap<Long, Operation> BY_CHANGE = new ConcurrentSkipListMap<>();
  /** Those that wait for a table, or had running tasks when Libra asked last. */
  private static final Set<Operation> ACTIVE = ConcurrentHashMap.newKeySet();

  /** The operation's id of each stage, by stage id. */
  private final Cache<Integer, String> stages =
      CacheBuilder.newBuilder().maximumSize(MAX_OPERATIONS).build();

  private final int coresPerTask;

  private Operations(SparkContext context) {
    coresPerTask = context.conf().getInt("spark.task.cpus", 1);
  }

  /** Begins to count. To be called once for each SparkContext. */
  static void count(SparkContext context) {
    context.listenerBus().addToQueue(new Operations(context), QUEUE);
  }

  @Override
  public void onStageSubmitted(SparkListenerStageSubmitted event) {
    String operation = event.properties() == null ? null : event.properties().getProperty(Driver.JOB_GROUP);
    if (operation != null) {
      stages.put(event.stageInfo().stageId(), operation);
    }
  }

  @Override
  public void onTaskStart(SparkListenerTaskStart event) {
    String operation = stages.getIfPresent(event.stageId());
    if (operation != null) {
      of(operation).taskStarted(event.taskInfo().taskId());
    }
  }

  @Override
  public void onTaskEnd(SparkListenerTaskEnd event) {
    String operation = stages.getIfPresent(event.stageId());
    if (operation != null) {
      of(operation).taskEnded(event.taskInfo().taskId(), Usage.of(event, coresPerTask));
    }
  }

  /** Tasks that run for long report what they have read so far. */
  @Override
  public void onExecutorMetricsUpdate(SparkListenerExecutorMetricsUpdate event) {
    for (Tuple4<Object, Object, Object, scala.collection.immutable.Seq<AccumulableInfo>> task :
        CollectionConverters.asJava(event.accumUpdates())) {
      String operation = stages.getIfPresent((Integer) task._2());
      if (operation != null) {
        of(operation).taskRuns((Long) task._1(), Usage.of(CollectionConverters.asJava(task._4())));
      }
    }
  }

  private static Operation of(String id) {
    try {
      return ALL.get(id, () -> new Operation(id));
    } catch (ExecutionException impossible) {
      throw new IllegalStateException(impossible);
    }
  }

  /**
   * Notes that the operation of this thread waits for a table.
   *
   * @param others ids of the operations that it waits for, as they change
   * @return to be closed when the wait has ended
   */
  static Wait waitFor(String table, Supplier<Collection<String>> others) {
    String id = Driver.operation();
    // Without an id nobody can ask for it.
    Operation operation = id.isEmpty() ? new Operation(id) : of(id);
    return operation.begin(new Wait(operation, id, table, others));
  }

  /** Notes the tables that the operation of this thread uses. */
  static void noteTables(Set<String> reads, Set<String> writes) {
    if (!reads.isEmpty() || !writes.isEmpty()) {
      of(Driver.operation()).noteTables(reads, writes);
    }
  }

  /** Notes rights that an operation lacks. It may go on, because rights are only reported. */
  static void noteMissing(String operation, List<Need> needs) {
    of(operation).noteMissing(needs);
  }

  /**
   * The operations that have changed after a call that had {@code next: since} in its answer, as JSON.
   *
   * @param since 0 for all
   */
  static String changedSince(long since, SparkContext context) {
    Map<String, Integer> tasks = new HashMap<>();
    countTasks(context.taskScheduler().rootPool(), tasks);
    ObjectNode answer = JSON.createObjectNode();
    // Before reading: what changes meanwhile is in the next answer too.
    long next = Operation.lastChange();
    // The number comes from an earlier process.
    long first = since > next ? 0 : since;
    answer.put("next", next);
    ObjectNode operations = answer.putObject("operations");
    Set<Operation> asked = new HashSet<>(ACTIVE);
    tasks.keySet().forEach(id -> asked.add(of(id)));
    asked.addAll(BY_CHANGE.tailMap(first, false).values());
    for (Operation operation : asked) {
      if (operation.write(tasks.getOrDefault(operation.id, 0), first, operations)) {
        // It is in use, so it must not expire.
        ALL.getIfPresent(operation.id);
      }
    }
    return answer.toString();
  }

  /** The number of tasks that run now, by operation, as JSON. Cancelled tasks count until they have ended. */
  static String runningTasks(SparkContext context) {
    Map<String, Integer> tasks = new HashMap<>();
    countTasks(context.taskScheduler().rootPool(), tasks);
    return JSON.valueToTree(tasks).toString();
  }

  /** Counts the tasks that run now. Spark's events do not suffice: some are lost when there are many. */
  private static void countTasks(Schedulable pool, Map<String, Integer> tasks) {
    for (Schedulable entry : pool.schedulableQueue()) {
      if (entry instanceof TaskSetManager) {
        Properties properties = ((TaskSetManager) entry).taskSet().properties();
        String operation = properties == null ? null : properties.getProperty(Driver.JOB_GROUP);
        if (operation != null && entry.runningTasks() > 0) {
          tasks.merge(operation, entry.runningTasks(), Integer::sum);
        }
      } else {
        countTasks(entry, tasks);
      }
    }
  }

  /** A running task: when it was first heard of, and what it has consumed since. */
  private record Task(long startedAt, Usage usage) {}

  private static final class Operation {
    /** Counts all changes. It begins with the time, so that it is higher than in an earlier process. */
    private static long changes = System.currentTimeMillis() * 1000;

    private final String id;
    private final Usage ended = new Usage();
    private final Map<Long, Task> running = new HashMap<>();
    private int runningTasks;
    private final Set<String> reads = new TreeSet<>();
    private final Set<String> writes = new TreeSet<>();
    private final Set<Need> missing = new LinkedHashSet<>();
    private Wait wait;
    private long changed;
    /** Whether nobody can ask for the operation any more. */
    private boolean isForgotten;

    /** @param id empty if nobody can ask for the operation */
    Operation(String id) {
      this.id = id;
      isForgotten = id.isEmpty();
      noteChange();
    }

    private synchronized void noteChange() {
      // Whoever reads the number of a change must find the change.
      synchronized (BY_CHANGE) {
        BY_CHANGE.remove(changed);
        changed = ++changes;
        if (!isForgotten) {
          BY_CHANGE.put(changed, this);
        }
      }
    }

    static long lastChange() {
      synchronized (BY_CHANGE) {
        return changes;
      }
    }

    synchronized void forget() {
      isForgotten = true;
      BY_CHANGE.remove(changed);
      ACTIVE.remove(this);
    }

    synchronized void taskStarted(long task) {
      running.put(task, new Task(System.nanoTime(), new Usage()));
      noteChange();
    }

    synchronized void taskRuns(long task, Usage usage) {
      running.computeIfPresent(task, (id, known) -> new Task(known.startedAt(), usage));
      noteChange();
    }

    synchronized void taskEnded(long task, Usage usage) {
      running.remove(task);
      ended.add(usage);
      noteChange();
    }

    synchronized void noteTables(Set<String> read, Set<String> written) {
      if (reads.addAll(read) | writes.addAll(written)) {
        noteChange();
      }
    }

    synchronized void noteMissing(List<Need> needs) {
      if (missing.size() < MAX_MISSING && missing.addAll(needs)) {
        noteChange();
      }
    }

    synchronized Wait begin(Wait begun) {
      wait = begun;
      if (!isForgotten) {
        ACTIVE.add(this);
      }
      return begun;
    }

    synchronized void end(Wait ended) {
      if (wait == ended) {
        wait = null;
        noteChange();
      }
    }

    /** Adds the operation, if it is active or has changed. Returns whether it is active. */
    synchronized boolean write(int tasks, long since, ObjectNode operations) {
      if (runningTasks != tasks) {
        runningTasks = tasks;
        noteChange();
      }
      if (tasks == 0) {
        // Their ends may have been lost.
        running.clear();
      }
      boolean isActive = tasks > 0 || wait != null;
      if (isActive && !isForgotten) {
        ACTIVE.add(this);
      } else {
        ACTIVE.remove(this);
      }
      if (changed <= since && !isActive) {
        return false;
      }
      Usage usage = new Usage();
      usage.add(ended);
      long now = System.nanoTime();
      for (Task task : running.values()) {
        usage.add(task.usage());
        usage.coreMs += TimeUnit.NANOSECONDS.toMillis(now - task.startedAt());
      }
      ObjectNode operation = operations.putObject(id);
      operation.put("runningTasks", runningTasks);
      usage.write(operation);
      reads.forEach(operation.putArray("reads")::add);
      writes.forEach(operation.putArray("writes")::add);
      ArrayNode rights = operation.putArray("missingRights");
      missing.forEach(need -> need.write(rights.addObject()));
      if (wait != null) {
        wait.write(operation);
      }
      return isActive;
    }
  }

  /** A wait for a table. */
  static final class Wait implements AutoCloseable {
    private final Operation operation;
    private final String id;
    private final String table;
    private final Supplier<Collection<String>> others;

    private Wait(Operation operation, String id, String table, Supplier<Collection<String>> others) {
      this.operation = operation;
      this.id = id;
      this.table = table;
      this.others = others;
    }

    private void write(ObjectNode operation) {
      Collection<String> ids = others.get();
      // Whoever gets the table at once waits for nobody.
      if (ids.isEmpty()) {
        return;
      }
      ObjectNode waitsFor = operation.putObject("waitsFor").put("table", table);
      ArrayNode operations = waitsFor.putArray("operations");
      ids.stream().filter(other -> !other.isEmpty() && !other.equals(id)).forEach(operations::add);
    }

    @Override
    public void close() {
      operation.end(this);
    }
  }
}
