package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.SparkConnectServiceGrpc;
import org.libra.spark.common.Errors;
import org.sparkproject.connect.grpc.StatusRuntimeException;
import org.sparkproject.connect.protobuf.TextFormat;

/** Runs declarative pipelines of one user, without retries of their flows. */
record Pipeline(ConnectServer server, String user, Path storage, String defaultFormat) {
  static final String COMPLETED = "Run is COMPLETED";

  Pipeline(ConnectServer server, String user, Path storage) {
    this(server, user, storage, "parquet");
  }

  /**
   * Returns the responses of a run, and its error.
   *
   * @param fields more fields of {@code StartRun}
   */
  String run(String sql, String fields) {
    ConnectServer.Client client = server.client(user);
    String created =
        respond(
            client,
            "create_dataflow_graph { default_catalog: 'spark_catalog' default_database: 'default'"
                + " }");
    String graph = created.replaceAll("(?s).*(dataflow_graph_id: \\S+).*", "$1");
    respond(
        client,
        "define_sql_graph_elements { %s sql_file_path: 'a.sql' sql_text: \"%s\" }"
            .formatted(graph, sql));
    client.sql("SET spark.sql.sources.default = " + defaultFormat);
    client.sql("SET spark.sql.pipelines.maxFlowRetryAttempts = 0");
    return respond(
        client,
        "start_run { %s %s storage: 'file://%s/%s' }".formatted(graph, fields, storage, user));
  }

  void complete(String sql, String fields) {
    String events = run(sql, fields);
    assertTrue(events.contains(COMPLETED), events);
  }

  /** Checks that a view has its old rows during a run and after a failed one, and then the new. */
  void assertViewIsReplacedAtOnce(String view, String clauses) {
    var reader = server.spark.session("admin");
    String create =
        ("SET spark.sql.sources.partitionOverwriteMode = dynamic; CREATE MATERIALIZED VIEW %s %s AS"
                + " SELECT %%s AS id, int(id) AS p FROM range(%%s)")
            .formatted(view, clauses);
    complete(create.formatted("int(id)", "2"), "");
    String failed = run(create.formatted("int(IF(id >= 0, raise_error('bad row'), id))", "2"), "");
    assertTrue(failed.contains("bad row"), failed);
    assertEquals("[0,0][1,1]", reader.run("TABLE " + view));
    String held = "int(reflect('org.libra.spark.Pipeline$Held', 'hold', int(id)))";
    Overlap overlap =
        Overlap.of(
            () -> run(create.formatted(held, "1, 3"), ""), () -> reader.run("TABLE " + view));
    assertTrue(overlap.first().contains(COMPLETED), overlap.first());
    assertEquals("[0,0][1,1]", overlap.second());
    assertEquals("[1,1][2,2]", reader.run("TABLE " + view));
    complete(create.formatted("int(id)", "0"), "");
    assertEquals("", reader.run("TABLE " + view));
  }

  /** Spark calls only public methods of public classes. */
  public static final class Held {
    public static int hold(int value) throws InterruptedException {
      return Overlap.hold(value);
    }
  }

  private static String respond(ConnectServer.Client client, String pipelineCommand) {
    String text =
        "session_id: '%s' user_context { user_id: 'u' } request_options { reattach_options { reattachable: true } } plan { command { pipeline_command { %s } } }"
            .formatted(client.session(), pipelineCommand);
    var request = Errors.orThrow(() -> TextFormat.parse(text, ExecutePlanRequest.class));
    StringBuilder responses = new StringBuilder();
    try {
      SparkConnectServiceGrpc.newBlockingStub(client.channel())
          .executePlan(request)
          .forEachRemaining(responses::append);
    } catch (StatusRuntimeException error) {
      responses.append(error.getMessage());
    }
    return responses.toString();
  }
}
