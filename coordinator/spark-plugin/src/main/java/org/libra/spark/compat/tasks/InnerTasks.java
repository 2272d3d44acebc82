package org.libra.spark.compat.tasks;

import java.util.List;
import org.apache.spark.TaskContext;
import org.apache.spark.TaskContext$;
import org.apache.spark.TaskContextImpl;
import org.apache.spark.memory.TaskMemoryManager;
import org.libra.spark.compat.Reflection;

/** Creates task contexts. Their constructor differs between Spark versions. */
public final class InnerTasks {
  private static final List<String> SHARED_FIELDS =
      List.of("stageId", "stageAttemptNumber", "attemptNumber", "localProperties", "taskMetrics");

  private InnerTasks() {}

  /**
   * Returns a context for a part of a task. It has the task's stage, properties and metrics, but it
   * can be killed and completed on its own.
   *
   * @param attemptId the id under which Spark keeps the part's locks on blocks
   */
  public static TaskContextImpl within(TaskContext task, long attemptId, TaskMemoryManager memory) {
    TaskContextImpl inner = TaskContext$.MODULE$.empty();
    SHARED_FIELDS.forEach(field -> Reflection.write(inner, field, Reflection.read(task, field)));
    Reflection.write(inner, "taskAttemptId", attemptId);
    Reflection.write(inner, "taskMemoryManager", memory);
    return inner;
  }
}
