package org.libra.spark.compat.tasks;

import java.util.List;
import org.apache.spark.TaskContext;
import org.apache.spark.TaskContext$;
import org.apache.spark.TaskContextImpl;
import org.apache.spark.memory.MemoryConsumer;
import org.apache.spark.memory.TaskMemoryManager;
import org.libra.spark.compat.Reflection;

/** Creates task contexts. Their constructor differs between Spark versions. */
public final class InnerTasks {
  private static final List<String> SHARED_FIELDS =
      List.of("stageId", "stageAttemptNumber", "attemptNumber", "localProperties", "taskMetrics");

  private InnerTasks() {}

  /** Sets the size of the pages that an operator allocates from now on, except for larger rows. */
  public static void setPageSize(MemoryConsumer operator, long bytes) {
    Reflection.write(operator, "pageSize", bytes);
  }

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
