package org.libra.spark.session.settings;

import java.util.HashMap;
import java.util.Map;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.ResetCommand;
import org.libra.spark.authorization.Caller;
import org.libra.spark.authorization.grants.Grants;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;

/**
 * Makes a user's RESET keep the locked settings of the coordinators' {@code spark.config}. Spark
 * restores only the server's own values.
 */
public record KeepLockedSettings(SparkSession session) implements PlanRule {
  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    if (!(plan instanceof ResetCommand reset) || !Grants.current().restricts(Caller.current())) {
      return plan;
    }
    return Plans.command("RESET", (name, options) -> run(reset));
  }

  private String[] run(ResetCommand reset) {
    Map<String, String> settings = session.sessionState().conf().settings();
    // Spark empties the settings first. No other statement of the session may see that state.
    synchronized (settings) {
      Map<String, String> kept = new HashMap<>(settings);
      kept.entrySet()
          .removeIf(it -> !SessionSettings.isLockedDefault(it.getKey(), it.getValue(), session));
      try {
        reset.run(session);
      } finally {
        settings.putAll(kept);
      }
    }
    return new String[0];
  }
}
