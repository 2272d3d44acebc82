package org.libra.spark.write.rules;

import java.util.List;
import org.apache.spark.sql.catalyst.analysis.ResolvedIdentifier;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.V2CreateTableAsSelectPlan;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.commands.CommandEffects.Trait;
import org.libra.spark.catalog.commands.CommandTable;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CallStack;
import org.libra.spark.write.WriteAttempts;
import org.libra.spark.write.WriteScope;

/** Finds the operations that {@link WriteAttempts} can guard, before they wait for their locks. */
public record GuardWrites() implements PlanRule {
  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    List<LogicalPlan> commands = Plans.commands(plan);
    if (commands.size() == 1
        && canBeGuarded(commands.get(0))
        && RegisterCancellableWrites.isWholeOperation()
        && WriteAttempts.current().isRepeatable(CallStack::isInClientsRelation)) {
      WriteAttempts.current().permitRerun();
      WriteAttempts.guard(
          commands.get(0) instanceof V2CreateTableAsSelectPlan create
                  && create.name() instanceof ResolvedIdentifier table
              ? Catalogs.fullName(table.catalog(), table.identifier())
              : List.of(),
          WriteScope.ofCommand(commands.get(0)));
    }
    return plan;
  }

  private static boolean canBeGuarded(LogicalPlan command) {

    return RecordVisibleChanges.isGuardedWrite(command)
        || CommandTable.of(command).has(Trait.GUARDABLE);
  }
}
