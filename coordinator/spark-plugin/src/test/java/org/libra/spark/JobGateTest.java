package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.libra.spark.AnalysisRequests.pivotOf;
import static org.libra.spark.AnalysisRequests.schemaOf;
import static org.libra.spark.AnalysisRequests.sql;
import static org.libra.spark.AnalysisRequests.succeeded;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.apache.spark.connect.proto.InterruptRequest;
import org.apache.spark.connect.proto.InterruptResponse;
import org.apache.spark.connect.proto.ReattachExecuteRequest;
import org.apache.spark.connect.proto.SparkConnectServiceGrpc;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.DisabledIfEnvironmentVariable;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.libra.spark.protocol.CallRequest.OperationKey;
import org.libra.spark.protocol.Protocol;

/** A request that is no statement starts no job, and succeeds when it comes again as one. */
class JobGateTest {
  private static final String PIVOT = schemaOf(pivotOf("SELECT 'v' || id AS k FROM range(2)"));
  private static final String ENDLESS =
      "SELECT reflect('java.lang.Thread', 'sleep', 600000L) AS k FROM range(1)";

  private static final String NOT_SMALL =
      sql("SELECT reflect('java.lang.String', 'valueOf', 'long work') FROM range(2)");

  private static AnalysisRequests requests;
  private static Path file;

  @BeforeAll
  static void start(@TempDir Path directory) throws IOException {
    requests = new AnalysisRequests(directory.resolve("warehouse"), Map.of());
    file = Files.writeString(directory.resolve("rows"), "{\"found\": 1}\n");
  }

  @AfterAll
  static void stop() {
    requests.close();
  }

  @Test
  void anAnalysisWithoutAJobIsAnsweredAtOnce() {
    succeeded(requests.withoutJobs.analyze(schemaOf(sql("SELECT count(*) FROM range(9)"))));
  }

  @Test
  void theShuffleOfAPivotNeedsAStatement() {
    assertTrue(requests.analyzeAtSecondTry(PIVOT).contains("v1"));
    // The session has kept the plan.
    assertTrue(requests.withoutJobs.analyze(PIVOT).contains("v1"));
  }

  @Test
  void aStatementThatOnlyLookedSmallStartsNoJobBeforeItIsAllowed() throws Exception {
    requests.takeJobs();
    OperationKey key = newOperation();
    CompletableFuture<String> answer = sendAsSmallAndAwaitGiveUp(key, NOT_SMALL);
    OperationKey ofAnotherSession = new OperationKey(UUID.randomUUID().toString(), key.operation());
    assertTrue(allowLongWork(ofAnotherSession).contains(key.operation()));
    assertEquals(Set.of(), requests.takeJobs());

    assertFalse(allowLongWork(key).contains(key.operation()));
    assertTrue(answer.get(2, TimeUnit.MINUTES).contains("long work"));
    assertEquals(Set.of(key.operation()), requests.takeJobs());
  }

  @Test
  void aStatementThatWaitsForItsPermitCanBeCancelled() throws Exception {
    requests.takeJobs();
    OperationKey key = newOperation();
    CompletableFuture<String> answer = sendAsSmallAndAwaitGiveUp(key, NOT_SMALL);
    interrupt(key.operation());
    String error = answer.get(2, TimeUnit.MINUTES);
    assertTrue(error.contains("OPERATION_CANCELED"), error);
    assertEquals(Set.of(), requests.takeJobs());
  }

  @Test
  @DisabledIfEnvironmentVariable(named = "LIBRA_TEST_TIER", matches = "short")
  void aShownQueryWaitsForItsPermitLongerThanAJobThatMayHoldALock() throws Exception {
    OperationKey shown = newOperation();
    String show = "show_string { input { " + NOT_SMALL + " } num_rows: 2 }";
    CompletableFuture<String> waiting = sendAsSmallAndAwaitGiveUp(shown, show);
    // The job of a pivot's analysis goes on without a permit, and then its query waits.
    OperationKey pivot = newOperation();
    requests.takeJobs();
    CompletableFuture<String> pivoted =
        sendAsSmallAndAwaitGiveUp(
            pivot, pivotOf("SELECT reflect('java.lang.String', 'valueOf', 'v') k FROM range(2)"));
    assertEquals(pivot.operation(), requests.jobs.poll(2, TimeUnit.MINUTES));
    assertFalse(requests.takeJobs().contains(shown.operation()));
    assertFalse(waiting.isDone() || pivoted.isDone());

    allowLongWork(shown, pivot);
    assertTrue(waiting.get(2, TimeUnit.MINUTES).contains("long work"));
    succeeded(pivoted.get(2, TimeUnit.MINUTES));
  }

  private static OperationKey newOperation() {
    return new OperationKey(requests.client.session(), UUID.randomUUID().toString());
  }

  private static String allowLongWork(OperationKey... allowed) {
    return succeeded(requests.server.call("allow-long-work", allowed));
  }

  private static CompletableFuture<String> sendAsSmallAndAwaitGiveUp(
      OperationKey key, String relation) throws InterruptedException {
    ConnectServer.Client small = requests.with(Protocol.SMALL_WORK_HEADER, "1");
    CompletableFuture<String> answer =
        CompletableFuture.supplyAsync(
            () ->
                small.execute(
                    "operation_id: '" + key.operation() + "'", "root { " + relation + " }"));
    while (!allowLongWork().contains(key.operation())) {
      assertFalse(answer.isDone(), () -> "it has not waited: " + answer.join());
      Thread.sleep(50);
    }
    return answer;
  }

  @Test
  void aRequestWithoutTheHeaderMayStartJobs() {
    requests.takeJobs();
    assertTrue(requests.server.client("admin").analyze(PIVOT).contains("v1"));
    assertEquals(Set.of(""), requests.takeJobs());
  }

  @ParameterizedTest
  @ValueSource(strings = {"json", "csv"})
  void schemaInferenceNeedsAStatement(String format) {
    String read = "read { data_source { format: '%s' paths: '%s' } }".formatted(format, file);
    String schema = requests.analyzeAtSecondTry(schemaOf("common { plan_id: 2 } " + read));
    assertTrue(schema.contains(format.equals("json") ? "found" : "_c0"), schema);
  }

  @Test
  void aQueryThatIsOnlyCheckedRunsAgainWithTheSameId() {
    String query = "SELECT * FROM json.`" + file + "`";
    requests.checkQueryAtSecondTry(query, UUID.randomUUID().toString());
    requests.checkQueryAtSecondTry(query, idInUpperCase());
  }

  @Test
  void anAnalysisDoesNotWaitForAStagedFile() {
    var statement = requests.with(Protocol.OPERATION_HEADER, UUID.randomUUID().toString());
    succeeded(requests.client.sql("CREATE TABLE loaded (a INT) USING csv"));
    String answer =
        statement.analyze(
            schemaOf(sql("INSERT INTO loaded SELECT * FROM uploaded_file('staged~f.csv')")));
    assertTrue(answer.contains("clients of Spark Connect cannot use uploaded_file()"), answer);
  }

  @Test
  void aRefusalLeavesNoFailedBroadcastInACachedPlan() {
    // Spark itself replaces a failed plan only if it is adaptive.
    succeeded(requests.client.sql("SET spark.sql.adaptive.enabled = false"));
    try {
      succeeded(
          requests.client.sql(
              "CACHE LAZY TABLE joined AS SELECT /*+ BROADCAST(b) */ 'v' || id AS k"
                  + " FROM range(2) AS a JOIN range(2) AS b USING (id)"));
      succeeded(
          requests.withoutJobs.analyze(
              "explain { explain_mode: EXPLAIN_MODE_SIMPLE plan { root { "
                  + sql("TABLE joined")
                  + " } } }"));
      // The inference of a schema runs the cached plan, although the request only explains.
      String parsed = "parse { format: PARSE_FORMAT_JSON input { " + sql("TABLE joined") + " } }";
      requests.takeJobs();
      requests.assertRefused(
          requests.withoutJobs.analyze(
              "explain { explain_mode: EXPLAIN_MODE_SIMPLE plan { root { " + parsed + " } } }"));
      assertTrue(requests.analyzeAtSecondTry(schemaOf(pivotOf("TABLE joined"))).contains("v1"));
    } finally {
      requests.client.sql("RESET spark.sql.adaptive.enabled");
    }
  }

  @Test
  void anInterruptCancelsTheJobsOfAnAnalysis() throws Exception {
    String id = UUID.randomUUID().toString();
    var statement = requests.with(Protocol.OPERATION_HEADER, id);
    requests.takeJobs();
    var answer = CompletableFuture.supplyAsync(() -> statement.analyze(schemaOf(pivotOf(ENDLESS))));
    assertEquals(id, requests.jobs.poll(120, TimeUnit.SECONDS));
    interrupt(id);
    String error = answer.get(120, TimeUnit.SECONDS);
    assertTrue(error.contains("SPARK_JOB_CANCELLED"), error);
  }

  @Test
  void anIdInUpperCaseDoesNotProtectAStatementFromItsCancellation() throws Exception {
    String id = idInUpperCase();
    requests.takeJobs();
    var answer =
        CompletableFuture.supplyAsync(
            () ->
                requests.client.execute(
                    "operation_id: '" + id + "'", "root { " + sql(ENDLESS) + " }"));
    assertEquals(id, requests.jobs.poll(120, TimeUnit.SECONDS));
    assertEquals(1, interrupt(id).getInterruptedIdsCount());
    String error = answer.get(120, TimeUnit.SECONDS);
    assertTrue(error.contains("OPERATION_CANCELED"), error);
  }

  @Test
  void anotherSpellingOfAnIdDoesNotRevealARedactedError() {
    succeeded(requests.client.sql("CREATE TABLE guarded USING parquet AS SELECT 1 AS id"));
    requests.server.spark.grant("SELECT", "default.guarded", "bob");
    requests.server.spark.addPolicy("default.guarded", "", "id > 0");
    ConnectServer.Client bob = requests.server.client("bob");
    String plan = "root { " + sql("SELECT raise_error('file:/' || id) FROM guarded") + " }";
    String id = idInUpperCase();
    String other = id.toLowerCase(Locale.ROOT);
    String first = bob.execute("operation_id: '" + id + "'", plan);
    assertTrue(first.contains("is redacted"), first);

    var reattach =
        ReattachExecuteRequest.newBuilder().setSessionId(bob.session()).setOperationId(other);
    reattach.getUserContextBuilder().setUserId("u");
    var spark = SparkConnectServiceGrpc.newBlockingStub(bob.channel());
    Executable readAgain = () -> spark.reattachExecute(reattach.build()).forEachRemaining(it -> {});
    String reattached = assertThrows(Exception.class, readAgain).getMessage();
    assertTrue(reattached.contains("is redacted"), reattached);

    String repeated = bob.execute("operation_id: '" + other + "'", plan);
    assertTrue(repeated.contains("another spelling"), repeated);
  }

  /** The first letter makes sure that the id differs from its lower case. */
  private static String idInUpperCase() {
    return "A" + UUID.randomUUID().toString().substring(1).toUpperCase(Locale.ROOT);
  }

  private static InterruptResponse interrupt(String id) {
    var request =
        InterruptRequest.newBuilder()
            .setSessionId(requests.client.session())
            .setInterruptType(InterruptRequest.InterruptType.INTERRUPT_TYPE_OPERATION_ID)
            .setOperationId(id);
    request.getUserContextBuilder().setUserId("u");
    return SparkConnectServiceGrpc.newBlockingStub(requests.client.channel())
        .interrupt(request.build());
  }
}
