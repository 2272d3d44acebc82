package org.libra.spark.session.python;

import java.util.Map;
import java.util.Properties;
import java.util.Set;
import org.apache.spark.TaskContextImpl;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.python.WorkerInternals;

/**
 * The properties of a task that talks to a confined worker. They include all settings of the
 * server, and Spark sends a worker each one that it can list. So only harmless ones are listed. The
 * JVM's own code still gets the others by name.
 */
final class TaskProperties extends Properties {
  private static final long serialVersionUID = 1;
  private static final Set<String> ALLOWED =
      Set.of(
          "spark.job.tags",
          "spark.jobGroup.id",
          "spark.scheduler.pool",
          "spark.sql.execution.id",
          "spark.sql.session.timeZone",
          "sql.streaming.queryId",
          "streaming.sql.batchId");

  private final Properties all;

  private TaskProperties(Properties all) {
    this.all = all;
    ALLOWED.stream().filter(all::containsKey).forEach(key -> super.put(key, all.get(key)));
  }

  static void restrict(TaskContextImpl task) {
    if (!(task.getLocalProperties() instanceof TaskProperties)) {
      WorkerInternals.setProperties(task, new TaskProperties(task.getLocalProperties()));
    }
  }

  @Override
  public String getProperty(String key) {
    return all.getProperty(key);
  }

  @Override
  public Object get(Object key) {
    return all.get(key);
  }

  @Override
  public Object getOrDefault(Object key, Object standard) {
    return all.getOrDefault(key, standard);
  }

  @Override
  public boolean containsKey(Object key) {
    return all.containsKey(key);
  }

  @Override
  public synchronized Object put(Object key, Object value) {
    return all.put(key, value);
  }

  @Override
  public synchronized Object remove(Object key) {
    return all.remove(key);
  }

  @Override
  public boolean isEmpty() {
    return entrySet().isEmpty();
  }

  @Override
  public Set<Map.Entry<Object, Object>> entrySet() {
    return CallStack.isListingSettings() ? all.entrySet() : super.entrySet();
  }
}
