package org.libra.spark.scheduling;

import java.util.ArrayList;
import java.util.List;
import java.util.Properties;
import org.apache.spark.resource.ResourceProfile;
import org.apache.spark.scheduler.Schedulable;
import org.apache.spark.scheduler.TaskInfo;
import org.apache.spark.scheduler.TaskSetManager;
import org.libra.spark.common.DriverContext;
import scala.jdk.javaapi.CollectionConverters;

/** Reads the stages in Spark's scheduler. The caller must hold the scheduler's lock. */
final class Stages {
  private Stages() {}

  /**
   * Returns the stages in a pool and its child pools. Omits stages with a custom resource profile,
   * because they run on separate executors.
   */
  static List<TaskSetManager> below(Schedulable pool) {
    List<TaskSetManager> stages = new ArrayList<>();
    for (Schedulable entry : pool.schedulableQueue()) {
      if (!(entry instanceof TaskSetManager stage)) {
        stages.addAll(below(entry));
      } else if (usesSharedCores(stage)) {
        stages.add(stage);
      }
    }
    return stages;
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
}
