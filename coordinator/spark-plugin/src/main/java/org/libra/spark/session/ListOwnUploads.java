package org.libra.spark.session;

import java.util.List;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.catalyst.plans.logical.LocalRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.ListArchivesCommand;
import org.apache.spark.sql.execution.command.ListFilesCommand;
import org.apache.spark.sql.execution.command.ListJarsCommand;
import org.apache.spark.sql.execution.command.RunnableCommand;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.grants.Grants;
import org.libra.spark.request.Caller;
import scala.collection.concurrent.Map;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Limits LIST FILES, LIST JARS and LIST ARCHIVES to the entries of the session and of the server.
 * Spark lists those of all sessions, with each session's id.
 */
public record ListOwnUploads(SparkSession session) implements PlanRule {
  /** Spark's key for the entries that belong to no session. */
  private static final String SERVER = "default";

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    if (plan instanceof ListFilesCommand) {
      return filtered(plan, session.sparkContext().addedFiles());
    } else if (plan instanceof ListJarsCommand) {
      return filtered(plan, session.sparkContext().addedJars());
    } else if (plan instanceof ListArchivesCommand) {
      return filtered(plan, session.sparkContext().addedArchives());
    }
    return plan;
  }

  private LogicalPlan filtered(LogicalPlan list, Map<String, Map<String, Object>> bySession) {
    if (!Grants.current().restricts(Caller.current())) {
      return list;
    }
    var own = bySession.get(session.sessionUUID());
    var ofServer = bySession.get(SERVER);
    List<Row> rows =
        CollectionConverters.asJava(((RunnableCommand) list).run(session)).stream()
            .filter(
                row ->
                    own.exists(it -> it.contains(row.getString(0)))
                        || ofServer.exists(it -> it.contains(row.getString(0))))
            .toList();
    return LocalRelation.fromExternalRows(list.output(), Plans.seq(rows));
  }
}
