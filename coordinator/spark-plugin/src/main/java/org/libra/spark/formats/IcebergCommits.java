package org.libra.spark.formats;

import java.util.List;
import java.util.Locale;
import java.util.Set;
import org.apache.spark.SparkException;
import org.apache.spark.sql.catalyst.plans.logical.DeleteFromTableWithFilters;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.TruncateTable;
import org.apache.spark.sql.catalyst.plans.logical.V2WriteCommand;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.SparkStrategy;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.libra.spark.cancel.CancellableWrite;
import org.libra.spark.cancel.VisibleChanges;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.ForwardingProxy;
import org.libra.spark.tables.ClusterLock;
import org.libra.spark.tables.TableSettings;
import scala.Option;
import scala.Some;
import scala.collection.immutable.Seq;

/**
 * Runs each commit to an Iceberg table under a lock, and tells {@link CancellableWrite} when a
 * commit begins.
 *
 * <p>Iceberg relies on its catalog to reject the second of two concurrent commits, but some
 * catalogs accept both and lose one. Even with a correct catalog, competing writers can run out of
 * retries. The lock prevents both problems. It can time out, so a dead server cannot keep the table
 * locked.
 */
public final class IcebergCommits extends SparkStrategy {
  private static final String WRITE_FIELD = "write";

  /** The errors with which Iceberg says that a commit has certainly not happened. */
  private static final Set<String> REFUSALS =
      Set.of(
          "org.apache.iceberg.exceptions.CommitFailedException",
          "org.apache.iceberg.exceptions.ValidationException");

  @Override
  public Seq<SparkPlan> apply(LogicalPlan plan) {
    List<SparkPlan> plans = List.of();
    if (plan instanceof DeleteFromTableWithFilters || plan instanceof TruncateTable) {
      // The optimizer has replaced a DELETE by one of whole files, whose commit has no hook.
      VisibleChanges.beginChange();
    }
    if (plan instanceof V2WriteCommand command
        && command.table() instanceof DataSourceV2Relation relation) {
      int field = plan.productElementNames().indexOf(WRITE_FIELD);
      // Wrap the Write only if its class is in Iceberg's package. An already wrapped Write fails
      // this test, so Spark's built-in strategy handles the rewritten plan.
      if (field >= 0
          && plan.productElement(field) instanceof Some<?> write
          && write.get().getClass().getName().startsWith(TableSettings.ICEBERG_PACKAGE)) {
        String lock = "commit of " + relation.table().name().toLowerCase(Locale.ROOT);
        plans =
            List.of(
                planLater(
                    CaseClass.copy(plan, WRITE_FIELD, Option.apply(withLock(write.get(), lock)))));
      }
    }
    return Plans.seq(plans);
  }

  /** Wraps a Write and the BatchWrite that it creates, so that the commit takes the named lock. */
  @SuppressWarnings("try")
  private static Object withLock(Object write, String name) {
    return ForwardingProxy.create(
        write,
        (method, arguments, original) ->
            switch (method.getName()) {
              case "toBatch" -> withLock(original.run(), name);
              case "commit" -> {
                try (ClusterLock lock = ClusterLock.take(name, true)) {
                  Runnable undo = CancellableWrite.beginCommit();
                  try {
                    yield original.run();
                  } catch (RuntimeException error) {
                    if (REFUSALS.contains(error.getClass().getName())) {
                      undo.run();
                    }
                    throw error;
                  }
                } catch (SparkException cancelled) {
                  // A proxy would wrap this checked exception, and hide its error class.
                  throw Errors.asUnchecked(cancelled);
                }
              }
              default -> original.run();
            });
  }
}
