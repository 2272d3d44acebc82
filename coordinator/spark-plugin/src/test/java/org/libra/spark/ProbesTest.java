package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.RawLocalFileSystem;
import org.apache.spark.SparkContext;
import org.apache.spark.scheduler.SparkListener;
import org.apache.spark.scheduler.SparkListenerJobStart;
import org.apache.spark.sql.api.java.UDF1;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.datasources.v2.jdbc.JDBCTableCatalog;
import org.apache.spark.sql.sources.BaseRelation;
import org.apache.spark.sql.sources.RelationProvider;
import org.apache.spark.sql.types.DataTypes;
import org.apache.spark.sql.types.StructType;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.protocol.CacheMessages;
import org.libra.spark.protocol.Json;
import org.libra.spark.protocol.Protocol;
import org.libra.spark.resultcache.ResultCache;
import org.libra.spark.usage.OperationTracker;
import org.sparkproject.connect.grpc.ClientInterceptors;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.stub.MetadataUtils;

/** A probe says whether a statement is small. No job, user code or other effect comes of it. */
class ProbesTest {
  private static final String LARGE = "SELECT sum(id) FROM range(1000000000000)";

  private static final String READ_SCHEMA = "read a schema";

  /** The jobs that have started, and the user code that has run. */
  private static final List<String> SEEN = new CopyOnWriteArrayList<>();

  private static PrivateDirectory test;
  private static SparkContext context;

  /** No test but that of the verdicts may use this class, because it is initialized only once. */
  public static final class Code {
    static {
      SEEN.add("initialized a class");
    }

    private Code() {}

    public static String run() {
      return String.valueOf(SEEN.add("called a method"));
    }
  }

  /** A source that would connect to another system. */
  public static final class RemoteSource implements RelationProvider {
    @Override
    public BaseRelation createRelation(
        org.apache.spark.sql.SQLContext sql,
        scala.collection.immutable.Map<String, String> options) {
      SEEN.add("opened a source");
      return new BaseRelation() {
        @Override
        public org.apache.spark.sql.SQLContext sqlContext() {
          return sql;
        }

        @Override
        public StructType schema() {
          return StructType.fromDDL("id INT");
        }
      };
    }
  }

  /** A file system whose calls ignore interrupts, and wait for the test. */
  public static final class StuckFileSystem extends RawLocalFileSystem {
    static final Semaphore ENTERED = new Semaphore(0);
    static final CompletableFuture<Void> RELEASED = new CompletableFuture<>();

    @Override
    public URI getUri() {
      return URI.create("stuck:///");
    }

    @Override
    public FileStatus getFileStatus(org.apache.hadoop.fs.Path path) throws IOException {
      ENTERED.release();
      RELEASED.join();
      throw new IOException("released");
    }
  }

  @BeforeAll
  static void start(@TempDir Path root) throws IOException {
    test =
        new PrivateDirectory(
            root,
            Map.of(
                "spark.hadoop.fs.stuck.impl",
                StuckFileSystem.class.getName(),
                "spark.sql.catalog.db",
                JDBCTableCatalog.class.getName(),
                "spark.sql.catalog.db.url",
                "jdbc:derby:" + root + "/private/catalog;create=true"));
    test.run(
        "ann",
        "CREATE TABLE hr.pay USING parquet PARTITIONED BY (r) AS SELECT 1 id, 'sesame' r",
        "CREATE TABLE hr.staff USING parquet AS SELECT 1L id",
        "CREATE VIEW hr.names AS SELECT * FROM hr.staff");
    test.run(
        "admin",
        "CREATE TABLE t USING parquet AS SELECT id, id % 2 AS k FROM range(0, 10, 1, 1)",
        "CREATE VIEW v AS SELECT * FROM t",
        "CREATE FUNCTION twice(n LONG) RETURNS LONG RETURN 2 * n",
        "CREATE FUNCTION numbers(n LONG) RETURNS TABLE (id LONG) RETURN SELECT id FROM t WHERE id <"
            + " n",
        "CREATE FUNCTION stored AS '" + Code.class.getName() + "'",
        "CREATE VIEW reflecting AS SELECT reflect('java.lang.Thread', 'yield') AS nothing",
        "CREATE TABLE remote USING `" + RemoteSource.class.getName() + "`");
    test.run(
        "admin",
        "INSERT OVERWRITE DIRECTORY '$OPEN/footers' USING parquet FROM range(0, 17, 1, 17) SELECT"
            + " id");
    for (int file = 0; file < 17; file++) {
      test.write("$OPEN/many/" + file, "{}");
    }
    test.write("$OPEN/long/rows", "x".repeat(5 << 20));
    context = test.server.spark.session("admin").spark().sparkContext();
    context.addSparkListener(
        new SparkListener() {
          @Override
          public void onJobStart(SparkListenerJobStart job) {
            boolean isOnMetadata =
                job.properties().containsKey(DriverContext.METADATA_JOB_PROPERTY);
            SEEN.add(isOnMetadata ? READ_SCHEMA : "started a job");
          }
        });
  }

  @AfterAll
  static void stop() throws IOException {
    test.close();
  }

  private static ProbeRequests probesOf(String user) {
    return new ProbeRequests(test.server.client(user));
  }

  private static List<String> takeEffects() {
    Errors.orThrow(() -> context.listenerBus().waitUntilEmpty(120_000));
    List<String> effects = Stream.concat(SEEN.stream(), test.effects.take().stream()).toList();
    SEEN.clear();
    return effects;
  }

  @Test
  void eachStatementGetsItsVerdictWithoutAnEffect() {
    ProbeRequests probes = probesOf("admin");
    SparkSession session = DriverContext.connectSession("u", probes.client().session()).session();
    UDF1<Integer, Integer> touch = number -> SEEN.add("called a function") ? number : 0;
    session.udf().register("touch", touch, DataTypes.IntegerType);
    for (String sql :
        List.of("DECLARE number INT", "CREATE TEMP VIEW touching AS SELECT touch(1) AS id")) {
      AnalysisRequests.succeeded(probes.client().sql(sql));
    }
    takeEffects();
    Map<String, String> settings = Map.copyOf(session.sessionState().conf().settings());
    List<String> faults = new ArrayList<>();
    String expected = "";
    for (String line : PrivateDirectory.requests("probes.txt")) {
      if (line.startsWith("[")) {
        expected = line;
        continue;
      }
      String verdict = probes.verdictOf(test.expand(line).replace("$CODE", Code.class.getName()));
      List<String> effects = takeEffects();
      if (!expected.equals("[" + verdict + "]")
          || !effects.stream().allMatch(READ_SCHEMA::equals)) {
        faults.add(line + ": " + verdict + " " + effects);
      }
    }
    assertEquals("", String.join("\n", faults));
    assertEquals(settings, Map.copyOf(session.sessionState().conf().settings()));
    var catalog = session.sessionState().catalog();
    assertEquals("default", catalog.getCurrentDatabase());
    assertEquals("List(`touching`)", catalog.listLocalTempViews("*").toList().toString());
    assertTrue(catalog.tableExists(new TableIdentifier("t")));
    assertFalse(catalog.tableExists(new TableIdentifier("created")));
    assertTrue(session.sharedState().cacheManager().isEmpty());
  }

  @Test
  void aProbePassesNoPrivilegeAndRecordsNoMissingOne() {
    ProbeRequests probes = probesOf("bob");
    OperationTracker.takeMissingPrivileges();
    takeEffects();
    List<String> faults = new ArrayList<>();
    for (String line : PrivateDirectory.requests("requests.txt")) {
      String request = test.expand(line.replaceFirst("^[?+] ", ""));
      if (!request.matches("(AnalyzePlanRequest|Config) .*") && isKnownToSpark(request)) {
        probes.probeOnce(request, false, null);
        takeEffects().forEach(effect -> faults.add(line + ": " + effect));
      }
    }
    assertEquals("", String.join("\n", faults));
    assertEquals("small", probes.verdictOf("SELECT * FROM hr.pay, (" + LARGE + ")"));
    assertEquals(List.of(), takeEffects());
    assertEquals(Set.of(), Set.copyOf(OperationTracker.takeMissingPrivileges()));
    assertEquals("not-small", probesOf("ann").verdictOf("SELECT * FROM hr.pay, (" + LARGE + ")"));
  }

  /** The list also has messages of later versions of Spark. */
  private static boolean isKnownToSpark(String request) {
    try {
      return ProbeRequests.planOf(request) != null;
    } catch (Exception unknownField) {
      return false;
    }
  }

  @Test
  void aProbeSeesTheSessionsSettingsAndThePolicies() {
    ProbeRequests probes = probesOf("admin");
    assertEquals("small", probes.verdictOf(LARGE, true, null));
    AnalysisRequests.succeeded(probes.client().sql("SET spark.libra.smallQueries.enabled=false"));
    assertEquals("not-small", probes.verdictOf("SELECT * FROM t"));

    ProbeRequests ofEve = probesOf("eve");
    test.server.spark.grant("SELECT", "default.t", "eve");
    try {
      test.server.spark.addPolicy("default.t", "", "k = 1");
      assertEquals("small", ofEve.verdictOf("SELECT * FROM t"));
      test.server.spark.addPolicy("default.t", "", "id IN (" + LARGE + ")");
      assertEquals("not-small", ofEve.verdictOf("SELECT * FROM t"));
    } finally {
      test.server.spark.prune("default.t");
    }
  }

  @Test
  void aProbeRunsNoCommandFromThePlanCache() {
    ProbeRequests probes = probesOf("admin");
    String command = "common { plan_id: 1 } sql { query: 'SET my.key = changed' }";
    AnalysisRequests.succeeded(
        probes.client().analyze("schema { plan { root { " + command + " } } }"));
    assertEquals(
        "not-small",
        probes.verdictOf("Relation drop { input { " + command + " } column_names: 'key' }"));
    SparkSession session = DriverContext.connectSession("u", probes.client().session()).session();
    assertFalse(session.conf().contains("my.key"));
  }

  @Test
  void aStatementDoesNotGetTheSchemaThatItsProbeHasInferred() throws IOException {
    ProbeRequests probes = probesOf("admin");
    String query =
        test.expand(
            "project { expressions { expression_string { expression: 'city' } } input {"
                + " common { plan_id: 1 }"
                + " read { data_source { format: 'csv' paths: '$OPEN/export' <header=true> } } }"
                + " }");
    test.write("$OPEN/export/rows", "city,country\nOslo,Norway\n");
    assertEquals("small", probes.verdictOf("Relation " + query));
    test.write("$OPEN/export/rows", "country,city\nSweden,Lund\n");
    String rows = probes.client().execute("root { " + query + " }");
    assertTrue(rows.contains("Lund"), rows);
  }

  @Test
  void aProbeUsesTheSchemaThatItsSessionHasInferred() {
    ProbeRequests probes = probesOf("admin");
    String read =
        test.expand(
            "common { plan_id: 1 } read { data_source { format: 'json' paths: '$OPEN/many' } }");
    assertEquals("not-small", probes.verdictOf("Relation " + read, true, null));
    AnalysisRequests.succeeded(
        probes.client().analyze("schema { plan { root { " + read + " } } }"));
    assertEquals("small", probes.verdictOf("Relation " + read, true, null));
  }

  @Test
  void aStoredResultIsAsGoodAsASmallQuery() {
    ProbeRequests probes = probesOf("admin");
    AnalysisRequests.succeeded(probes.client().sql("SET spark.libra.smallQueries.enabled=false"));
    test.run("admin", "CREATE TABLE kept USING parquet AS SELECT 1 AS id");
    String query = "SELECT max(id) FROM kept";
    CacheMessages.Request stored = cacheRequest(List.of(keyOfRun(query, probes.client())));
    assertEquals("not-small", probes.verdictOf(query, false, cacheRequest(List.of())));
    assertEquals("small", probes.verdictOf(query, false, stored));
    test.run("admin", "INSERT INTO kept VALUES (2)");
    assertEquals("not-small", probes.verdictOf(query, false, stored));
  }

  private static CacheMessages.Request cacheRequest(List<String> keys) {
    return new CacheMessages.Request("hash", true, keys, List.of(), "", false);
  }

  private static String keyOfRun(String query, ConnectServer.Client client) {
    Metadata headers = new Metadata();
    headers.put(
        Protocol.CACHE_HEADER,
        Json.write(cacheRequest(List.of())).getBytes(StandardCharsets.UTF_8));
    var attach = MetadataUtils.newAttachHeadersInterceptor(headers);
    String id = UUID.randomUUID().toString();
    AnalysisRequests.succeeded(
        new ConnectServer.Client(
                ClientInterceptors.intercept(client.channel(), attach), client.session())
            .execute("operation_id: '" + id + "'", ProbeRequests.planOf(query).toString()));
    CacheMessages.Report report = ResultCache.reportFor(client.session(), id);
    assertEquals("", report.refusal());
    return report.key();
  }

  @Test
  void stuckProbesAreAnsweredAndBlockOnlyTheirUser() throws InterruptedException {
    ProbeRequests ofAdmin = probesOf("admin");
    ProbeRequests ofBob = probesOf("bob");
    List<CompletableFuture<String>> stuck = new ArrayList<>();
    try {
      for (int i = 0; i < 4; i++) {
        String query = "SELECT * FROM text.`stuck:///" + i + "`";
        stuck.add(
            CompletableFuture.supplyAsync(
                () -> ofAdmin.probeOnce(query, false, null), work -> new Thread(work).start()));
        assertTrue(StuckFileSystem.ENTERED.tryAcquire(120, TimeUnit.SECONDS));
      }
      assertEquals("small", ofBob.verdictOf("SELECT 1"));
      stuck.forEach(it -> assertEquals("unknown", it.join()));
      assertEquals("unknown", ofAdmin.probeOnce("SHOW TABLES", false, null));
    } finally {
      StuckFileSystem.RELEASED.complete(null);
    }
    assertEquals("small", ofAdmin.verdictOf("SELECT 1"));
  }
}
