package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.libra.spark.AnalysisRequests.schemaOf;
import static org.libra.spark.AnalysisRequests.sql;
import static org.libra.spark.AnalysisRequests.succeeded;
import static org.libra.spark.SmallQueryServer.SWITCH_KEY;

import example.remote.RemoteCalls;
import example.remote.RemoteFileSystem;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import org.apache.commons.io.FileUtils;
import org.apache.spark.metrics.source.CodegenMetrics;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.DisabledIfEnvironmentVariable;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.SmallQueryServer.Run;
import org.libra.spark.common.NeedsLake;
import org.libra.spark.common.operations.JobGate;
import org.libra.spark.protocol.Protocol;
import org.sparkproject.connect.grpc.ClientInterceptors;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.stub.MetadataUtils;
import scala.jdk.javaapi.CollectionConverters;

/** Delta Lake and Iceberg on the small path, with their default settings. */
@NeedsLake
@DisabledIfEnvironmentVariable(named = "LIBRA_TEST_TIER", matches = "short")
class LakeSmallQueriesTest {
  private static final String PARTITIONS_KEY = "spark.databricks.delta.snapshotPartitions";
  private static final String ROWS =
      " AS SELECT id, concat('n', id % 5) name, int(id % 3) day FROM range(0, 30, 1, 1)";

  @TempDir private static Path warehouse;
  private static SmallQueryServer server;
  private static Session admin;
  private static Session plain;

  @BeforeAll
  static void start() {
    server =
        new SmallQueryServer(
            warehouse,
            Map.of(
                "spark.sql.extensions",
                "io.delta.sql.DeltaSparkSessionExtension,"
                    + "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions",
                "spark.sql.catalog.spark_catalog",
                "org.apache.spark.sql.delta.catalog.DeltaCatalog",
                "spark.sql.catalog.ice",
                "org.apache.iceberg.spark.SparkCatalog",
                "spark.sql.catalog.ice.type",
                "hadoop",
                "spark.sql.catalog.ice.warehouse",
                warehouse.resolve("ice").toString(),
                "spark.hadoop.fs.webhdfs.impl",
                RemoteFileSystem.class.getName(),
                // No test here is about time.
                "spark.libra.smallQueries.budget",
                "60s"));
    admin = server.connect.spark.session("admin");
    plain = server.connect.spark.session("admin");
    plain.run("SET " + SWITCH_KEY + " = false");
    admin.run(
        "CREATE TABLE d USING delta PARTITIONED BY (day)" + ROWS,
        "CREATE TABLE mapped USING delta TBLPROPERTIES ('delta.columnMapping.mode' = 'name',"
            + " 'delta.enableDeletionVectors' = 'true', 'delta.checkpointInterval' = '1')"
            + ROWS,
        "DELETE FROM mapped WHERE id % 4 = 1",
        "CREATE TABLE ice.s.i USING iceberg PARTITIONED BY (day)"
            + " TBLPROPERTIES ('write.delete.mode' = 'merge-on-read')"
            + ROWS,
        "ALTER TABLE ice.s.i CREATE TAG whole",
        "DELETE FROM ice.s.i WHERE id % 4 = 1");
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  /** Copies a table to a path that Delta has not loaded, as a writer without checksums left it. */
  private static Path copyOf(String table) throws IOException {
    Path copy = warehouse.resolve(UUID.randomUUID().toString());
    FileUtils.copyDirectory(
        warehouse.resolve(table).toFile(), copy.toFile(), file -> !file.getName().endsWith(".crc"));
    return copy;
  }

  private static String nameOf(Path table) {
    return "delta.`" + table + "`";
  }

  /** Adds a commit that makes the log 1.5 MB larger. */
  private static void enlargeLog(Path table) throws IOException {
    Files.writeString(
        table.resolve("_delta_log/%020d.json".formatted(1)),
        "{\"commitInfo\":{\"operation\":\"" + "a".repeat(3 << 19) + "\"}}\n");
  }

  private static List<Integer> partitionsOfState(Path table, int version) {
    return CollectionConverters.asJava(server.context.getPersistentRDDs()).values().stream()
        .filter(rdd -> rdd.name().startsWith("Delta Table State #" + version + " "))
        .filter(rdd -> rdd.name().contains(table.toString()))
        .map(rdd -> rdd.getNumPartitions())
        .toList();
  }

  private static Run assertSmall(Session session, String query) {
    Run run = server.collect(session, query);
    assertTrue(run.isSmall(), query + ": " + run);
    return run;
  }

  @Test
  void aProbeReadsOnlyASmallLog() throws IOException {
    ProbeRequests probes = new ProbeRequests(server.connect.client("admin"));
    List<String> notSmall = new ArrayList<>();
    for (String query :
        List.of(
            "SELECT id FROM " + nameOf(copyOf("d")) + " WHERE day = 1 AND id > 7",
            "SELECT count(*), max(id), min(day) FROM d",
            "SELECT * FROM d LIMIT 3",
            "SELECT * FROM " + nameOf(copyOf("d")) + " WHERE day = 1 LIMIT 3",
            "Relation show_string { input { read { named_table { unparsed_identifier: 'd' } } }"
                + " num_rows: 20 truncate: 20 }",
            "SELECT * FROM " + nameOf(copyOf("mapped")) + " WHERE id > 3",
            "SELECT * FROM mapped VERSION AS OF 0 WHERE id < 9",
            "SELECT * FROM " + nameOf(copyOf("mapped")) + " LIMIT 3",
            "SELECT i.id FROM ice.s.i JOIN d ON i.day = d.day WHERE d.id = 4")) {
      if (!probes.verdictOf(query).equals("small")) {
        notSmall.add(query);
      }
    }
    assertEquals(List.of(), notSmall);
    Path large = copyOf("d");
    enlargeLog(large);
    assertEquals("not-small", probes.verdictOf("SELECT * FROM " + nameOf(large)));
  }

  @Test
  void aStatementThatWaitsForTheLoadOfAProbeDoesNotGetItsRefusal() throws Exception {
    Path large = copyOf("d");
    enlargeLog(large);
    String query = "SELECT sum(id) FROM delta.`webhdfs://store" + large + "`";
    FutureTask<Run> statement = new FutureTask<>(() -> server.collect(admin, query));
    Thread waiter = new Thread(statement);
    CompletableFuture<Boolean> hasWaited = new CompletableFuture<>();
    // Delta opens this file first when it loads a log. The probe stays there for the statement.
    RemoteCalls.observer =
        (call, path) -> {
          if (path.endsWith("_last_checkpoint") && JobGate.isProbe() && !hasWaited.isDone()) {
            waiter.start();
            while (waiter.isAlive() && !waitsForLoad(waiter)) {
              LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(20));
            }
            hasWaited.complete(waiter.isAlive());
          }
        };
    try {
      ProbeRequests probes = new ProbeRequests(server.connect.client("admin"));
      probes.probeOnce(query, false, null);
      assertTrue(hasWaited.get(2, TimeUnit.MINUTES));
      assertEquals("[435]", statement.get(2, TimeUnit.MINUTES).rows());
    } finally {
      RemoteCalls.observer = RemoteCalls.NO_OBSERVER;
    }
  }

  private static boolean waitsForLoad(Thread thread) {
    return Arrays.stream(thread.getStackTrace())
        .anyMatch(frame -> frame.getMethodName().equals("waitForLoadingValue"));
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "SELECT * FROM d ORDER BY id",
        "SELECT name, sum(id) FROM d WHERE day = 1 AND id > 7 GROUP BY name ORDER BY name",
        "SELECT id FROM d WHERE day % 2 = 0 ORDER BY id",
        "SELECT id FROM d WHERE name LIKE 'n1%' OR id IN (2, 3) OR name IS NULL ORDER BY id",
        "SELECT id FROM d WHERE id > 1000",
        "SELECT count(*) FROM (SELECT * FROM d LIMIT 4)",
        "SELECT count(*), max(id), min(day) FROM d",
        "SELECT * FROM mapped WHERE id > 3 ORDER BY id",
        "SELECT count(*) FROM mapped",
        "SELECT * FROM mapped VERSION AS OF 0 WHERE id < 9 ORDER BY id",
        "SELECT * FROM ice.s.i WHERE id > 3 ORDER BY id",
        "SELECT * FROM ice.s.i VERSION AS OF 'whole' WHERE day = 1 ORDER BY id",
        "SELECT id FROM ice.s.i WHERE day = 7",
        "SELECT i.id FROM ice.s.i JOIN d ON i.day = d.day WHERE d.id = 4 ORDER BY i.id",
        "SELECT d.id FROM d JOIN ice.s.i ON i.day = d.day WHERE i.id = 4 ORDER BY d.id",
        "SELECT id FROM d WHERE day = (SELECT max(day) FROM mapped WHERE id < 3) ORDER BY id"
      })
  void aQueryHasOnlySmallJobsAndTheRowsOfTheNormalPath(String query) {
    Run small = assertSmall(admin, query);
    Run normal = server.collect(plain, query);
    assertEquals(normal.rows(), small.rows());
    assertEquals(0, normal.smallJobs());
  }

  @ParameterizedTest
  @ValueSource(strings = {"d", "ice.s.i"})
  void aKnownShapeIsOneJobAndCompilesNothing(String table) {
    String query = "SELECT sum(id) FROM " + table + " WHERE day = %d AND id > %d";
    assertSmall(admin, query.formatted(0, 2));
    long compiled = CodegenMetrics.METRIC_COMPILATION_TIME().getCount();
    assertEquals(1, assertSmall(admin, query.formatted(1, 5)).smallJobs());
    assertEquals(compiled, CodegenMetrics.METRIC_COMPILATION_TIME().getCount());
  }

  @ParameterizedTest
  @ValueSource(strings = {"d", "ice.s.i"})
  void onlyTheFilesThatRemainAfterPruningCount(String table) {
    Session limited = server.connect.spark.session("admin");
    limited.run("SET spark.libra.smallQueries.maxBytes = 150k");
    assertSmall(limited, "SELECT sum(id) FROM " + table + " WHERE day = 1");
    Run whole = server.collect(limited, "SELECT sum(id) FROM " + table);
    assertTrue(whole.path().reason().contains("exceeds"), whole.toString());
  }

  @Test
  void aPartitionValueThatIsTooLargeForTheDriverDoesNotHideItsFiles() {
    admin.run("CREATE TABLE wide USING delta PARTITIONED BY (p) AS SELECT 7 id, repeat('x', 99) p");
    String query =
        "SELECT id FROM wide WHERE"
            + " length(try_to_binary(regexp_replace(p, 'a+b+c+d*', ''), 'utf-8')) = 99";
    assertEquals("[7]", server.collect(admin, query).rows());
  }

  @Test
  void aReadSeesARestoredOrReplacedTable() {
    String query = "SELECT sum(id) FROM %s WHERE id > 0";
    for (String table : List.of("again", "ice.s.again")) {
      String format = table.equals("again") ? "delta" : "iceberg";
      for (int id = 1; id <= 2; id++) {
        plain.run(
            "DROP TABLE IF EXISTS " + table,
            "CREATE TABLE %s USING %s AS SELECT %d id".formatted(table, format, id));
        assertEquals("[" + id + "]", assertSmall(admin, query.formatted(table)).rows());
      }
    }
    plain.run("INSERT INTO again VALUES (5)");
    assertEquals("[7]", assertSmall(admin, query.formatted("again")).rows());
    plain.run("RESTORE again VERSION AS OF 0");
    assertEquals("[2]", server.collect(admin, query.formatted("again")).rows());
    assertEquals("[7]", server.collect(admin, query.formatted("again VERSION AS OF 1")).rows());
  }

  @Test
  void aMetadataTableTakesTheNormalPath() {
    Run run = server.collect(admin, "SELECT count(*) > 0 FROM ice.s.i.files");
    assertEquals("[true]", run.rows());
    assertFalse(run.isSmall());
  }

  @ParameterizedTest
  @ValueSource(strings = {"_metadata", "_metadata.file_block_length"})
  void aQueryThatShowsASplitTakesTheNormalPath(String column) {
    Run run = server.collect(admin, "SELECT " + column + " FROM mapped");
    assertTrue(run.path().reason().contains("split"), run.toString());
  }

  @Test
  void eachSnapshotGetsPartitionsForTheSizeOfItsOwnLog() throws IOException {
    Path tiny = copyOf("d");
    Path growing = copyOf("d");
    String join =
        "SELECT count(*) FROM " + nameOf(tiny) + " JOIN " + nameOf(growing) + " USING (id)";
    assertEquals("[30]", plain.run(join));
    assertEquals(List.of(1), partitionsOfState(growing, 0));

    enlargeLog(growing);
    Run run = server.collect(admin, join);
    assertEquals("[30]", run.rows());
    assertTrue(run.otherJobs() > 0, "a large log is read by ordinary jobs");
    assertEquals(List.of(2), partitionsOfState(growing, 1));
    assertEquals(List.of(1), partitionsOfState(tiny, 0));
  }

  @Test
  void aNumberOfPartitionsThatSomebodyHasSetStays() throws IOException {
    Path table = copyOf("d");
    Session tuned = server.connect.spark.session("admin");
    assertEquals(
        "[435]",
        tuned.run("SET " + PARTITIONS_KEY + " = 3", "SELECT sum(id) FROM " + nameOf(table)));
    assertEquals(List.of(3), partitionsOfState(table, 0));
  }

  @ParameterizedTest
  @ValueSource(strings = {"d", "mapped"})
  void theFirstQueryOfATableHasOnlySmallJobs(String table) throws IOException {
    assertEquals(
        "[0]", assertSmall(admin, "SELECT min(id + 0) FROM " + nameOf(copyOf(table))).rows());
  }

  @ParameterizedTest
  @ValueSource(strings = {"d", "mapped"})
  void theFirstRowsOfATableNeedOnlySmallJobs(String table) throws IOException {
    String all = "SELECT * FROM " + nameOf(copyOf(table));
    assertSmall(admin, all + " LIMIT 3");
    assertSmall(admin, all + " WHERE day = 1 LIMIT 3");
    String other = "SELECT * FROM " + nameOf(copyOf(table));
    Run shown = server.run(admin, () -> admin.spark().sql(other).showString(20, 20, false));
    assertTrue(shown.isSmall(), shown.toString());
  }

  @Test
  void aReadAfterAWriteHasTheNewRowsAndNoOrdinaryJob() throws IOException {
    String table = nameOf(copyOf("d"));
    String query = "SELECT max(id) FROM " + table + " WHERE id > 20";
    assertEquals("[29]", assertSmall(admin, query).rows());
    admin.run("INSERT INTO " + table + " VALUES (77, 'new', 5)");
    assertEquals("[77]", assertSmall(admin, query).rows());
    admin.run("DELETE FROM " + table + " WHERE day = 5");
    assertEquals("[29]", assertSmall(admin, query).rows());
  }

  @Test
  void aSmallWriteHasOneOrdinaryJob() {
    for (String table : List.of("totals USING delta", "ice.s.totals USING iceberg")) {
      String name = table.split(" ")[0];
      // Below a write to Iceberg, Delta Lake does not prepare its scan, so that has no known size.
      String source = table.endsWith("delta") ? "d" : "ice.s.i";
      String totals = " SELECT day, sum(id) total FROM " + source + " GROUP BY day";
      for (String write :
          List.of("CREATE OR REPLACE TABLE " + table + " AS", "INSERT INTO " + name)) {
        Run run = server.collect(admin, write + totals);
        assertTrue(run.otherJobs() == 1 && !run.rows().contains("ERROR"), write + ": " + run);
      }
      assertEquals(plain.run(totals + " UNION ALL" + totals), plain.run("TABLE " + name));
    }
  }

  @Test
  void aUsersOwnWorkOnTheLogIsNoSmallJob() {
    Run costly = server.collect(admin, "SELECT sum(id) FROM d WHERE size(sequence(0, day)) = 2");
    assertEquals("[145]", costly.rows());
    assertTrue(costly.otherJobs() > 1, "an ordinary job evaluates the condition on the log");

    String log = "json.`" + warehouse.resolve("d/_delta_log") + "`";
    assertRefused(analyzeWithoutJobs(schemaOf(sql("SELECT * FROM " + log))));
  }

  @Test
  void anAnalysisMayReadASmallLogButNoLargeOne() throws IOException {
    for (String table : List.of("d", "mapped")) {
      String query = sql("SELECT * FROM " + nameOf(copyOf(table)) + " WHERE id = 3");
      assertTrue(succeeded(analyzeWithoutJobs(schemaOf(query))).contains("name"));
      String files = analyzeWithoutJobs("input_files { plan { root { " + query + " } } }");
      assertTrue(files.contains(".parquet"), files);
    }
    Path large = copyOf("d");
    enlargeLog(large);
    assertRefused(analyzeWithoutJobs(schemaOf(sql("SELECT * FROM " + nameOf(large)))));
  }

  private static String analyzeWithoutJobs(String request) {
    Metadata headers = new Metadata();
    headers.put(Protocol.NO_JOBS_HEADER, "1");
    ConnectServer.Client client = server.connect.client("admin");
    var attach = MetadataUtils.newAttachHeadersInterceptor(headers);
    return new ConnectServer.Client(
            ClientInterceptors.intercept(client.channel(), attach), client.session())
        .analyze(request);
  }

  private static void assertRefused(String answer) {
    assertTrue(answer.contains(JobGate.NEEDS_STATEMENT), answer);
  }

  @ParameterizedTest
  @ValueSource(strings = {"default.d", "ice.s.i"})
  void privilegesAndPoliciesHold(String table) {
    Session bob = server.connect.spark.session("bob");
    String query = "SELECT id, name FROM " + table + " WHERE id < 5 ORDER BY id";
    assertSmall(admin, query);
    assertTrue(server.collect(bob, query).rows().contains(ServerWithAuthorization.DENIED));
    try {
      admin.run(
          "GRANT SELECT ON " + table + " TO bob",
          "CREATE POLICY f ON " + table + " ROW FILTER (day = 0)",
          "CREATE POLICY m ON " + table + " COLUMN MASK name USING ('*')");
      Run run = server.collect(bob, query);
      assertEquals("[0,*][3,*]", run.rows());
      assertEquals(0, run.otherJobs());
      bob.run("SET " + SWITCH_KEY + " = false");
      assertEquals(run.rows(), server.collect(bob, query).rows());
    } finally {
      server.connect.spark.removePolicies();
    }
  }
}
