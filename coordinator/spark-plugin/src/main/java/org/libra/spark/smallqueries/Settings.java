package org.libra.spark.smallqueries;

import org.apache.spark.network.util.JavaUtils;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.SetCommand;
import org.libra.spark.common.Comet;
import org.libra.spark.common.Errors;
import org.libra.spark.smallqueries.expressions.NotSmall;
import org.libra.spark.smallqueries.task.SmallJob;

/** Reads and validates the settings of the small path. */
final class Settings {
  static final String SWITCH_KEY = "spark.libra.smallQueries.enabled";
  static final String MAX_BYTES_KEY = "spark.libra.smallQueries.maxBytes";

  /** A table of a million rows and a few columns has about 18 MB. */
  private static final String DEFAULT_MAX_BYTES = "32m";

  private Settings() {}

  static boolean isEnabled(SparkSession session) {
    return NotSmall.reasonOf(() -> requireEnabled(session)).isEmpty();
  }

  /** Throws {@link NotSmall} if the small path is off in a session. */
  static void requireEnabled(SparkSession session) {
    if (!Boolean.parseBoolean(get(session, SWITCH_KEY, "true"))) {
      throw new NotSmall(SWITCH_KEY + " is not true.");
    } else if (Comet.isInstalled(session.sparkContext().conf())
        && Boolean.parseBoolean(get(session, "spark.comet.enabled", "true"))) {
      throw new NotSmall("The session uses Comet.");
    }
    SmallJob.objectionToBudget(session.sparkContext().conf()).ifPresent(NotSmall::raise);
  }

  /** Returns the limit on the input of a query. Throws {@link NotSmall} if it is no size. */
  static long maxBytes(SparkSession session) {
    String value = get(session, MAX_BYTES_KEY, DEFAULT_MAX_BYTES);
    try {
      return JavaUtils.byteStringAsBytes(value);
    } catch (IllegalArgumentException notASize) {
      throw new NotSmall(invalidSize(value) + ".");
    }
  }

  private static String get(SparkSession session, String key, String otherwise) {
    return session.sessionState().conf().getConfString(key, otherwise).strip();
  }

  /** Refuses a SET of a value that one of these settings cannot have. */
  static void checkIfSet(LogicalPlan plan) {
    if (!(plan instanceof SetCommand set && set.kv().exists(it -> it._2().isDefined()))) {
      return;
    }
    String key = set.kv().get()._1();
    String value = set.kv().get()._2().get().strip();
    if (key.equals(SWITCH_KEY) && !value.matches("(?i)true|false")) {
      throw invalid("%s is %s; allowed: true or false".formatted(key, value));
    } else if (key.equals(MAX_BYTES_KEY) && !value.matches("(?i)\\d+[kmgt]?b?")) {
      throw invalid(invalidSize(value));
    }
  }

  private static String invalidSize(String value) {
    return "%s is %s; allowed: a size such as %s"
        .formatted(MAX_BYTES_KEY, value, DEFAULT_MAX_BYTES);
  }

  private static RuntimeException invalid(String message) {
    return Errors.raise("INVALID_CONF_VALUE.TYPE_MISMATCH", "22022", message);
  }
}
