package org.libra.spark;

import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Supplier;
import org.apache.spark.SparkContext;
import org.apache.spark.scheduler.SparkListener;
import org.apache.spark.scheduler.SparkListenerJobStart;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.common.operations.StatementPath;

/** A Spark Connect server with generated code, which tells the path and the jobs of a statement. */
final class SmallQueryServer implements AutoCloseable {
  static final String SWITCH_KEY = "spark.libra.smallQueries.enabled";

  final ConnectServer connect;
  final SparkContext context;
  private final List<SparkListenerJobStart> jobs = new CopyOnWriteArrayList<>();

  /**
   * What a statement has done.
   *
   * @param rows the rows as text, or {@code ERROR} and a message
   * @param path null if the statement has no outcome
   */
  record Run(String id, String rows, StatementPath.Outcome path, long smallJobs, long otherJobs) {
    boolean isSmall() {
      return path != null && path.isSmall() && otherJobs == 0;
    }
  }

  SmallQueryServer(Path warehouse, Map<String, String> settings) {
    Map<String, String> all = new HashMap<>(settings);
    all.putIfAbsent("spark.master", "local[2]");
    all.put("spark.sql.shuffle.partitions", "2");
    all.put("spark.sql.codegen.wholeStage", "true");
    all.put("spark.sql.codegen.factoryMode", "FALLBACK");
    connect = new ConnectServer(warehouse, all);
    context = SparkSession.getDefaultSession().get().sparkContext();
    context.addSparkListener(
        new SparkListener() {
          @Override
          public void onJobStart(SparkListenerJobStart job) {
            // Spark also announces a job without partitions, as on the log of a new Delta table.
            if (job.stageInfos().nonEmpty()) {
              jobs.add(job);
            }
          }
        });
  }

  /** Collects a query as a DataFrame does, and keeps the order of its rows. */
  Run collect(Session session, String sql) {
    return run(
        session,
        () ->
            String.join(
                "", session.spark().sql(sql).collectAsList().stream().map(Row::toString).toList()));
  }

  /** Runs an action as one statement. */
  Run run(Session session, Supplier<String> action) {
    return run(session, UUID.randomUUID().toString(), action);
  }

  Run run(Session session, String id, Supplier<String> action) {
    AtomicBoolean isRunning = new AtomicBoolean(true);
    Operations.open(new Operation.Key("", "", id), session.user(), isRunning::get);
    String rows;
    try {
      rows =
          session.as(
              () -> {
                context.setLocalProperty(DriverContext.OPERATION_ID_PROPERTY, id);
                context.setLocalProperty(DriverContext.JOB_GROUP_PROPERTY, id);
                return action.get();
              });
    } catch (Exception error) {
      rows = "ERROR " + error.getMessage();
    } finally {
      isRunning.set(false);
      context.setLocalProperty(DriverContext.OPERATION_ID_PROPERTY, null);
      context.setLocalProperty(DriverContext.JOB_GROUP_PROPERTY, null);
    }
    return describe(id, rows);
  }

  /** Sends a plan in Protobuf's text format. The rows are Arrow's bytes. */
  Run send(ConnectServer.Client client, String plan) {
    String id = UUID.randomUUID().toString();
    return describe(id, client.execute("operation_id: '" + id + "'", plan));
  }

  Run sendSql(ConnectServer.Client client, String sql) {
    return send(client, "root { sql { query: \"" + sql + "\" } }");
  }

  private Run describe(String id, String rows) {
    Errors.orThrow(() -> context.listenerBus().waitUntilEmpty(60_000));
    List<SparkListenerJobStart> own =
        jobs.stream()
            .filter(it -> id.equals(DriverContext.operationIdOfJob(it.properties())))
            .toList();
    jobs.removeAll(own);
    long small =
        own.stream()
            .filter(it -> it.properties().containsKey(DriverContext.SMALL_JOB_PROPERTY))
            .count();
    return new Run(id, rows, StatementPath.of(id), small, own.size() - small);
  }

  @Override
  public void close() {
    connect.close();
  }
}
