package org.libra.spark.write.formats;

import java.util.Collections;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import java.util.UUID;
import org.apache.spark.SparkException;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.V2WriteCommand;
import org.apache.spark.sql.connector.write.Write;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.SparkStrategy;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.libra.spark.common.Errors;
import org.libra.spark.common.NodeField;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.ForwardingProxy;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.write.WriteAttempts;
import org.libra.spark.write.files.TableSettings;
import org.libra.spark.write.locks.ClusterLock;
import org.sparkproject.guava.collect.MapMaker;
import scala.Option;
import scala.Some;
import scala.collection.immutable.Seq;

/**
 * Runs each commit to an Iceberg table under a lock, and tells {@link WriteAttempts} when a commit
 * begins.
 *
 * <p>Iceberg relies on its catalog to reject the second of two concurrent commits, but some
 * catalogs accept both and lose one. Even with a correct catalog, competing writers can run out of
 * retries. The lock prevents both problems. It can time out, so a dead server cannot keep the table
 * locked.
 */
public final class IcebergCommits extends SparkStrategy {
  /** The errors with which Iceberg says that a commit has certainly not happened. */
  private static final Set<String> REFUSALS =
      Set.of(
          "org.apache.iceberg.exceptions.CommitFailedException",
          "org.apache.iceberg.exceptions.ForbiddenException",
          "org.apache.iceberg.exceptions.NotAuthorizedException",
          "org.apache.iceberg.exceptions.ValidationException");

  /** The writes that this strategy has wrapped. Weak keys are compared by identity. */
  private static final Set<Object> WRAPPED =
      Collections.newSetFromMap(new MapMaker().weakKeys().makeMap());

  /** Returns whether this write waits for its grant before it commits. */
  public static boolean intercepts(Write write) {
    return WRAPPED.contains(write);
  }

  @Override
  public Seq<SparkPlan> apply(LogicalPlan plan) {
    List<SparkPlan> plans = List.of();
    if (plan instanceof V2WriteCommand command
        && command.table() instanceof DataSourceV2Relation relation) {
      // Wrap the Write only if its class is in Iceberg's package. An already wrapped Write fails
      // this test, so Spark's built-in strategy handles the rewritten plan.
      if (NodeField.WRITE.of(plan) instanceof Some<?> write
          && write.get().getClass().getName().startsWith(TableSettings.ICEBERG_PACKAGE)) {
        Object wrapped = wrap(write.get(), write.get(), relation);
        WRAPPED.add(wrapped);
        plans = List.of(planLater(CaseClass.copy(plan, "write", Option.apply(wrapped))));
      }
    }
    return Plans.seq(plans);
  }

  /** Wraps a Write and the BatchWrite that it creates, to intercept the commit. */
  private static Object wrap(Object target, Object write, DataSourceV2Relation relation) {
    return ForwardingProxy.create(
        target,
        (method, arguments, original) ->
            switch (method.getName()) {
              case "toBatch" -> wrap(original.run(), write, relation);
              case "commit" -> commit(original, write, relation);
              default -> original.run();
            });
  }

  @SuppressWarnings("try")
  private static Object commit(
      ForwardingProxy.OriginalCall original, Object write, DataSourceV2Relation relation)
      throws Throwable {
    String name = "commit of " + relation.table().name().toLowerCase(Locale.ROOT);
    String id = UUID.randomUUID().toString();
    try (ClusterLock lock = ClusterLock.take(name, true)) {
      WriteAttempts.awaitGrant(List.of(), () -> IcebergReceipt.of(relation, write, id, name));
      Runnable undo = WriteAttempts.beginCommit();
      TableFormats.setIcebergSnapshotProperty(IcebergReceipt.ATTEMPT_PROPERTY, id);
      try {
        Object result = original.run();
        WriteAttempts.endCommit(true);
        return result;
      } catch (RuntimeException error) {
        if (REFUSALS.contains(error.getClass().getName())) {
          undo.run();
        }
        throw error;
      } finally {
        TableFormats.setIcebergSnapshotProperty(IcebergReceipt.ATTEMPT_PROPERTY, null);
      }
    } catch (SparkException refused) {
      // A proxy would wrap this checked exception, and hide its error class.
      throw Errors.asUnchecked(refused);
    }
  }
}
