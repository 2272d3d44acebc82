package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTimeoutPreemptively;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeTrue;

import example.evolving.EvolvingCatalog;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.ServiceLoader;
import java.util.UUID;
import java.util.concurrent.TimeoutException;
import org.apache.commons.lang3.reflect.FieldUtils;
import org.apache.spark.connect.proto.AnalyzePlanRequest;
import org.apache.spark.connect.proto.Catalog;
import org.apache.spark.connect.proto.Command;
import org.apache.spark.connect.proto.MlCommand;
import org.apache.spark.connect.proto.MlRelation;
import org.apache.spark.connect.proto.Relation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.datasources.DataSourceManager$;
import org.apache.spark.sql.sources.DataSourceRegister;
import org.apache.spark.sql.streaming.Trigger;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.common.Errors;
import org.libra.spark.common.operations.Attachment;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.protocol.ProfileReport;
import org.libra.spark.scheduling.diagnostics.Diagnostics;
import org.libra.spark.usage.ProfileCollector;
import org.sparkproject.connect.protobuf.Descriptors.Descriptor;
import scala.Function1;
import scala.Option;
import scala.collection.mutable.Buffer;
import scala.jdk.javaapi.CollectionConverters;

/** A refused request touches no file, reaches no address, runs no code and tells no secret. */
class NoEffectsTest {
  private static final String PROPERTY = "libra.test.word";

  private static final List<Descriptor> MESSAGES_WITH_KINDS =
      List.of(
          Relation.getDescriptor(),
          Catalog.getDescriptor(),
          MlRelation.getDescriptor(),
          Command.getDescriptor(),
          MlCommand.getDescriptor(),
          AnalyzePlanRequest.getDescriptor());

  private static PrivateDirectory test;

  @BeforeAll
  static void start(@TempDir Path root) throws IOException {
    System.setProperty(PROPERTY, PrivateDirectory.SECRET);
    test =
        new PrivateDirectory(
            root,
            Map.of(
                "spark.sql.artifact.isolation.enabled",
                "true",
                "spark.sql.catalog.evolving",
                EvolvingCatalog.class.getName(),
                "spark.libra.catalogs.evolving.adapter",
                "unity",
                "spark.sql.catalog.evolving.path",
                root + "/private/evolving",
                "spark.of.operator",
                "${system:" + PROPERTY + "}",
                "spark.hadoop.of.operator",
                "${" + PROPERTY + "}"));
    test.run(
        "ann",
        "CREATE TABLE hr.pay USING parquet PARTITIONED BY (r) AS SELECT 1 id, 'sesame' r",
        "CREATE TABLE hr.staff USING parquet AS SELECT 1L id",
        "CREATE VIEW hr.names AS SELECT * FROM hr.staff");
  }

  @AfterAll
  static void stop() throws IOException {
    System.clearProperty(PROPERTY);
    test.close();
  }

  @Test
  void theReaderOfAnothersViewGetsOnlyTheClassesOfCausesAndLogLines() throws IOException {
    Path directory = Files.createDirectories(Path.of(test.expand("$DIR/hr/damaged")));
    test.run(
        "ann",
        "CREATE TABLE hr.damaged (id INT) USING parquet",
        "CREATE VIEW hr.facade AS SELECT * FROM hr.damaged");
    Files.writeString(directory.resolve("a.parquet"), "a text of some length");
    test.server.spark.grant("SELECT", "hr.facade", "eve");
    String cause = "is not a Parquet file";
    for (String user : List.of("ann", "eve")) {
      String operation = UUID.randomUUID().toString();
      ConnectServer.Client client = test.server.client(user);
      client.sql("SET spark.sql.pyspark.jvmStacktrace.enabled = true");
      String details = client.detailsOfFailure(operation, "SELECT * FROM hr.facade");
      assertTrue(details.contains("FAILED_READ_FILE"), details);
      assertEquals(user.equals("ann"), details.contains(cause), details);
      assertEquals(user.equals("ann"), details.contains("stackTrace"), details);
      assertNull(Diagnostics.logOf(new Diagnostics.Key("bob", operation)));
      Diagnostics.Key key = new Diagnostics.Key(user, operation);
      String shown = Diagnostics.causesOf(key) + " " + Diagnostics.logOf(key);
      assertTrue(shown.contains("RuntimeException") && shown.contains("TaskSetManager"), shown);
      assertEquals(user.equals("ann"), shown.contains(cause), shown);
      assertEquals(user.equals("ann"), shown.contains("aborting job"), shown);
    }
  }

  private static String runWithId(String user, String operation, String sql) {
    return test.server
        .client(user)
        .execute("operation_id: '" + operation + "'", "root { sql { query: '" + sql + "' } }");
  }

  private static ProfileReport profileOf(String operation) throws TimeoutException {
    var context = SparkSession.getDefaultSession().get().sparkContext();
    context.listenerBus().waitUntilEmpty(120_000);
    return ProfileCollector.reportFor(operation, context);
  }

  @Test
  void anOperationIdOfAnotherUserIsRefused() throws TimeoutException {
    String operation = UUID.randomUUID().toString();
    String query = "SELECT * FROM range(1)";
    assertFalse(runWithId("ann", operation, query).startsWith("ERROR"));
    String answer = runWithId("eve", operation, "SELECT 2");
    assertTrue(answer.contains("belongs to another user"), answer);
    // After a move, a statement runs again in another session.
    assertFalse(runWithId("ann", operation, query).startsWith("ERROR"));
    assertEquals("ann", profileOf(operation).user());
    assertEquals(2, profileOf(operation).plans().size());
  }

  @Test
  void theReaderOfAnothersViewGetsNoCountsOfFilesInTheProfile() throws TimeoutException {
    test.run("ann", "CREATE VIEW hr.paid AS SELECT id FROM hr.pay");
    test.server.spark.grant("SELECT", "hr.paid", "eve");
    for (String user : List.of("ann", "eve")) {
      String operation = UUID.randomUUID().toString();
      assertFalse(runWithId(user, operation, "SELECT * FROM hr.paid").startsWith("ERROR"));
      var operators = profileOf(operation).plans().get(0);
      assertEquals(user.equals("ann"), operators.stream().anyMatch(it -> it.scan() != null));
    }
  }

  @Test
  void aServerThatCollectsNoLogsSaysSoInEachLogAndInItsGuarantees() throws IllegalAccessException {
    assertNull(Diagnostics.logProblem());
    FieldUtils.writeStaticField(Diagnostics.class, "logProblem", "it is mute", true);
    try {
      assertEquals("it is mute", Diagnostics.logOf(new Diagnostics.Key("ann", "any")).problem());
      String guarantees = test.server.call("guarantees");
      assertTrue(guarantees.contains("because it is mute"), guarantees);
    } finally {
      FieldUtils.writeStaticField(Diagnostics.class, "logProblem", null, true);
    }
  }

  @Test
  void aRepeatedRequestForAForgottenOperationGetsNoStackTrace() throws IllegalAccessException {
    ConnectServer.Client eve = test.server.client("eve");
    eve.sql("SET spark.sql.pyspark.jvmStacktrace.enabled = true");
    String operation = UUID.randomUUID().toString();
    assertTrue(eve.detailsOfFailure(operation, "SELECT nothing").contains("stackTrace"));
    var kind = (Attachment<?>) FieldUtils.readStaticField(Diagnostics.class, "DIAGNOSTICS", true);
    Operations.find(eve.session(), operation).attach(kind, null);
    String again = eve.detailsOfFailure(operation, "SELECT nothing");
    assertTrue(again.contains("UNRESOLVED_COLUMN") && !again.contains("stackTrace"), again);
  }

  private static List<String> kindsOfThisSpark() {
    return MESSAGES_WITH_KINDS.stream()
        .flatMap(message -> message.getRealOneofs().stream())
        .flatMap(choice -> choice.getFields().stream())
        .map(kind -> kind.getContainingType().getName() + " " + kind.getName())
        .toList();
  }

  private static String kindOf(String request) {
    return request.replaceFirst("^(?:[?+] )?(\\w+ \\w+).*", "$1");
  }

  private static List<String> connectRequests() {
    List<String> kinds = kindsOfThisSpark();
    return PrivateDirectory.requests("requests.txt").stream()
        .filter(it -> kinds.contains(kindOf(it)))
        .toList();
  }

  @Test
  void everyConnectRequestTypeHasATestCase() {
    List<String> kinds = new ArrayList<>(kindsOfThisSpark());
    kinds.removeAll(connectRequests().stream().map(NoEffectsTest::kindOf).toList());
    kinds.removeAll(List.of("Relation catalog", "Relation ml_relation", "Command ml_command"));
    assertEquals(
        List.of(), kinds, "review these kinds, and add them to requests.txt and kinds.txt");
  }

  @Test
  void deniedConnectRequestsHaveNoSideEffects() {
    test.assertNoFaults("bob", connectRequests());
  }

  @Test
  void deniedStatementsHaveNoSideEffects() {
    test.assertNoFaults("bob", PrivateDirectory.requests("statements.txt"));
  }

  @Test
  void deniedStatementsHaveNoSideEffectsEvenIfTheUserHasOtherPrivileges() {
    test.assertNoFaults("eve", PrivateDirectory.requests("statements.txt"));
    test.assertNoFaults("eve", PrivateDirectory.requests("detours.txt"));
  }

  private static String startOfStream(String fields) {
    String input = fields.contains("input {") ? "" : "$STREAM ";
    return "Command write_stream_operation_start { " + input + fields + " }";
  }

  private static String streamOf(String query) {
    return "input { sql { query: '" + query + "' } } once: true ";
  }

  @Test
  void aStreamThatAPolicyRefusesCreatesNoLogTableOrCheckpoint() {
    test.run(
        "ann",
        "CREATE TABLE hr.filled USING parquet AS SELECT id value FROM range(2)",
        "CREATE TABLE hr.unfilled (value BIGINT) USING parquet",
        "CREATE TABLE hr.unbound (value BIGINT) USING parquet");
    test.run("eve", "CREATE TABLE own.bound USING parquet AS SELECT 1L value");
    test.run("eve", "CREATE TABLE own.free USING parquet AS SELECT 1L value");
    List<String> bound = List.of("hr.filled", "hr.unfilled", "own.bound");
    bound.forEach(table -> test.server.spark.addPolicy(table, "", "value > 0"));
    for (String table :
        List.of("hr.filled", "hr.unfilled", "hr.unbound", "own.bound", "own.free")) {
      test.server.spark.grant("SELECT", table, "mo");
      test.server.spark.grant("MODIFY", table, "mo");
    }
    test.server.spark.grant("CREATE", "hr", "mo");
    test.server.spark.grant("PATH", test.expand("$DIR/of_mo"), "mo");
    String checkpoint = " <checkpointLocation=$DIR/of_mo/checkpoint>";
    List<String> requests = new ArrayList<>();
    for (String table : List.of("hr.filled", "hr.unfilled")) {
      requests.add(startOfStream("table_name: '" + table + "'" + checkpoint));
    }
    for (String query :
        List.of("FROM STREAM own.bound", "FROM STREAM own.free JOIN own.bound USING (value)")) {
      for (String sink :
          List.of("table_name: 'hr.unbound'", "table_name: 'hr.made'", "path: '$DIR/of_mo/out'")) {
        requests.add(startOfStream(streamOf("SELECT * " + query) + sink + checkpoint));
      }
    }
    requests.add("+ SET spark.sql.streaming.checkpointLocation = $DIR/other");
    requests.add(startOfStream("table_name: 'hr.made'"));
    try {
      test.assertNoFaults("mo", requests);
    } finally {
      bound.forEach(test.server.spark::prune);
    }
    assertEquals(
        "[0][1][2]", test.run("ann", "INSERT INTO hr.filled VALUES (2)", "TABLE hr.filled"));
    assertEquals("", test.run("ann", "SHOW TABLES IN hr LIKE 'made'"));
  }

  private static void assertRefusedWithoutChange(String request, String error) {
    test.effects.take();
    assertEquals("none", test.changesOfFailure("admin", request, error), request);
    List<String> effects = test.effects.take();
    assertEquals(List.of(), effects.stream().filter(it -> it.startsWith("changed")).toList());
  }

  @Test
  void aStreamThatSparkWouldRefuseLaterCreatesNoLogTableOrCheckpoint() {
    test.run("ann", "CREATE TABLE hr.waiting (n BIGINT) USING parquet");
    String checkpoint = " <checkpointLocation=$DIR/checkpoint>";
    String count = streamOf("SELECT count(*) n FROM STREAM hr.staff");
    for (String sink :
        List.of("table_name: 'hr.waiting'", "table_name: 'hr.missing'", "path: '$DIR/missing'")) {
      assertRefusedWithoutChange(startOfStream(count + sink + checkpoint), "watermark");
      assertRefusedWithoutChange(
          startOfStream(count + sink + checkpoint + " output_mode: 'complete'"), "omplete");
      assertRefusedWithoutChange(startOfStream(sink), "checkpointLocation must be specified");
    }
    assertEquals("[1]", test.run("ann", "INSERT INTO hr.waiting VALUES (1)", "TABLE hr.waiting"));
  }

  @Test
  void aStreamIntoFilesWithoutALogIsRefused() {
    test.run(
        "admin",
        "CREATE TABLE hr.outside (id INT, p INT) USING parquet PARTITIONED BY (p)",
        "ALTER TABLE hr.outside ADD PARTITION (p = 1) LOCATION '$DIR/hr/staff'");
    for (String sink :
        List.of(
            "table_name: 'hr.staff'",
            "table_name: 'hr.pay'",
            "table_name: 'hr.outside'",
            "table_name: 'hr.external' <path=$DIR/hr/staff>",
            "path: '$DIR/hr/staff' format: 'json'",
            "<PATH=$DIR/hr/pay>",
            "path: '$DIR/hr/pay/r=sesame'")) {
      assertRefusedWithoutChange(
          startOfStream(sink + " <checkpointLocation=$DIR/checkpoint>"), "hide the present rows");
    }
  }

  @Test
  void aStreamIntoAViewOrATableOfAnotherFormatChangesNothingAndSaysSo() {
    String checkpoint = " <checkpointLocation=$DIR/checkpoint>";
    assertRefusedWithoutChange(
        startOfStream("table_name: 'hr.names'" + checkpoint), "Streaming into views");
    assertRefusedWithoutChange(
        startOfStream("table_name: 'hr.staff' format: 'json'" + checkpoint), "input source(json)");
  }

  @Test
  void aStreamHidesNoFilesFromOthersIfOnlyItsOwnSessionIgnoresLogs() {
    test.run("ann", "CREATE TABLE hr.visible USING parquet AS SELECT 1L value");
    ConnectServer.Client admin = test.server.client("admin");
    admin.sql("SET spark.sql.streaming.fileStreamSink.ignoreMetadata = true");
    String answer =
        test.send(
            admin, startOfStream("table_name: 'hr.visible' <checkpointLocation=$DIR/checkpoint>"));
    assertTrue(answer.contains("hide the present rows"), answer);
    assertEquals("[1]", test.run("ann", "TABLE hr.visible"));
  }

  /** Streams the rows of {@code hr.staff} as a batch or a pipeline does, without Spark Connect. */
  private static void streamDirectly(String query, String table, Map<String, String> options) {
    var admin = test.server.spark.session("admin");
    admin.as(
        () ->
            Errors.orThrow(
                () -> {
                  var writer = admin.spark().sql(query + " FROM STREAM hr.staff").writeStream();
                  writer
                      .option("checkpointLocation", test.expand("$DIR/checkpoints/" + table))
                      .options(options)
                      .trigger(Trigger.AvailableNow())
                      .toTable(table)
                      .awaitTermination();
                  return null;
                }));
  }

  private static void assertStartFails(
      String query, String table, Map<String, String> options, String error) {
    Exception failure = assertThrows(Exception.class, () -> streamDirectly(query, table, options));
    assertTrue(failure.toString().contains(error), failure.toString());
  }

  @Test
  void aProgramsStreamThatFailsToStartLeavesNoLog() {
    assertStartFails("SELECT id", "hr.staff", Map.of(), "hide the present rows");
    assertEquals("[1]", test.run("ann", "TABLE hr.staff"));

    test.run("ann", "CREATE TABLE hr.target (id BIGINT) USING parquet");
    Path log = Path.of(test.expand("$DIR/hr/target/_spark_metadata"));
    assertStartFails("SELECT count(*) id", "hr.target", Map.of(), "watermark");
    assertFalse(Files.exists(log));
    // Spark refuses this option only after all rules, so the query's watcher removes the log.
    assertStartFails(
        "SELECT id", "hr.target", Map.of("asyncProgressTrackingEnabled", "true"), "sync progress");
    assertTimeoutPreemptively(
        Duration.ofMinutes(2),
        () -> {
          while (Files.exists(log)) {
            Thread.sleep(10);
          }
        });
    assertEquals("[7]", test.run("ann", "INSERT INTO hr.target VALUES (7)", "TABLE hr.target"));
  }

  @Test
  void anInsertFailsAtItsCommitIfAStreamHasStartedMeanwhile() throws IOException {
    test.run("ann", "CREATE TABLE hr.contested (id BIGINT) USING parquet");
    StagedJob insert = new StagedJob(test.expand("file:$DIR/hr/contested"), "job", "append", "");
    streamDirectly("SELECT id", "hr.contested", Map.of());
    assertEquals("no", insert.commit());
    assertEquals("[1]", test.run("ann", "TABLE hr.contested"));
  }

  @Test
  void aStreamWithANewCheckpointIsRefusedBeforeItHasAnEffect() {
    test.run("ann", "CREATE TABLE hr.claimed (id BIGINT) USING parquet");
    streamDirectly("SELECT id", "hr.claimed", Map.of());
    for (String sink : List.of("table_name: 'hr.claimed'", "path: '$DIR/hr/claimed'")) {
      assertRefusedWithoutChange(
          startOfStream(sink + " <checkpointLocation=$DIR/checkpoint>"), "takes only one");
    }
  }

  @Test
  void schemaEvolutionChangesNoTableBeforeItsChecksAndCountsAsAChange() throws IOException {
    for (String table : List.of("bound", "free")) {
      test.write("$DIR/evolving/" + table, "id BIGINT");
    }
    SchemaEvolutionCases cases = new SchemaEvolutionCases(test, "evolving.s");
    try {
      cases.assertRefusalsChangeNothing();
      cases.assertInspectionChangesNothing();
      cases.assertFailuresReportTheNewColumn();
    } finally {
      test.server.spark.removePolicies();
    }
  }

  @Test
  void aLaunchedServerCreatesNoPermanentObjectInACatalogThatEndsWithIt() {
    var conf = test.server.spark.session("admin").spark().sparkContext().conf();
    conf.set("spark.libra.sharedServer", "false");
    try {
      for (String request :
          List.of(
              "CREATE TABLE lost (id INT) USING parquet",
              "CREATE TABLE lost USING csv LOCATION '$DIR/lost' AS SELECT 1 id",
              "CREATE TABLE lost LIKE hr.staff",
              "CREATE OR REPLACE VIEW lost AS SELECT 1 id",
              "CREATE FUNCTION lost() RETURN 1",
              "CREATE SCHEMA IF NOT EXISTS lost",
              "Command write_operation { $ROWS table { table_name: 'lost' save_method: 1 } }")) {
        assertRefusedWithoutChange(request, "spark.catalog.metastore");
      }
      String events =
          new Pipeline(test.server, "admin", Path.of("/never"))
              .run("CREATE MATERIALIZED VIEW lost AS SELECT 1 id", "");
      assertTrue(events.contains("spark.catalog.metastore"), events);
      test.run(
          "admin",
          "CREATE SCHEMA IF NOT EXISTS default",
          "CREATE TEMP FUNCTION kept() RETURN 1",
          "CREATE TEMP VIEW kept AS SELECT 1 id",
          "INSERT OVERWRITE DIRECTORY '$DIR/kept' USING csv TABLE kept");
    } finally {
      conf.remove("spark.libra.sharedServer");
    }
  }

  @Test
  void aRefusalOfThePlannerChangesNothingAndSaysSo() throws IOException {
    String remedy = "USING delta or USING iceberg";
    for (String sql :
        List.of(
            "UPDATE hr.staff SET id = 2",
            "DELETE FROM hr.pay p WHERE p.id = 1",
            "DELETE FROM parquet.`$DIR/hr/staff`",
            "MERGE INTO hr.staff t USING hr.pay s ON t.id = s.id WHEN MATCHED THEN DELETE",
            "EXECUTE IMMEDIATE \"UPDATE hr.staff SET id = 2\"",
            "BEGIN SELECT 1; DELETE FROM hr.staff; END")) {
      assertRefusedWithoutChange(sql, remedy);
    }
    test.write("$DIR/evolving/limited", "id BIGINT");
    for (String sql :
        List.of(
            "REPLACE TABLE hr.staff (id INT) USING parquet",
            "ALTER TABLE hr.staff DROP COLUMN id",
            "ALTER TABLE hr.staff RENAME COLUMN id TO other",
            "TRUNCATE TABLE evolving.s.limited",
            "UPDATE evolving.s.limited SET id = 2",
            "ALTER TABLE evolving.s.limited ADD PARTITION (id = 1)",
            "ALTER TABLE evolving.s.limited RECOVER PARTITIONS",
            "ANALYZE TABLE evolving.s.limited COMPUTE STATISTICS")) {
      assertRefusedWithoutChange(sql, "support");
    }
    String script = "BEGIN CREATE TABLE own.first (a INT) USING csv; DELETE FROM hr.staff; END";
    assertEquals("possible", test.changesOfFailure("admin", script, remedy));
    // The catalog fails only when the command runs, so the plug-in cannot know what it has done.
    String drop = "DROP TABLE evolving.s.limited";
    assertEquals("in-command", test.changesOfFailure("admin", drop, "DROP TABLE"));
  }

  @Test
  void deniedDataSourceRequestsHaveNoSideEffects() {
    List<String> requests = new ArrayList<>();
    for (DataSourceRegister source : ServiceLoader.load(DataSourceRegister.class)) {
      String mark = source.shortName().matches("console|noop|rate.*") ? "? " : "";
      for (String name : List.of(source.shortName(), source.getClass().getName())) {
        String options = " <path=$DIR/hr/staff> <url=$DATABASE> <dbtable=t> <rowTag=a> ";
        String read = "data_source { format: '" + name + "'" + options + "}";
        requests.add(mark + "Relation read { " + read + " }");
        requests.add(mark + "Relation read { is_streaming: true " + read + " }");
        requests.add(
            mark + "Command write_operation { $ROWS source: '" + name + "'" + options + "}");
        requests.add(
            "Command write_stream_operation_start { $STREAM format: '"
                + name
                + "'"
                + options
                + (mark.isEmpty() ? "}" : "<checkpointLocation=$DIR/new> }"));
        requests.add("? SELECT * FROM `" + name + "`.`$DIR/hr/staff`");
        requests.add(
            mark
                + "CREATE TEMP VIEW v USING `"
                + name
                + "` OPTIONS (path '$DIR/hr/staff', url '$DATABASE', dbtable 't')");
      }
    }
    test.assertNoFaults("bob", requests);
  }

  @Test
  void unauthorizedReadsHaveSideEffectsIfThePreAnalysisCheckIsRemoved() throws Exception {
    SparkSession first = SparkSession.getDefaultSession().get();
    @SuppressWarnings("unchecked")
    var builders =
        CollectionConverters.asJava(
            (Buffer<Function1<SparkSession, Rule<LogicalPlan>>>)
                FieldUtils.readField(first.extensions(), "hintResolutionRuleBuilders", true));
    var all = List.copyOf(builders);
    builders.clear();
    all.stream()
        .filter(it -> !it.apply(first).ruleName().endsWith(".EarlyCheck"))
        .forEach(builders::add);
    try {
      List<String> faults =
          test.faults(
              "bob",
              connectRequests().stream().filter(it -> it.startsWith("Relation read")).toList());
      for (String effect : List.of("accessed", "changed", "connected")) {
        assertTrue(faults.stream().anyMatch(it -> it.contains(": " + effect)), effect + faults);
      }
    } finally {
      builders.clear();
      builders.addAll(all);
    }
  }

  @Test
  void anUploadedModuleRunsOnlyWithTheCodePrivilege() {
    String module = test.expand("open('$DIR/mark', 'w').close()");
    String lookUp = "SELECT * FROM hello.world";
    ConnectServer.Client bob = test.server.client("bob");
    test.effects.take();
    for (String kind :
        List.of(
            "pyfiles",
            "files",
            "archives",
            "jars",
            "classes",
            "new",
            "cache/../pyfiles",
            "forward_to_fs$DIR",
            "forward_to_fs/../cache")) {
      for (boolean inChunks : List.of(false, true)) {
        String answer = bob.upload(test.expand(kind) + "/pyspark_hello.py", module, inChunks);
        assertTrue(answer.contains(ServerWithAuthorization.DENIED), kind + ": " + answer);
      }
    }
    assertFalse(bob.upload("cache/0a1b", module, false).startsWith("ERROR"));
    assertFalse(
        test.server
            .spark
            .inMode("OFF", () -> bob.upload("pyfiles/pyspark_hello.py", module, false))
            .startsWith("ERROR"));
    // Spark looks for Python sources once in the life of a JVM.
    DataSourceManager$.MODULE$.dataSourceBuilders_$eq(Option.empty());
    bob.sql(lookUp);
    assertEquals(List.of(), test.effects.take());

    // `spark.sh` downloads only the jars of a release.
    assumeTrue(Files.exists(Path.of(System.getenv().getOrDefault("SPARK_HOME", ""), "python")));
    test.server.spark.grant("CODE", "", "cody");
    ConnectServer.Client cody = test.server.client("cody");
    cody.upload("pyfiles/pyspark_hello.py", module, false);
    DataSourceManager$.MODULE$.dataSourceBuilders_$eq(Option.empty());
    cody.sql(lookUp);
    assertTrue(test.effects.take().toString().contains("/mark"));
  }

  @Test
  void readingTheEnvironmentNeedsTheCodePrivilege() {
    test.assertNoFaults("eve", PrivateDirectory.requests("environment.txt"));
    test.server.spark.grant("CODE", "", "cody");
    assertEquals("[sesame]", test.run("cody", "SELECT '${system:" + PROPERTY + "}'"));
  }

  @Test
  void aSettingCannotLeakASystemPropertyEvenIfItPredatesAuthorization() {
    ConnectServer.Client eve = test.server.client("eve");
    String key = "spark.sql.sources.default";
    test.server.spark.inMode(
        "OFF",
        () ->
            eve.config("set { pairs { key: '" + key + "' value: '${system:" + PROPERTY + "}' } }"));
    for (String request :
        List.of(
            "CREATE TABLE own.t (a INT)",
            "Relation read { data_source {} }",
            "Command write_operation { $ROWS }")) {
      String answer = test.send(eve, request);
      assertTrue(
          answer.contains(ServerWithAuthorization.DENIED)
              && !answer.contains(PrivateDirectory.SECRET),
          answer);
    }
    eve.sql("RESET " + key);
    assertTrue(eve.sql("SELECT 'free'").contains("free"));
  }

  @Test
  void aGlobIsAllowedIfEachAlternativeHasAGrant() {
    test.server.spark.grant("PATH", test.expand("$OPEN/a"), "pat");
    test.server.spark.grant("PATH", test.expand("$OPEN/b"), "pat");
    assertEquals("[a][b]", test.run("pat", "SELECT * FROM text.`$OPEN/{a,b}/r*`"));
    assertEquals("[a][b]", test.run("pat", "SELECT * FROM text.`$OPEN/{a/rows,b}`"));
    test.assertNoFaults(
        "pat",
        List.of(
            "SELECT * FROM text.`$OPEN/*`",
            "+ SELECT * FROM text.`$OPEN/a` WITH (basePath = '$OPEN')"));
  }

  @Test
  void aViewReadsTablesAndFilesWithItsOwnersPrivileges() {
    test.server.spark.grant("PATH", test.expand("$OPEN"), "ann");
    test.run(
        "ann",
        "USE hr",
        "CREATE FUNCTION hr.size() RETURN SELECT count(*) FROM hr.staff",
        "CREATE FUNCTION hr.everybody() RETURNS TABLE RETURN SELECT * FROM hr.names",
        "CREATE VIEW shared AS WITH c AS (SELECT * FROM text.`$OPEN/a`) SELECT value, hr.size() a,"
            + " (SELECT count(*) FROM IDENTIFIER('st' || 'aff')) b FROM names, everybody(), c",
        "CREATE VIEW constant AS SELECT (SELECT count(*) FROM staff) n");
    test.server.spark.grant("SELECT", "hr.shared", "vic");
    test.server.spark.grant("SELECT", "hr.constant", "vic");
    assertEquals(
        "[a,1,1,1]",
        test.run("vic", "CREATE TEMP VIEW v AS SELECT * FROM hr.shared, hr.constant", "TABLE v"));
  }

  @Test
  void aDeniedCtasReportsBothMissingPrivileges() {
    String answer = test.server.client("bob").sql("CREATE TABLE own.t USING csv AS TABLE hr.staff");
    assertTrue(answer.matches("(?s).*GRANT CREATE .*GRANT SELECT .*"), answer);
  }

  @Test
  void aSchemaNamedJsonIsNotMistakenForAFileFormat() {
    test.run("admin", "CREATE SCHEMA json", "CREATE VIEW json.one AS SELECT 1 a");
    test.server.spark.grant("SELECT", "json.one", "vic");
    assertEquals("[1]", test.run("vic", "SELECT * FROM json.one"));
  }

  @Test
  void aDataSourceGrantAppliesEvenIfTheFormatIsWrittenInUpperCase() {
    String read =
        "AnalyzePlanRequest schema { plan { root { read { is_streaming: true data_source { format:"
            + " 'SOCKET' <host=127.0.0.1> <port=1> } } } } }";
    assertTrue(test.send(test.server.client("sam"), read).contains("ON 'source:socket'"));
    test.server.spark.grant("PATH", "source:socket", "sam");
    test.assertAllowed("sam", read);
  }
}
