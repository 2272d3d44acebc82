package org.libra.spark.common;

import java.util.function.Consumer;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.rules.Rule;

/** Checks or rewrites a logical plan. Unlike Spark's rules, it can be a record or a lambda. */
public interface PlanRule {
  LogicalPlan apply(LogicalPlan plan);

  /** Returns a rule that changes nothing. */
  static PlanRule observer(Consumer<LogicalPlan> look) {
    return plan -> {
      look.accept(plan);
      return plan;
    };
  }

  default Rule<LogicalPlan> forSpark() {
    return forSpark(getClass().getName());
  }

  default Rule<LogicalPlan> forSpark(String name) {
    return new Rule<>() {
      @Override
      public LogicalPlan apply(LogicalPlan plan) {
        return PlanRule.this.apply(plan);
      }

      @Override
      public String ruleName() {
        return name;
      }
    };
  }
}
