package org.libra.spark.usage;

import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.Date;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.NoSuchElementException;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.Supplier;
import org.apache.spark.SparkContext;
import org.apache.spark.scheduler.SparkListener;
import org.apache.spark.scheduler.SparkListenerEvent;
import org.apache.spark.scheduler.SparkListenerStageCompleted;
import org.apache.spark.scheduler.SparkListenerStageSubmitted;
import org.apache.spark.scheduler.StageInfo;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.ui.SQLAppStatusStore;
import org.apache.spark.sql.execution.ui.SQLExecutionUIData;
import org.apache.spark.sql.execution.ui.SQLPlanMetric;
import org.apache.spark.sql.execution.ui.SparkListenerSQLExecutionStart;
import org.apache.spark.sql.execution.ui.SparkPlanGraph;
import org.apache.spark.sql.execution.ui.SparkPlanGraphCluster;
import org.apache.spark.sql.execution.ui.SparkPlanGraphEdge;
import org.apache.spark.sql.execution.ui.SparkPlanGraphNode;
import org.apache.spark.status.AppStatusStore;
import org.apache.spark.status.TaskIndexNames;
import org.apache.spark.status.api.v1.StageData;
import org.apache.spark.status.api.v1.TaskData;
import org.apache.spark.status.api.v1.TaskMetrics;
import org.apache.spark.status.api.v1.TaskStatus;
import org.libra.spark.common.RecentEntries;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Tells why an operation takes its time: the plans that it runs, and the stages that compute them.
 * Libra asks for it: see {@code CallsFromLibra}.
 *
 * <p>Spark keeps all this for its own web pages, with one gap: it does not say which stage computes
 * which part of a plan. So this listener notes the metrics that each stage changes. Every part of a
 * plan has metrics of its own.
 */
public final class Profiles extends SparkListener {
  private static final ObjectMapper JSON = new ObjectMapper();

  /** Spark itself keeps 1,000 plans and 1,000 stages, unless it is set otherwise. */
  private static final int MAX_KEPT = 5_000;

  private static final int MAX_DESCRIPTION = 500;
  private static final String ROWS = "number of output rows";

  /** The plans of each operation, as ids of Spark's SQL executions. */
  private static final Map<String, Set<Long>> PLANS = RecentEntries.upTo(MAX_KEPT);

  /** The ids of the metrics that each stage has changed. */
  private static final Map<Integer, Supplier<Set<Long>>> METRICS = RecentEntries.upTo(MAX_KEPT);

  private Profiles() {}

  /** Begins to take notes. To be called once for each SparkContext. */
  public static void collect(SparkContext context) {
    context.listenerBus().addToQueue(new Profiles(), Operations.QUEUE);
  }

  @Override
  public void onOtherEvent(SparkListenerEvent event) {
    if (event instanceof SparkListenerSQLExecutionStart) {
      SparkListenerSQLExecutionStart start = (SparkListenerSQLExecutionStart) event;
      if (start.jobGroupId().isDefined()) {
        Set<Long> added = Set.of(start.executionId());
        PLANS.merge(start.jobGroupId().get(), added, Profiles::union);
      }
    }
  }

  private static Set<Long> union(Set<Long> some, Set<Long> others) {
    Set<Long> all = new TreeSet<>(some);
    all.addAll(others);
    return all;
  }

  @Override
  public void onStageSubmitted(SparkListenerStageSubmitted event) {
    StageInfo stage = event.stageInfo();
    METRICS.put(stage.stageId(), () -> changedMetrics(stage));
  }

  @Override
  public void onStageCompleted(SparkListenerStageCompleted event) {
    // Without the rest of the stage, which is large.
    Set<Long> changed = changedMetrics(event.stageInfo());
    METRICS.put(event.stageInfo().stageId(), () -> changed);
  }

  @SuppressWarnings({"unchecked", "rawtypes"})
  private static Set<Long> changedMetrics(StageInfo stage) {
    return new TreeSet<>((Set) CollectionConverters.asJava(stage.accumulables()).keySet());
  }

  /** The plans and stages of an operation, as JSON. Without plans if Spark no longer has them. */
  public static String of(String operation, SparkContext context) {
    ObjectNode answer = JSON.createObjectNode();
    ArrayNode plans = answer.putArray("plans");
    Set<Integer> stages = new TreeSet<>();
    for (long id : PLANS.getOrDefault(operation, Set.of())) {
      SQLAppStatusStore store = SparkSession.getDefaultSession().get().sharedState().statusStore();
      Option<SQLExecutionUIData> plan = store.execution(id);
      if (plan.isDefined()) {
        Map<Long, Set<Integer>> stagesOfMetrics = new HashMap<>();
        for (Object stage : CollectionConverters.asJava(plan.get().stages())) {
          stages.add((Integer) stage);
          Supplier<Set<Long>> changed = METRICS.get((Integer) stage);
          for (Long metric : changed == null ? Set.<Long>of() : changed.get()) {
            stagesOfMetrics.computeIfAbsent(metric, key -> new TreeSet<>()).add((Integer) stage);
          }
        }
        writePlan(store.planGraph(id), values(store, id), stagesOfMetrics, plans.addArray());
      }
    }
    ArrayNode written = answer.putArray("stages");
    stages.forEach(stage -> writeStage(stage, context.statusStore(), written));
    return answer.toString();
  }

  /** The values of all metrics of a plan, as Spark shows them. */
  @SuppressWarnings({"unchecked", "rawtypes"})
  private static Map<Long, String> values(SQLAppStatusStore store, long id) {
    return (Map) CollectionConverters.asJava(store.executionMetrics(id));
  }

  private static void writePlan(
      SparkPlanGraph plan,
      Map<Long, String> values,
      Map<Long, Set<Integer>> stages,
      ArrayNode shown) {
    Map<Long, ArrayNode> inputs = new HashMap<>();
    for (SparkPlanGraphNode node : CollectionConverters.asJava(plan.nodes())) {
      if (node instanceof SparkPlanGraphCluster) {
        // Generated code that computes several operators at once.
        Set<Integer> ofAll = stagesOf(node, stages);
        for (SparkPlanGraphNode inner :
            CollectionConverters.asJava(((SparkPlanGraphCluster) node).nodes())) {
          inputs.put(inner.id(), writeOperator(inner, values, ofAll, stages, shown.addObject()));
        }
      } else {
        inputs.put(node.id(), writeOperator(node, values, Set.of(), stages, shown.addObject()));
      }
    }
    for (SparkPlanGraphEdge edge : CollectionConverters.asJava(plan.edges())) {
      inputs.get(edge.toId()).add(edge.fromId());
    }
  }

  private static Set<Integer> stagesOf(SparkPlanGraphNode node, Map<Long, Set<Integer>> stages) {
    Set<Integer> found = new TreeSet<>();
    for (SQLPlanMetric metric : CollectionConverters.asJava(node.metrics())) {
      found.addAll(stages.getOrDefault(metric.accumulatorId(), Set.of()));
    }
    return found;
  }

  /** Returns the list for the ids of the operators from which this one gets its rows. */
  private static ArrayNode writeOperator(
      SparkPlanGraphNode node,
      Map<Long, String> values,
      Set<Integer> ofCluster,
      Map<Long, Set<Integer>> stages,
      ObjectNode shown) {
    String description = node.desc();
    shown.put("id", node.id());
    shown.put("name", node.name());
    shown.put(
        "description", description.substring(0, Math.min(MAX_DESCRIPTION, description.length())));
    for (SQLPlanMetric metric : CollectionConverters.asJava(node.metrics())) {
      String value = values.get(metric.accumulatorId());
      if (metric.name().equals(ROWS) && value != null) {
        // Spark writes it as 1,234.
        shown.put("rows", Long.parseLong(value.replace(",", "")));
      }
    }
    Set<Integer> own = stagesOf(node, stages);
    own.addAll(ofCluster);
    own.forEach(shown.putArray("stages")::add);
    return shown.putArray("inputs");
  }

  private static void writeStage(int id, AppStatusStore store, ArrayNode shown) {
    StageData stage;
    try {
      stage = store.lastStageAttempt(id);
    } catch (NoSuchElementException forgotten) {
      return;
    }
    if (stage.submissionTime().isEmpty()) {
      // It was skipped, or has not begun.
      return;
    }
    long now = System.currentTimeMillis();
    long end = timeOf(stage.completionTime(), now);
    long begin = timeOf(stage.firstTaskLaunchedTime(), end);
    ObjectNode written = shown.addObject();
    written.put("stageId", id);
    written.put("waitMs", Math.max(0, begin - timeOf(stage.submissionTime(), begin)));
    written.put("timeMs", Math.max(0, end - begin));
    written.put("tasks", stage.numTasks());
    written.put("spillBytes", stage.diskBytesSpilled());
    int begun = stage.numCompleteTasks() + stage.numActiveTasks();
    writeTask("longestTask", 0, stage, store, now, written);
    writeTask("typicalTask", begun / 2, stage, store, now, written);
  }

  private static long timeOf(Option<Date> date, long otherwise) {
    return date.isDefined() ? date.get().getTime() : otherwise;
  }

  /** Writes a task that runs or has succeeded. {@code place} 0 is the one that takes longest. */
  private static void writeTask(
      String name, int place, StageData stage, AppStatusStore store, long now, ObjectNode shown) {
    Option<String> byDuration = Option.apply(TaskIndexNames.DURATION());
    List<TaskStatus> statuses = List.of(TaskStatus.RUNNING, TaskStatus.SUCCESS);
    for (TaskData task :
        CollectionConverters.asJava(
            store.taskList(
                stage.stageId(), stage.attemptId(), place, 1, byDuration, false, statuses))) {
      ObjectNode written = shown.putObject(name);
      boolean runs = task.status().equals(TaskStatus.RUNNING.toString());
      long duration = task.duration().isDefined() ? (Long) task.duration().get() : 0;
      written.put("timeMs", runs ? now - task.launchTime().getTime() : duration);
      if (task.taskMetrics().isDefined()) {
        TaskMetrics metrics = task.taskMetrics().get();
        written.put(
            "rows",
            metrics.inputMetrics().recordsRead() + metrics.shuffleReadMetrics().recordsRead());
        written.put(
            "bytes",
            metrics.inputMetrics().bytesRead()
                + metrics.shuffleReadMetrics().localBytesRead()
                + metrics.shuffleReadMetrics().remoteBytesRead());
      }
    }
  }
}
