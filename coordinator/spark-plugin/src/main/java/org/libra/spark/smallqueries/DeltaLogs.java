package org.libra.spark.smallqueries;

import static scala.jdk.javaapi.CollectionConverters.asJava;

import java.util.Arrays;
import org.apache.spark.Dependency;
import org.apache.spark.NarrowDependency;
import org.apache.spark.rdd.RDD;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.Repartition;
import org.apache.spark.sql.catalyst.plans.logical.RepartitionByExpression;
import org.apache.spark.sql.catalyst.trees.TreePattern$;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.LogicalRDD;
import org.apache.spark.sql.execution.datasources.FileIndex;
import org.apache.spark.sql.execution.datasources.FileScanRDD;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.libra.spark.common.PlanRewrite;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.TableFormats;
import scala.Option;

/**
 * Recognizes the plans with which Delta Lake reads a table's log, and fits the number of their
 * partitions to the size of that log.
 *
 * <p>Delta replays the log once for each snapshot, and caches the result, the <i>state</i>, as an
 * RDD that all sessions share. Each query of the table then runs one task for each partition of
 * that RDD: by default 50, whatever the size.
 */
public final class DeltaLogs {
  /** Delta's setting for the partitions of the state. */
  static final String PARTITIONS_KEY = "spark.databricks.delta.snapshotPartitions";

  /** The part of a log that one task replays. A log is <i>small</i> if it needs only one task. */
  static final long BYTES_PER_PARTITION = 1 << 20;

  /** The cost of opening a file, in bytes. One task opens its files one after the other. */
  private static final long BYTES_PER_FILE = 16 << 10;

  private static final long UNKNOWN = Long.MAX_VALUE;

  private DeltaLogs() {}

  /**
   * Gives each replay in the plan one partition for each {@link #BYTES_PER_PARTITION} of its log,
   * but no more than Delta would. A small log also needs no shuffle.
   */
  public static LogicalPlan choosePartitions(LogicalPlan plan, SparkSession session) {
    if (!plan.containsPattern(TreePattern$.MODULE$.REPARTITION_OPERATION())) {
      return plan;
    }
    boolean isSet = session.sessionState().conf().contains(PARTITIONS_KEY);
    return plan.transformUp(
        new PlanRewrite<LogicalPlan>(
            node ->
                node instanceof RepartitionByExpression shuffle
                        && TableFormats.isShuffleOfDeltaReplay(shuffle)
                    ? resize(shuffle, isSet)
                    : node));
  }

  private static LogicalPlan resize(RepartitionByExpression shuffle, boolean isSet) {
    long needed = (sizeOfFiles(shuffle) - 1) / BYTES_PER_PARTITION + 1;
    if (needed == 1 && (!isSet || shuffle.numPartitions() == 1)) {
      return new Repartition(1, false, shuffle.child());
    }
    return isSet || needed >= shuffle.numPartitions()
        ? shuffle
        : CaseClass.copy(shuffle, "optNumPartitions", Option.apply((int) needed));
  }

  /** Returns whether Delta has made this plan to read a log, of any size. */
  public static boolean readsLog(LogicalPlan plan) {
    return sizeOfFiles(plan) != UNKNOWN
        || plan.exists(
            it -> it instanceof LogicalRDD rows && TableFormats.isDeltaState(rows.rdd()));
  }

  /** Returns whether the plan reads only files of a log, and these are small together. */
  static boolean readsSmallLogFiles(LogicalPlan plan) {
    return sizeOfFiles(plan) <= BYTES_PER_PARTITION;
  }

  /**
   * Returns {@link #UNKNOWN} unless all leaves have Delta's own index of log files. A user who
   * reads {@code _delta_log} as JSON gets another index.
   */
  private static long sizeOfFiles(LogicalPlan plan) {
    long bytes = 0;
    for (LogicalPlan leaf : asJava(plan.collectLeaves())) {
      if (!(leaf instanceof LogicalRelation table
          && table.relation() instanceof HadoopFsRelation relation
          && TableFormats.isDeltaLogIndex(relation.location()))) {
        return UNKNOWN;
      }
      FileIndex files = relation.location();
      bytes += files.sizeInBytes() + BYTES_PER_FILE * files.inputFiles().length;
    }
    return bytes;
  }

  /** Returns whether this is the cached state of a small log, with or without parsed statistics. */
  static boolean isSmallState(LogicalPlan leaf) {
    return leaf instanceof LogicalRDD state
        && TableFormats.isDeltaState(state.rdd())
        && sizeOfFiles(state.rdd()) <= BYTES_PER_PARTITION;
  }

  /** Returns {@link #UNKNOWN} if computing the RDD needs a shuffle, or reads anything but files. */
  private static long sizeOfFiles(RDD<?> rdd) {
    if (rdd instanceof FileScanRDD scan) {
      return asJava(scan.filePartitions()).stream()
          .flatMap(partition -> Arrays.stream(partition.files()))
          .mapToLong(split -> split.length())
          .sum();
    }
    long bytes = 0;
    for (Dependency<?> input : asJava(rdd.dependencies())) {
      long ofInput = input instanceof NarrowDependency ? sizeOfFiles(input.rdd()) : UNKNOWN;
      if (ofInput == UNKNOWN) {
        return UNKNOWN;
      }
      bytes += ofInput;
    }
    return rdd.dependencies().isEmpty() ? UNKNOWN : bytes;
  }
}
