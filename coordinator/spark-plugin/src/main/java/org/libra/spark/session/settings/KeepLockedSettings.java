package org.libra.spark.session.settings;

import java.util.HashMap;
import java.util.Map;
import java.util.function.Predicate;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.AlterTableSetPropertiesCommand;
import org.apache.spark.sql.execution.command.AlterTableUnsetPropertiesCommand;
import org.apache.spark.sql.execution.command.ResetCommand;
import org.apache.spark.sql.execution.command.SetCommand;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.common.proof.SinglePassAnalyzer;
import org.libra.spark.grants.Grants;
import org.libra.spark.request.Caller;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Refuses a SET of a key that the session's pool locks, and makes RESET return to the pool's
 * values. A user's RESET also keeps the locked settings of the coordinators' {@code spark.config}.
 * Spark restores only the server's own values.
 */
public record KeepLockedSettings(SparkSession session) implements PlanRule {
  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    if (plan instanceof SetCommand set && set.kv().exists(it -> it._2().isDefined())) {
      String key = SessionSettings.keyOfSet(set.kv().get()._1());
      String value = set.kv().get()._2().get();
      PoolSettings.requireUnlocked(key, value, session);
      SinglePassAnalyzer.requireHarmless(key, value);
      SettingLayers.of(session).beforeSet(key, value);
    }
    if (plan instanceof AlterTableSetPropertiesCommand alter) {
      CollectionConverters.asJava(alter.properties()).forEach(this::checkSettingOfView);
    } else if (plan instanceof AlterTableUnsetPropertiesCommand alter) {
      CollectionConverters.asJava(alter.propKeys()).forEach(key -> checkSettingOfView(key, null));
    }
    if (!(plan instanceof ResetCommand reset)) {
      return plan;
    }
    boolean keepsDefaults = Grants.current().restricts(Caller.current());
    Predicate<String> keys = key -> reset.config().forall(key::equals);
    if (!keepsDefaults && PoolSettings.of(session) == PoolSettings.NONE) {
      SettingLayers.of(session).beforePlainReset(keys);
      return plan;
    }
    return Plans.command(
        "RESET",
        (name, options) -> {
          SettingLayers.of(session).reset(keys, () -> run(reset, keepsDefaults));
          return new String[0];
        });
  }

  /** A view stores the settings for its query in properties, which its owner can change. */
  private void checkSettingOfView(String property, String value) {
    String prefix = CatalogTable.VIEW_SQL_CONFIG_PREFIX();
    if (property.startsWith(prefix)) {
      PoolSettings.requireUnlocked(property.substring(prefix.length()), value, session);
    }
  }

  private void run(ResetCommand reset, boolean keepsDefaults) {
    Map<String, String> settings = session.sessionState().conf().settings();
    Map<String, String> kept = new HashMap<>(keepsDefaults ? settings : Map.of());
    kept.entrySet()
        .removeIf(it -> !SessionSettings.isLockedDefault(it.getKey(), it.getValue(), session));
    try {
      reset.run(session);
    } finally {
      settings.putAll(kept);
    }
  }
}
