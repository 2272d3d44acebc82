package org.libra.spark;

import java.util.Optional;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.connect.planner.SparkConnectPlanner;
import org.apache.spark.sql.connect.plugin.RelationPlugin;
import org.libra.spark.server.StreamStartCheck;

/** The plug-in of Spark Connect through which Spark calls {@link StreamStartCheck}. */
public final class CheckStreamStart implements RelationPlugin {
  @Override
  public Optional<LogicalPlan> transform(byte[] relation, SparkConnectPlanner planner) {
    return StreamStartCheck.transform(relation, planner);
  }
}
