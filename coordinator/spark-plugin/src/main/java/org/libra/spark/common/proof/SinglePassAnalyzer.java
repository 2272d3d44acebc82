package org.libra.spark.common.proof;

import java.util.List;
import java.util.Optional;
import org.apache.spark.internal.config.ConfigEntry;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.ResetCommand;
import org.apache.spark.sql.execution.command.SetCommand;
import org.apache.spark.sql.internal.SQLConf;
import org.libra.spark.common.PlanRule;

/**
 * Keeps Spark's single-pass analyzer off. That analyzer opens tables and files without calling the
 * hooks before and during the analysis, and a setting can select it after {@link HookProof} has
 * passed.
 *
 * <p>A server refuses each change that would select it, because no hook could stop it in time. As a
 * rule, this class finds the settings that a server does not see being set: those that are stored
 * with a view or a function, and those of a batch's program. The rule must be installed before the
 * analysis, and also after it, where the single-pass analyzer calls it.
 */
public record SinglePassAnalyzer(SparkSession session) implements PlanRule {
  /**
   * A dual run counts too: it runs the single-pass analyzer even after a hook has refused a plan.
   */
  private static final List<ConfigEntry<Object>> SWITCHES =
      List.of(
          SQLConf.ANALYZER_SINGLE_PASS_RESOLVER_ENABLED(),
          SQLConf.ANALYZER_SINGLE_PASS_RESOLVER_ENABLED_TENTATIVELY(),
          SQLConf.ANALYZER_DUAL_RUN_LEGACY_AND_SINGLE_PASS_RESOLVER());

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    // Allow SET and RESET: they open no table or file, and users need them to undo the setting.
    if (plan instanceof SetCommand || plan instanceof ResetCommand) {
      return plan;
    }
    // Inside a view or a function, these are its stored settings.
    Optional<String> key = enabledKey(SQLConf.get());
    if (key.isEmpty()) {
      return plan;
    }
    String remedy =
        key.equals(enabledKey(session.sessionState().conf()))
            ? "set it to false in this session"
            : "create the view or function that has stored it again, without that setting";
    throw refusal(key.get(), remedy).error();
  }

  /** Checks the settings with which each session of a server or batch begins. */
  static Optional<UnprovenHooks> checkInitialSettings(SQLConf settings) {
    return enabledKey(settings)
        .map(
            key -> refusal(key, "set it to false in Spark's configuration, and start Spark again"));
  }

  /** Returns why no session may have this value; empty if the value is harmless. */
  public static Optional<UnprovenHooks> checkChange(String key, String value) {
    boolean enables =
        SWITCHES.stream().anyMatch(it -> it.key().equals(key))
            && !value.trim().equalsIgnoreCase("false");
    return enables
        ? Optional.of(refusal(key, "remove the setting, or set it to false"))
        : Optional.empty();
  }

  /** Throws {@link UnprovenHooks#ERROR_CLASS} if no session may have this value. */
  public static void requireHarmless(String key, String value) {
    Optional<UnprovenHooks> refusal = checkChange(key, value);
    if (refusal.isPresent()) {
      throw refusal.get().error();
    }
  }

  private static Optional<String> enabledKey(SQLConf settings) {
    for (ConfigEntry<Object> entry : SWITCHES) {
      if ((Boolean) settings.getConf(entry)) {
        return Optional.of(entry.key());
      }
    }
    return Optional.empty();
  }

  private static UnprovenHooks refusal(String key, String remedy) {
    return new UnprovenHooks(
        "Spark's single-pass analyzer does not call Libra's hooks of the kinds BEFORE_ANALYSIS and"
            + " RESOLUTION, and the setting "
            + key
            + " turns it on",
        remedy);
  }
}
