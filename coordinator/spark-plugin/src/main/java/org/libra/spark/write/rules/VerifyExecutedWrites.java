package org.libra.spark.write.rules;

import java.util.List;
import java.util.Set;
import org.apache.spark.sql.catalyst.analysis.ResolvedIdentifier;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.V2CreateTableAsSelectPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.CommandResultExec;
import org.apache.spark.sql.execution.QueryExecution;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.UnionExec;
import org.apache.spark.sql.execution.adaptive.AdaptiveSparkPlanExec;
import org.apache.spark.sql.execution.command.DataWritingCommandExec;
import org.apache.spark.sql.execution.command.ExecutedCommandExec;
import org.apache.spark.sql.execution.datasources.WriteFiles;
import org.apache.spark.sql.execution.datasources.WriteFilesExec;
import org.apache.spark.sql.execution.datasources.v2.AtomicCreateTableAsSelectExec;
import org.apache.spark.sql.execution.datasources.v2.AtomicReplaceTableAsSelectExec;
import org.apache.spark.sql.execution.datasources.v2.V1FallbackWriters;
import org.apache.spark.sql.execution.datasources.v2.V2CommandExec;
import org.apache.spark.sql.execution.datasources.v2.V2ExistingTableWriteExec;
import org.libra.spark.catalog.commands.FileInsert;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.NodeField;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.write.WriteAttempts;
import org.libra.spark.write.formats.IcebergCommits;
import org.libra.spark.write.locks.LockedCommand;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Checks that the physical plan of a write still commits through the plug-in.
 *
 * <p>{@link GuardWrites} and {@link RecordVisibleChanges} check the logical plan. Afterwards, any
 * rule of another extension can replace the operator that commits. Such a write takes its commit
 * grant before it runs, without a receipt. So it is never repeated, and never reported as not
 * written.
 *
 * <p>The operators of the write's query are not checked: they are assumed to only compute rows.
 */
public final class VerifyExecutedWrites {
  private static final Logger LOG = LoggerFactory.getLogger(VerifyExecutedWrites.class);

  private VerifyExecutedWrites() {}

  /** Checks a physical plan. Throws if the write needs its grant now, and does not get it. */
  public static void check(SparkPlan plan, SparkSession session) {
    QueryExecution execution = DriverContext.execution();
    // A command that has already run is planned once more if its result is collected.
    if (execution == null
        || plan instanceof CommandResultExec
        || Plans.commands(execution.logical()).isEmpty()
        || !CallStack.isPreparingRootOfExecution()) {
      return;
    }
    // Prefer the normalized plan, which the plug-in's rules have checked, if it is still a command.
    List<LogicalPlan> commands = Plans.commands(execution.normalized());
    if (commands.isEmpty()) {
      commands = Plans.commands(execution.logical());
    }
    SparkPlan root = plan instanceof AdaptiveSparkPlanExec it ? it.executedPlan() : plan;
    List<SparkPlan> operators =
        root.getClass() == UnionExec.class
            ? CollectionConverters.asJava(root.children())
            : List.of(root);
    for (int i = 0; i < commands.size(); i++) {
      LogicalPlan command = commands.get(i);
      if (RecordVisibleChanges.reliesOnHooks(command)
          && (operators.size() != commands.size() || !keepsHooks(operators.get(i), command))) {
        LOG.info("{} is not guarded, because it runs as {}", command.nodeName(), root.nodeName());
        beginUnguardedWrite(command);
      }
    }
  }

  private static boolean keepsHooks(SparkPlan operator, LogicalPlan command) {
    if (!SparkClasses.isOperatorOfSpark(operator)) {
      return false;
    } else if (operator instanceof ExecutedCommandExec run) {
      return isSameKind((LogicalPlan) run.cmd(), command);
    } else if (operator instanceof DataWritingCommandExec write) {
      // Another writer's tasks could put their files directly into the table.
      LogicalPlan planned = (LogicalPlan) write.cmd();
      return isSameKind(planned, command)
          && (!(planned.children().head() instanceof WriteFiles)
              || write.child().exists(it -> it.getClass() == WriteFilesExec.class));
    } else if (operator instanceof V2ExistingTableWriteExec write) {
      return IcebergCommits.intercepts(write.write());
    } else if (operator instanceof V1FallbackWriters write) {
      return TableFormats.isDeltaObject(write.write());
    } else if (operator instanceof AtomicCreateTableAsSelectExec
        || operator instanceof AtomicReplaceTableAsSelectExec) {
      // These run a nested write, which gets its own check.
      return command instanceof V2CreateTableAsSelectPlan create
          && create.name() instanceof ResolvedIdentifier name
          && name.catalog() == NodeField.CATALOG.of(operator);
    }
    return operator instanceof V2CommandExec
        && RecordVisibleChanges.changesOnlySessionCatalog(command);
  }

  private static boolean isSameKind(LogicalPlan planned, LogicalPlan command) {
    return planned.getClass() == command.getClass() && RecordVisibleChanges.reliesOnHooks(planned);
  }

  private static void beginUnguardedWrite(LogicalPlan command) {
    LockedCommand locked = LockedCommand.current();
    if (locked != null && locked.writtenPartitions() != null) {
      // Nobody would add the new partitions to the catalog.
      throw Errors.raise(
          "UNSUPPORTED_FEATURE",
          "0A000",
          "An undeclared extension has replaced Spark's writer. Name it in spark.sql.extensions.");
    }
    Errors.orThrow(() -> LockedCommand.awaitGrant());
    WriteAttempts.beginChange();
    FileInsert insert = FileInsert.of(command);
    if (locked != null && insert != null) {
      locked.changesFromNowOn(Set.of(insert.directory()));
    }
  }
}
