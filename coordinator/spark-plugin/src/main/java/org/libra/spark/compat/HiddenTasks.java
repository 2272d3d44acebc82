package org.libra.spark.compat;

import java.lang.reflect.Field;
import org.apache.spark.scheduler.PendingTasksByLocality;
import org.apache.spark.scheduler.TaskSetManager;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Hides a stage's pending tasks from Spark's scheduler, by swapping in empty task lists. The caller
 * must hold the scheduler's lock.
 */
public final class HiddenTasks {
  private static final Field TASKS = field("pendingTasks");
  private static final Field SPECULATIVE_TASKS = field("pendingSpeculatableTasks");
  private static final Field LOCALITY = field("currentLocalityIndex");
  private static final Field LOCALITY_SINCE = field("lastLocalityWaitResetTime");

  private final TaskSetManager stage;
  private final PendingTasksByLocality tasks;
  private final PendingTasksByLocality speculativeTasks;
  private final int locality;
  private final long localitySince;

  /** Hides the tasks until {@link #showAgain}. */
  public HiddenTasks(TaskSetManager stage) {
    this.stage = stage;
    tasks = stage.pendingTasks();
    speculativeTasks = stage.pendingSpeculatableTasks();
    try {
      locality = LOCALITY.getInt(stage);
      localitySince = LOCALITY_SINCE.getLong(stage);
      TASKS.set(stage, new PendingTasksByLocality());
      SPECULATIVE_TASKS.set(stage, new PendingTasksByLocality());
    } catch (IllegalAccessException impossible) {
      throw new IllegalStateException(impossible);
    }
  }

  /** Returns whether the running Spark version has the private fields that this class needs. */
  public static boolean isSupported() {
    return TASKS != null && SPECULATIVE_TASKS != null && LOCALITY != null && LOCALITY_SINCE != null;
  }

  /**
   * Restores the stage's task lists, and adds any tasks queued in the meantime, such as retries.
   */
  public void showAgain() {
    var added = CollectionConverters.asJava(stage.pendingTasks().all());
    var addedSpeculative = CollectionConverters.asJava(stage.pendingSpeculatableTasks().all());
    try {
      TASKS.set(stage, tasks);
      SPECULATIVE_TASKS.set(stage, speculativeTasks);
      // Restore the locality level. Spark relaxes it when a stage has no pending tasks, so the
      // stage would no longer wait for the executors that hold its data.
      if (LOCALITY.getInt(stage) > locality) {
        LOCALITY.setInt(stage, locality);
        LOCALITY_SINCE.setLong(stage, localitySince);
      }
    } catch (IllegalAccessException impossible) {
      throw new IllegalStateException(impossible);
    }
    added.forEach(index -> stage.addPendingTask((Integer) index, true, false));
    addedSpeculative.forEach(index -> stage.addPendingTask((Integer) index, true, true));
  }

  private static Field field(String name) {
    try {
      return Reflection.field(TaskSetManager.class, name);
    } catch (NoSuchFieldException otherSpark) {
      return null;
    }
  }
}
