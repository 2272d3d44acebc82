package org.libra.spark.common;

import java.nio.file.Path;
import java.util.Map;
import org.apache.spark.sql.catalyst.CurrentUserContext;
import org.apache.spark.sql.catalyst.parser.ParseException;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.CommandExecutionMode;

/** A Spark without the plug-in's rules, which all rows of a table test share. It runs no job. */
public record LocalSpark(SparkSession session) {
  /** Starts Spark with an empty catalog in memory. */
  public static LocalSpark start(Path warehouse) {
    return start(warehouse, Map.of());
  }

  /** Starts Spark with more settings, such as catalogs and extensions. */
  public static LocalSpark start(Path warehouse, Map<String, String> settings) {
    // With a class loader for each session, Spark would compile the same code again for each.
    var builder = builder(warehouse).config("spark.sql.artifact.isolation.enabled", "false");
    settings.forEach(builder::config);
    return new LocalSpark(builder.getOrCreate());
  }

  /** Returns the settings of a small Spark that listens only on this machine. */
  public static SparkSession.Builder builder(Path warehouse) {
    return SparkSession.builder()
        .master("local[1]")
        .config("spark.ui.enabled", "false")
        .config("spark.driver.host", "127.0.0.1")
        .config("spark.driver.bindAddress", "127.0.0.1")
        .config("spark.sql.shuffle.partitions", "1")
        .config("spark.sql.warehouse.dir", warehouse.toString());
  }

  /** Runs statements that create objects. The user becomes their owner. */
  public void createAs(String user, String... statements) {
    CurrentUserContext.CURRENT_USER().set(user);
    try {
      for (String sql : statements) {
        session.sql(sql);
      }
    } finally {
      CurrentUserContext.CURRENT_USER().remove();
    }
  }

  /** Returns the resolved plan of a statement, without running it. */
  public LogicalPlan analyze(String sql) throws ParseException {
    LogicalPlan parsed = session.sessionState().sqlParser().parsePlan(sql);
    return session.sessionState().executePlan(parsed, CommandExecutionMode.SKIP()).analyzed();
  }
}
