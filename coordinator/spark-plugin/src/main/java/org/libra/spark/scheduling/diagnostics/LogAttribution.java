package org.libra.spark.scheduling.diagnostics;

import java.util.function.Supplier;
import java.util.function.UnaryOperator;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.spark.SparkContext;
import org.apache.spark.scheduler.Schedulable;
import org.apache.spark.scheduler.TaskSetManager;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.SparkThreads;
import org.libra.spark.grants.Grants;

/**
 * Finds the statement to which a log event belongs. In doubt it finds none. It takes none of
 * Spark's locks, because Spark logs while it holds them.
 */
record LogAttribution(SparkContext spark) {
  /** Matches only Spark's own words at the beginning. The rest can be a user's text. */
  private static final Pattern STAGE =
      Pattern.compile("(?:(?:Lost task|[Tt]ask) [\\d.]++ in stage|Stage) (\\d{1,9})\\b");

  /**
   * These packages search whole catalogs, check policies, and refresh the cached data of all users.
   */
  private static final Pattern WORK_ON_OTHER_OBJECTS =
      Pattern.compile(
          "org\\.libra\\.spark\\."
              + "(authorization|cache|catalog|grants|metadata|request|resultcache|session)\\.");

  /** Returns the statement for which this thread works, or null. */
  Diagnostics ofThread() {
    // A thread of a pool keeps the properties of the statement during which it was created.
    boolean isCurrent =
        spark.getLocalProperty(DriverContext.STATEMENT_PROPERTY) != null
            && (SparkThreads.isOfOneOperation(Thread.currentThread())
                || CallStack.hasPropertiesOfItsOperation());
    return isCurrent ? ofProperties(spark::getLocalProperty) : null;
  }

  private static Diagnostics ofProperties(UnaryOperator<String> properties) {
    Operation operation = Operations.find(Operation.Key.of(properties));
    return operation.isNamed() ? Diagnostics.of(operation) : null;
  }

  /** Returns the statement whose stage a line of the task scheduler is about, or null. */
  Diagnostics ofSchedulerLine(String logger, Supplier<String> message) {
    if (!logger.equals(TaskSetManager.class.getName()) || spark.isStopped()) {
      return null;
    }
    Matcher stage = STAGE.matcher(message.get());
    return stage.lookingAt()
        ? ofStage(Integer.parseInt(stage.group(1)), spark.taskScheduler().rootPool())
        : null;
  }

  /** Asks the scheduler, because a listener may hear of a stage only after its first failure. */
  private static Diagnostics ofStage(int id, Schedulable entry) {
    if (entry instanceof TaskSetManager stage) {
      return stage.stageId() == id && stage.taskSet().properties() != null
          ? ofProperties(stage.taskSet().properties()::getProperty)
          : null;
    }
    for (Schedulable child : entry.schedulableQueue()) {
      Diagnostics found = ofStage(id, child);
      if (found != null) {
        return found;
      }
    }
    return null;
  }

  /** Returns whether this thread may now work on objects that the statement's user cannot read. */
  static boolean mayBeAboutOthers(Diagnostics statement) {
    return Grants.current().hidesDataFrom(statement.caller)
        && (CallStack.isRecaching() || CallStack.isInPackages(WORK_ON_OTHER_OBJECTS));
  }
}
