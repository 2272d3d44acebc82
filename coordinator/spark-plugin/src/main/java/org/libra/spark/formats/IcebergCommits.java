package org.libra.spark.formats;

import java.util.List;
import java.util.Locale;
import org.apache.spark.SparkException;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.V2WriteCommand;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.SparkStrategy;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.libra.spark.cancel.CancellableWrite;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.ForwardingProxy;
import org.libra.spark.tables.ClusterLock;
import org.libra.spark.tables.TableSettings;
import scala.Option;
import scala.Some;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Lets the writes to an Iceberg table commit one after the other, and tells {@link
 * CancellableWrite} when a commit begins.
 *
 * <p>Iceberg relies on its catalog to refuse the second of two commits, but some catalogs accept
 * both and keep one. With a sound catalog, many writers can run out of retries. The lock cures
 * both. It can time out, so a dead server never blocks an Iceberg table.
 */
public final class IcebergCommits extends SparkStrategy {
  private static final String WRITE_FIELD = "write";

  @Override
  public Seq<SparkPlan> apply(LogicalPlan plan) {
    List<SparkPlan> plans = List.of();
    if (plan instanceof V2WriteCommand command
        && command.table() instanceof DataSourceV2Relation relation) {
      int field = plan.productElementNames().indexOf(WRITE_FIELD);
      // A proxy is in another package, so the copy goes on to Spark's own strategy.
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
    return CollectionConverters.asScala(plans).toList();
  }

  /** Wraps a Write of Spark, and the BatchWrite that it creates. */
  @SuppressWarnings("try")
  private static Object withLock(Object write, String name) {
    return ForwardingProxy.create(
        write,
        (method, arguments, original) ->
            switch (method.getName()) {
              case "toBatch" -> withLock(original.run(), name);
              case "commit" -> {
                try (ClusterLock lock = ClusterLock.take(name, true, null, null)) {
                  CancellableWrite.beginCommit();
                  yield original.run();
                } catch (SparkException cancelled) {
                  // A proxy would wrap this checked exception, and hide its error class.
                  throw Errors.asUnchecked(cancelled);
                }
              }
              default -> original.run();
            });
  }
}
