package org.libra.spark.common;

import java.nio.file.Path;
import org.apache.spark.sql.catalyst.CurrentUserContext;
import org.apache.spark.sql.catalyst.parser.ParseException;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.CommandExecutionMode;

/** A Spark without the plug-in's rules, which all rows of a table test share. It runs no job. */
public record LocalSpark(SparkSession session) {
  /** Starts Spark with an empty catalog in memory. */
  public static LocalSpark start(Path warehouse) {
    // With a class loader for each session, Spark would compile the same code again for each.
    return new LocalSpark(
        builder(warehouse).config("spark.sql.artifact.isolation.enabled", "false").getOrCreate());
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
