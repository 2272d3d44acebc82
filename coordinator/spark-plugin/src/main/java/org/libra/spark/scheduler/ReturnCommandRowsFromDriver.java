package org.libra.spark.scheduler;

import java.util.Map;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.execution.CommandResultExec;
import org.apache.spark.sql.execution.LocalTableScanExec;
import org.apache.spark.sql.execution.SparkPlan;
import org.libra.spark.compat.CaseClass;
import scala.Option;

/**
 * Lets commands such as SHOW, DESCRIBE and EXPLAIN answer without a core. The driver has their
 * rows, but Spark Connect starts tasks to encode them, unless they come from a local table.
 */
public final class ReturnCommandRowsFromDriver extends Rule<SparkPlan> {
  @Override
  public SparkPlan apply(SparkPlan plan) {
    return plan instanceof CommandResultExec result && result.rows().nonEmpty()
        ? CaseClass.create(
            LocalTableScanExec.class,
            Map.of("output", result.output(), "rows", result.rows(), "stream", Option.empty()))
        : plan;
  }
}
