package org.libra.spark.scheduling;

import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.stream.Stream;
import org.apache.spark.resource.ResourceProfile;
import org.apache.spark.scheduler.Schedulable;
import org.apache.spark.scheduler.TaskInfo;
import org.apache.spark.scheduler.TaskSetManager;
import org.libra.spark.common.DriverContext;
import scala.jdk.javaapi.CollectionConverters;

/** Reads the stages in Spark's scheduler. The caller must hold the scheduler's lock. */
final class Stages {
  /**
   * How long a new statement counts as "young", and so may use its pool's reserved cores. The
   * coordinator uses the same duration.
   */
  private static final Duration YOUNG_FOR = Duration.ofSeconds(10);

  private Stages() {}

  /**
   * Returns the stages in a pool and its child pools. Omits stages with a custom resource profile,
   * because they run on separate executors.
   */
  static List<TaskSetManager> below(Schedulable pool) {
    return pool.schedulableQueue().stream()
        .flatMap(it -> it instanceof TaskSetManager stage ? Stream.of(stage) : below(it).stream())
        .filter(Stages::usesSharedCores)
        .toList();
  }

  static boolean usesSharedCores(TaskSetManager stage) {
    return stage.taskSet().resourceProfileId() == ResourceProfile.DEFAULT_RESOURCE_PROFILE_ID();
  }

  /** Returns a local property of the stage's job, or "" if it is not set. */
  static String property(TaskSetManager stage, String key) {
    Properties properties = stage.taskSet().properties();
    return properties == null ? "" : properties.getProperty(key, "");
  }

  static String operationId(TaskSetManager stage) {
    return DriverContext.operationIdOfJob(stage.taskSet().properties());
  }

  static List<TaskInfo> runningTasks(TaskSetManager stage) {
    return CollectionConverters.asJava(stage.runningTasksSet()).stream()
        .map(stage.taskInfos()::apply)
        .toList();
  }

  static int waitingTasks(TaskSetManager stage) {
    int left = stage.numTasks() - stage.tasksSuccessful() - stage.runningTasks();
    // A finished task is neither running nor successful while Spark fetches its result.
    for (int index = stage.numTasks() - 1; index >= 0 && left > 0 && !stage.isZombie(); index--) {
      if (stage.copiesRunning()[index] == 0 && !stage.successful()[index]) {
        return left;
      }
    }
    return 0;
  }

  /** Returns whether the stage's statement started recently and has not been cancelled. */
  static boolean isYoung(TaskSetManager stage) {
    try {
      String started = property(stage, DriverContext.OPERATION_START_PROPERTY);
      return !started.isEmpty()
          && !stage.isZombie()
          && System.nanoTime() - Long.parseLong(started) < YOUNG_FOR.toNanos();
    } catch (NumberFormatException setByUser) {
      return false;
    }
  }
}
