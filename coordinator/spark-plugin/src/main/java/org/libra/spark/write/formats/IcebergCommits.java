package org.libra.spark.write.formats;

import java.util.List;
import java.util.Set;
import java.util.UUID;
import org.apache.spark.SparkException;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.V2WriteCommand;
import org.apache.spark.sql.connector.catalog.StagedTable;
import org.apache.spark.sql.connector.write.Write;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.SparkStrategy;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.libra.spark.common.Errors;
import org.libra.spark.common.NodeField;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.ForwardingProxy;
import org.libra.spark.compat.IcebergLog;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.compat.iceberg.ManifestTasks;
import org.libra.spark.storage.TableSettings;
import org.libra.spark.write.WriteAttempts;
import org.libra.spark.write.conflicts.ReplacedTable;
import org.libra.spark.write.conflicts.SnapshotRead;
import org.libra.spark.write.locks.CommitLock;
import org.libra.spark.write.locks.LockedCommand;
import org.libra.spark.write.locks.TableTurn;
import scala.Option;
import scala.Some;
import scala.collection.immutable.Seq;

/**
 * Runs the commit of each write to an Iceberg table under a lock, and tells {@link WriteAttempts}
 * when a commit begins.
 *
 * <p>Iceberg relies on its catalog to reject the second of two concurrent commits, but some
 * catalogs accept both and lose one. Even with a correct catalog, competing writers can run out of
 * retries. The {@link CommitLock} prevents both problems. Under the lock, a write first checks that
 * what it has read is unchanged.
 */
public final class IcebergCommits extends SparkStrategy {
  /** The errors with which Iceberg says that a commit has certainly not happened. */
  private static final Set<String> REFUSALS =
      Set.of(
          "org.apache.iceberg.exceptions.CommitFailedException",
          "org.apache.iceberg.exceptions.ForbiddenException",
          "org.apache.iceberg.exceptions.NotAuthorizedException",
          "org.apache.iceberg.exceptions.ValidationException");

  /** Marks the proxies of this strategy. */
  private interface CommitHandler extends ForwardingProxy.Handler {}

  /** Returns whether this write waits for its grant before it commits. */
  public static boolean intercepts(Write write) {
    return ForwardingProxy.handlerOf(write) instanceof CommitHandler;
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
        ReplacedTable replaced =
            relation.table() instanceof StagedTable ? new ReplacedTable(relation) : null;
        Object wrapped =
            wrap(write.get(), new Commit(write.get(), relation, SnapshotRead.of(plan), replaced));

        plans = List.of(planLater(CaseClass.copy(plan, "write", Option.apply(wrapped))));
      }
    }
    return Plans.seq(plans);
  }

  /** Wraps a Write and the BatchWrite that it creates, to intercept the commit. */
  private static Object wrap(Object target, Commit commit) {
    return ForwardingProxy.create(
        target,
        (CommitHandler)
            (method, arguments, original) ->
                switch (method.getName()) {
                  case "toBatch" -> wrap(original.run(), commit);
                  case "commit" -> commit.run(original);
                  default -> original.run();
                });
  }

  /**
   * The commit of one write.
   *
   * @param write Iceberg's implementation of Spark's Write
   * @param read null unless the write has read its target
   * @param replaced null unless the write is part of a CREATE or REPLACE TABLE
   */
  private record Commit(
      Object write, DataSourceV2Relation relation, SnapshotRead read, ReplacedTable replaced) {

    @SuppressWarnings("try")
    Object run(ForwardingProxy.OriginalCall original) throws Throwable {
      String table = replaced == null ? relation.table().name() : replaced.name();
      String name = CommitLock.nameOf(table);
      try {
        TableTurn turn = TableTurn.shareForCommit(IcebergLog.directoryOf(write));
        LockedCommand command = LockedCommand.current();
        if (replaced != null && command != null) {
          // This commit is only staged. Spark publishes it afterwards, and that needs the locks
          // too.
          command.runAfterStatement(turn::close);
          command.runAfterStatement(CommitLock.take(name)::close);
          command.checkLocksStillHeld();
          return runLocked(original, name);
        }
        try (turn;
            CommitLock lock = CommitLock.take(name)) {
          return runLocked(original, name);
        }
      } catch (SparkException refused) {
        // A proxy would wrap this checked exception, and hide its error class.
        throw Errors.asUnchecked(refused);
      }
    }

    private Object runLocked(ForwardingProxy.OriginalCall original, String lock) throws Throwable {
      checkForConflicts();
      String id = UUID.randomUUID().toString();
      WriteAttempts.awaitGrant(List.of(), () -> IcebergReceipt.of(relation, write, id, lock));
      Runnable undo = WriteAttempts.beginCommit();
      TableFormats.setIcebergSnapshotProperty(IcebergReceipt.ATTEMPT_PROPERTY, id);
      try {
        Object result = ManifestTasks.commit(write, original);
        WriteAttempts.endCommit(true);
        return result;
      } catch (RuntimeException error) {
        if (REFUSALS.contains(error.getClass().getName())) {
          WriteAttempts.endCommit(false);
          undo.run();
        }
        throw read == null || replaced != null
            ? error
            : read.explain(error, IcebergLog.ofWrite(write), IcebergLog.branchOf(write));
      } finally {
        TableFormats.setIcebergSnapshotProperty(IcebergReceipt.ATTEMPT_PROPERTY, null);
      }
    }

    private void checkForConflicts() {
      try {
        IcebergLog present = replaced == null ? null : replaced.checkUnchanged();
        if (read != null) {
          read.checkUnchanged(
              present == null ? IcebergLog.refreshedForWrite(write) : present,
              IcebergLog.branchOf(write));
        }
      } catch (RuntimeException error) {
        IcebergLog.deleteFilesOnAbort(write);
        throw error;
      }
    }
  }
}
