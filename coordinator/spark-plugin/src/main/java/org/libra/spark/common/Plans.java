package org.libra.spark.common;

import java.util.List;
import java.util.function.BiConsumer;
import org.apache.hadoop.fs.FileStatus;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.connector.ExternalCommandRunner;
import org.apache.spark.sql.execution.command.ExternalCommandExecutor;
import org.apache.spark.sql.execution.datasources.FileIndex;
import org.apache.spark.sql.execution.datasources.PartitionDirectory;
import scala.collection.immutable.Map$;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;

/** Builds and inspects logical plans. */
public final class Plans {
  private Plans() {}

  /** Returns all nodes of a plan and of its subqueries. */
  public static List<LogicalPlan> allNodes(LogicalPlan plan) {
    return CollectionConverters.asJava(
        plan.collectWithSubqueries(new PlanRewrite<LogicalPlan>(node -> node)));
  }

  /**
   * Returns a command that calls the runner. Rules judge it by the package of the runner's class.
   */
  public static LogicalPlan command(String name, ExternalCommandRunner runner) {
    return new ExternalCommandExecutor(runner, name, Map$.MODULE$.empty());
  }

  /** Calls the action with each file of the index, and with the values of its partition. */
  public static void forEachFile(FileIndex index, BiConsumer<FileStatus, InternalRow> action) {
    Seq<Expression> noFilters = seq(List.of());
    for (PartitionDirectory partition :
        CollectionConverters.asJava(index.listFiles(noFilters, noFilters))) {
      CollectionConverters.asJava(partition.files())
          .forEach(file -> action.accept(file.fileStatus(), partition.values()));
    }
  }

  /** Copies a list into the immutable Scala sequence that Spark's nodes take. */
  public static <T> Seq<T> seq(List<T> list) {
    return CollectionConverters.asScala(list).toList();
  }
}
