package org.libra.spark.writes;

import java.util.List;
import org.apache.spark.sql.catalyst.analysis.ResolvedIdentifier;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.V2CreateTableAsSelectPlan;
import org.libra.spark.cancel.VisibleChanges;
import org.libra.spark.cancel.WriteGate;
import org.libra.spark.common.Catalogs;
import org.libra.spark.common.PlanRule;
import org.libra.spark.compat.CallStack;
import org.libra.spark.compat.SparkClasses;
import org.libra.spark.tables.AddTableLocks;
import org.libra.spark.tables.WriteScope;

/** Finds the operations that {@link WriteGate} can guard, before they wait for their locks. */
public record GuardWrites() implements PlanRule {
  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    List<LogicalPlan> commands = AddTableLocks.commands(plan);
    if (commands.size() == 1
        && canBeGuarded(commands.get(0))
        && RegisterCancellableWrites.isWholeOperation()
        && VisibleChanges.isRepeatable(CallStack::isInClientsRelation)) {
      WriteGate.guard(
          commands.get(0) instanceof V2CreateTableAsSelectPlan create
                  && create.name() instanceof ResolvedIdentifier table
              ? Catalogs.fullName(table.catalog(), table.identifier())
              : List.of(),
          WriteScope.ofCommand(commands.get(0)));
    }
    return plan;
  }

  private static boolean canBeGuarded(LogicalPlan command) {
    // saveAsTable asks for its grant at once, unless it appends to a table that exists.
    return RecordVisibleChanges.isGuardedWrite(command)
        || command.getClass().getSimpleName().equals(SparkClasses.SAVE_AS_TABLE_COMMAND);
  }
}
