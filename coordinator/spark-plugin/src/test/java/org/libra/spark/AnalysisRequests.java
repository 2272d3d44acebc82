package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.apache.spark.SparkContext;
import org.apache.spark.scheduler.SparkListener;
import org.apache.spark.scheduler.SparkListenerJobStart;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.operations.JobGate;
import org.libra.spark.protocol.Protocol;
import org.sparkproject.connect.grpc.ClientInterceptors;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.stub.MetadataUtils;

/** Sends analyses as a coordinator does, and records the jobs that Spark's listeners see. */
final class AnalysisRequests implements AutoCloseable {
  final ConnectServer server;
  final ConnectServer.Client client;
  final ConnectServer.Client withoutJobs;

  /** The job group of each job that has started. */
  final BlockingQueue<String> jobs = new LinkedBlockingQueue<>();

  private final SparkContext context;

  AnalysisRequests(Path warehouse, Map<String, String> settings) {
    server = new ConnectServer(warehouse, settings);
    client = server.client("admin");
    withoutJobs = with(Protocol.NO_JOBS_HEADER, "1");
    context = server.spark.session("admin").spark().sparkContext();
    context.addSparkListener(
        new SparkListener() {
          @Override
          public void onJobStart(SparkListenerJobStart job) {
            jobs.add(job.properties().getProperty(DriverContext.JOB_GROUP_PROPERTY, ""));
          }
        });
  }

  /** Returns the same session, with one more header. */
  ConnectServer.Client with(Metadata.Key<String> header, String value) {
    Metadata headers = new Metadata();
    headers.put(header, value);
    var attach = MetadataUtils.newAttachHeadersInterceptor(headers);
    return new ConnectServer.Client(
        ClientInterceptors.intercept(client.channel(), attach), client.session());
  }

  static String sql(String query) {
    return "sql { query: \"" + query + "\" }";
  }

  /** Returns a relation whose columns are the values of the input's column {@code k}. */
  static String pivotOf(String query) {
    return """
    common { plan_id: 1 }
    aggregate {
      input { %s } group_type: GROUP_TYPE_PIVOT
      pivot { col { unresolved_attribute { unparsed_identifier: 'k' } } }
      aggregate_expressions { expression_string { expression: 'count(1)' } }
    }\
    """
        .formatted(sql(query));
  }

  static String schemaOf(String relation) {
    return "schema { plan { root { " + relation + " } } }";
  }

  static String succeeded(String answer) {
    assertFalse(answer.startsWith("ERROR"), answer);
    return answer;
  }

  /** Returns the groups of the jobs that have started since the last call. */
  Set<String> takeJobs() {
    Errors.orThrow(() -> context.listenerBus().waitUntilEmpty(120_000));
    List<String> groups = new ArrayList<>();
    jobs.drainTo(groups);
    return Set.copyOf(groups);
  }

  void assertRefused(String answer) {
    assertTrue(answer.startsWith("ERROR INTERNAL: [" + JobGate.NEEDS_STATEMENT), answer);
    assertEquals(Set.of(), takeJobs());
  }

  /** Checks that a request is refused without a job, and returns its answer as a statement. */
  String analyzeAtSecondTry(String request) {
    takeJobs();
    assertRefused(withoutJobs.analyze(request));
    String id = UUID.randomUUID().toString();
    String answer = succeeded(with(Protocol.OPERATION_HEADER, id).analyze(request));
    assertEquals(Set.of(id), takeJobs());
    return answer;
  }

  /** Like {@link #analyzeAtSecondTry}, for {@code spark.sql(query)}. Both tries have one id. */
  void checkQueryAtSecondTry(String query, String id) {
    String field = "operation_id: '" + id + "'";
    String plan = "command { sql_command { input { " + sql(query) + " } } }";
    takeJobs();
    assertRefused(withoutJobs.execute(field, plan));
    succeeded(client.execute(field, plan));
    assertEquals(Set.of(id), takeJobs());
  }

  @Override
  public void close() {
    server.close();
  }
}
