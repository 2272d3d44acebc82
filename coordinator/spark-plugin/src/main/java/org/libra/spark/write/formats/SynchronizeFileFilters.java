package org.libra.spark.write.formats;

import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.connector.read.Scan;
import org.apache.spark.sql.execution.ColumnarRule;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.datasources.v2.BatchScanExec;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.ForwardingProxy;
import org.libra.spark.storage.TableSettings;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Keeps an UPDATE with a subquery from doubling rows of an Iceberg table (apache/iceberg#18004).
 *
 * <p>Such an UPDATE reads one scan in two stages, and their threads both narrow it to the files
 * that will be replaced. In Iceberg 1.12.0, the second thread does not wait for the first. It then
 * copies the rows of all files, also of those that stay in the table.
 */
public final class SynchronizeFileFilters extends ColumnarRule {
  private static final String SCAN = TableSettings.ICEBERG_PACKAGE + "source.SparkCopyOnWriteScan";

  @Override
  public Rule<SparkPlan> preColumnarTransitions() {
    return new Rule<>() {
      @Override
      public SparkPlan apply(SparkPlan plan) {
        return plan.exists(SynchronizeFileFilters::isAffected) ? rewrite(plan) : plan;
      }
    };
  }

  /** Spark's transformations would ignore the new scan operator, because it equals the old one. */
  private static SparkPlan rewrite(SparkPlan node) {
    SparkPlan changed;
    if (isAffected(node)) {
      changed = CaseClass.copy(node, "scan", wrap(((BatchScanExec) node).scan()));
    } else if (node.exists(SynchronizeFileFilters::isAffected)) {
      changed =
          node.withNewChildrenInternal(
              Plans.seq(
                      CollectionConverters.asJava(node.children()).stream()
                          .map(SynchronizeFileFilters::rewrite)
                          .toList())
                  .toIndexedSeq());
    } else {
      return node;
    }
    changed.copyTagsFrom(node);
    return changed;
  }

  private static boolean isAffected(SparkPlan node) {
    return node instanceof BatchScanExec it && it.scan().getClass().getName().equals(SCAN);
  }

  private static Scan wrap(Scan scan) {
    return ForwardingProxy.create(
        scan,
        (method, arguments, original) -> {
          synchronized (scan) {
            return original.run();
          }
        });
  }
}
