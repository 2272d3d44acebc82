package org.libra.spark.scheduling;

import java.util.Map;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.execution.CommandResultExec;
import org.apache.spark.sql.execution.LocalTableScanExec;
import org.apache.spark.sql.execution.SparkPlan;
import org.libra.spark.compat.CaseClass;
import scala.Option;

/**
 * Lets commands such as SHOW, DESCRIBE and EXPLAIN return results without waiting for a free core.
 * The rows are already on the driver, but Spark Connect would start tasks to encode them. This rule
 * avoids those tasks by turning the result into a LocalTableScanExec.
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
