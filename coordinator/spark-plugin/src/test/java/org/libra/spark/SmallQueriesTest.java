package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.libra.spark.SmallQueryServer.SWITCH_KEY;

import java.io.IOException;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.PrivilegedAction;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import org.apache.hadoop.fs.FSDataInputStream;
import org.apache.hadoop.fs.RawLocalFileSystem;
import org.apache.hadoop.security.AccessControlException;
import org.apache.hadoop.security.UserGroupInformation;
import org.apache.spark.TaskContext;
import org.apache.spark.metrics.source.CodegenMetrics;
import org.apache.spark.rdd.RDD;
import org.apache.spark.scheduler.SparkListener;
import org.apache.spark.scheduler.SparkListenerTaskEnd;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.execution.QueryExecution;
import org.apache.spark.sql.execution.SQLExecution;
import org.apache.spark.sql.util.QueryExecutionListener;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.SmallQueryServer.Run;
import org.libra.spark.common.DriverContext;
import org.libra.spark.protocol.OperationsReport;
import org.libra.spark.protocol.ProfileReport;
import org.libra.spark.smallqueries.Decision;
import org.libra.spark.smallqueries.SmallQueries;
import org.libra.spark.smallqueries.task.SmallJob;
import org.libra.spark.usage.OperationTracker;
import org.libra.spark.usage.ProfileCollector;
import scala.Option;
import scala.reflect.ClassTag;

class SmallQueriesTest {
  private static final String BUDGET_KEY = "spark.libra.smallQueries.budget";
  private static final String EXPLODING_JOIN =
      "SELECT count(*) FROM range(%d) a JOIN range(%<d) b ON (a.id + b.id) %% 7 = %d";

  @TempDir private static Path warehouse;
  private static SmallQueryServer server;
  private static Session admin;
  private static Session plain;

  /** Opens a file only with the right key in its configuration, and can get stuck. */
  public static final class GuardedFiles extends RawLocalFileSystem {
    static volatile String validKey = "first";
    static volatile Semaphore gate;
    static final Semaphore ARRIVALS = new Semaphore(0);

    @Override
    public URI getUri() {
      return URI.create("guarded:///");
    }

    @Override
    public FSDataInputStream open(org.apache.hadoop.fs.Path path, int buffer) throws IOException {
      Semaphore closed = gate;
      if (closed != null
          && TaskContext.get().getLocalProperty(DriverContext.SMALL_JOB_PROPERTY) != null) {
        ARRIVALS.release();
        closed.acquireUninterruptibly();
      }
      if (!validKey.equals(getConf().get("fs.s3a.secret.key"))) {
        throw new AccessControlException("wrong key");
      }
      return super.open(path, buffer);
    }
  }

  @BeforeAll
  static void start() {
    server =
        new SmallQueryServer(
            warehouse,
            Map.of(
                "spark.hadoop.fs.guarded.impl",
                GuardedFiles.class.getName(),
                "spark.hadoop.fs.guarded.impl.disable.cache",
                "true"));
    admin = server.connect.spark.session("admin");
    plain = server.connect.spark.session("admin");
    plain.run("SET " + SWITCH_KEY + " = false");
    admin.run(
        "CREATE TABLE sales USING parquet PARTITIONED BY (day) AS SELECT id, int(id % 7) shop,"
            + " if(id % 11 = 0, NULL, int(id % 13)) item, cast(id / 4 AS DECIMAL(9, 2)) price,"
            + " concat('n', id % 17) name, int(id % 3) day FROM range(0, 300, 1, 1)",
        "CREATE TABLE shops USING parquet AS"
            + " SELECT int(id) shop, concat('c', id % 2) city FROM range(0, 9, 1, 2)",
        "CREATE TABLE notes USING csv AS SELECT int(id) shop, 'a,b' text FROM range(0, 3, 1, 1)",
        "CREATE VIEW cheap AS SELECT * FROM sales WHERE price < 20");
  }

  @AfterEach
  void restoreBudget() {
    server.context.conf().remove(BUDGET_KEY);
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  private static Decision decide(Session session, String sql) {
    return session.as(() -> SmallQueries.decide(session.spark().sql(sql).queryExecution()));
  }

  private static OperationsReport.Operation usageOf(Run run) {
    return OperationTracker.reportChangesSince(0, server.context).operations().get(run.id());
  }

  private static List<String> operatorsOf(Run run) {
    return ProfileCollector.reportFor(run.id(), server.context).plans().stream()
        .flatMap(List::stream)
        .map(ProfileReport.Operator::name)
        .toList();
  }

  /** Each row has the number of jobs, and a query whose order of rows Spark's plan fixes. */
  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '"',
      textBlock =
          """
          0 | SELECT 1, array(named_struct('a', NULL)), 1.50, version() UNION ALL SELECT 2, NULL, 10.125, 'b'
          1 | SELECT explode(array(1, 2))
          1 | SELECT shop, sum(price), count(DISTINCT item), sort_array(collect_set(day)) FROM cheap GROUP BY ROLLUP (shop) ORDER BY 1
          1 | SELECT city, count(*), max(name), avg(item) FILTER (WHERE id > 9) FROM sales JOIN shops USING (shop) WHERE day = 1 GROUP BY 1 ORDER BY 1
          1 | SELECT count(*) FROM sales s JOIN shops ON s.day = shops.shop WHERE city = 'c1'
          1 | SELECT a.shop, b.shop FROM shops a FULL JOIN (SELECT shop + 5 shop FROM notes) b ON a.shop > b.shop + 1 ORDER BY 1, 2
          1 | SELECT a.shop, text FROM shops a FULL JOIN notes b USING (shop) ORDER BY 1
          1 | SELECT a.id, b.id FROM range(3) a CROSS JOIN range(2) b
          1 | SELECT count(*) FROM shops, notes
          1 | SELECT shop, shop NOT IN (SELECT shop FROM notes) FROM shops a WHERE EXISTS (SELECT * FROM notes b WHERE b.shop < a.shop) ORDER BY 1
          1 | SELECT count(*), count(item) FROM sales WHERE item NOT IN (SELECT shop FROM shops)
          1 | SELECT count(*) FROM sales WHERE item + 20 NOT IN (SELECT item FROM sales)
          1 | SELECT count(*) FROM sales WHERE item NOT IN (SELECT shop FROM shops WHERE shop > 99)
          1 | SELECT shop, (SELECT text FROM notes b WHERE b.shop = a.shop) FROM shops a ORDER BY 1
          3 | SELECT count(*) FROM sales WHERE day = (SELECT max(shop) FROM notes) AND price > (SELECT avg(price) FROM sales)
          1 | WITH t AS (SELECT shop, count(*) n FROM sales GROUP BY 1) SELECT * FROM t UNION ALL SELECT shop, -n FROM t EXCEPT ALL SELECT 0, 43 ORDER BY 1, 2
          1 | SELECT * FROM (SELECT id, rank() OVER w r, lag(name) OVER w, sum(price) OVER w FROM sales WINDOW w AS (PARTITION BY shop ORDER BY id)) WHERE r < 3 ORDER BY id LIMIT 5 OFFSET 2
          1 | SELECT sum(id) FROM (SELECT id FROM (SELECT id FROM sales ORDER BY id OFFSET 7) LIMIT 3)
          1 | SELECT * FROM sales LIMIT 4
          1 | SELECT * FROM sales WHERE day = 9
          1 | SELECT x, lpad(shop, 3, '0'), date_add(DATE'2024-01-31', shop), replace(text, ',', ';') FROM notes LATERAL VIEW explode(split(text, ',')) AS x WHERE text LIKE '%a%b%' ORDER BY 1, 2
          """)
  void aSmallQueryHasTheRowsOfTheNormalPathAndNoOtherJob(int jobs, String sql) {
    Run small = server.collect(admin, sql);
    assertTrue(small.isSmall(), small.toString());
    assertEquals(jobs, small.smallJobs());
    Run normal = server.collect(plain, sql);
    assertEquals(0, normal.smallJobs());
    assertEquals(normal.rows(), small.rows());
    assertTrue(decide(admin, sql).isSmall(), decide(admin, sql).reason());
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "SELECT spark_partition_id() FROM shops",
        "SELECT input_file_name() FROM shops",
        "SELECT _metadata.file_block_start FROM shops",
        "SELECT rand() FROM shops",
        "SELECT * FROM shops SORT BY shop",
        "SELECT /*+ REPARTITION(2) */ * FROM shops",
        "SELECT * FROM shops TABLESAMPLE (50 PERCENT)",
        "SELECT repeat(city, shop) FROM shops",
        "SELECT city RLIKE '(c+)+x' FROM shops",
        "SELECT (SELECT max(id) FROM range(1, 9000000) WHERE id < 0)",
        "SELECT * FROM range(100000000) LIMIT 1"
      })
  void theseQueriesTakeTheNormalPath(String sql) {
    assertFalse(decide(admin, sql).isSmall());
    // Only the plan is of interest, so no row is computed.
    Run run =
        server.run(
            admin,
            () -> {
              QueryExecution query = admin.spark().sql(sql).queryExecution();
              return SQLExecution.withNewExecutionId(
                  query, Option.empty(), () -> query.executedPlan().nodeName());
            });
    assertFalse(run.path().isSmall() || run.rows().equals("SmallQuery"), run.toString());
  }

  @Test
  void connectGetsRowsAfterOneJobAndOtherRequestsRunNothingNew() {
    ConnectServer.Client client = server.connect.client("admin");
    String sql = "SELECT city, count(*) FROM sales JOIN shops USING (shop) GROUP BY 1 ORDER BY 1";
    Run small = server.sendSql(client, sql);
    assertTrue(small.isSmall() && small.smallJobs() == 1, small.toString());
    assertTrue(usageOf(small).isSmallQuery() && usageOf(small).readBytes() > 0);
    ProfileReport profile = ProfileCollector.reportFor(small.id(), server.context);
    assertTrue(profile.path().isSmall());
    assertTrue(
        profile.plans().get(0).stream()
            .anyMatch(it -> it.scan() != null && it.scan().files() == 3 && it.rows() == 300),
        profile.toString());

    String table = "input { read { named_table { unparsed_identifier: 'shops' } } }";
    for (String action :
        List.of(
            "show_string { %s num_rows: 3 }",
            "html_string { %s num_rows: 3 }", "tail { %s limit: 2 }")) {
      Run run = server.send(client, "root { " + action.formatted(table) + " }");
      assertTrue(
          run.isSmall() && run.smallJobs() == 1 && run.rows().contains("c0"), run.toString());
    }
    assertEquals(0, server.sendSql(client, "VALUES (1), (2)").smallJobs());
    for (String command :
        List.of(
            "EXPLAIN " + sql,
            "CREATE TABLE copy USING parquet AS SELECT * FROM shops WHERE shop < (SELECT count(*)"
                + " FROM notes)",
            "EXPLAIN INSERT INTO copy SELECT max(shop), city FROM shops GROUP BY city",
            "CACHE TABLE copy")) {
      Run run = server.sendSql(client, command);
      assertEquals(0, run.smallJobs(), command);
      assertNull(run.path(), command);
      assertFalse(run.rows().contains("ERROR") || run.rows().contains("SmallQuery"), run.rows());
    }
    assertFalse(server.sendSql(client, "SELECT * FROM copy").path().isSmall());
    assertTrue(server.sendSql(client, "EXECUTE IMMEDIATE 'SELECT max(shop) FROM shops'").isSmall());

    client.sql("SET " + SWITCH_KEY + " = false");
    Run normal = server.sendSql(client, sql);
    assertEquals(normal.rows(), small.rows());
    assertFalse(usageOf(normal).isSmallQuery());
    assertTrue(client.sql("SET " + SWITCH_KEY + " = maybe").contains("allowed: true or false"));
  }

  @Test
  void aNewLiteralCompilesNothingAndStillSkipsRowGroups() {
    admin.run(
        "CREATE TABLE sorted USING parquet OPTIONS ('parquet.block.size' 1024)"
            + " AS SELECT id FROM range(0, 2000, 1, 1)");
    String sql =
        "SELECT sum(if(id IN (%d, 1), id * %<d, 0)) FROM (SELECT * FROM sorted WHERE id = %<d LIMIT"
            + " %<d)";
    assertEquals("[25]", server.collect(admin, sql.formatted(5)).rows());
    long compiled = CodegenMetrics.METRIC_COMPILATION_TIME().getCount();
    Run run = server.collect(admin, sql.formatted(1000));
    assertEquals("[1000000]", run.rows());
    assertEquals(compiled, CodegenMetrics.METRIC_COMPILATION_TIME().getCount());
    long rowsRead =
        ProfileCollector.reportFor(run.id(), server.context).stages().get(0).longestTask().rows();
    assertTrue(run.isSmall() && rowsRead < 500, "rows read: " + rowsRead);
  }

  @Test
  void aQueryThatGivesUpRunsNormallyAndOnlyItsUserDoesNotTryItsShapeAgain() {
    ConnectServer.Client client = server.connect.client("admin");
    // A JVM that still loads classes gets a second attempt.
    server.sendSql(client, EXPLODING_JOIN.formatted(10, 1));
    server.context.conf().set(BUDGET_KEY, "30ms");
    Run first = server.sendSql(client, EXPLODING_JOIN.formatted(7000, 1));
    assertTrue(first.path().hasGivenUp() && first.smallJobs() == 1, first.toString());
    assertEquals(0, usageOf(first).failedTasks());
    assertTrue(operatorsOf(first).contains("AdaptiveSparkPlan"), operatorsOf(first).toString());
    if (first.path().reason().contains("too long")) {
      server.sendSql(client, EXPLODING_JOIN.formatted(7000, 1));
    }
    Run second = server.sendSql(client, EXPLODING_JOIN.formatted(7000, 2));
    assertEquals(0, second.smallJobs());
    assertEquals(second.rows(), first.rows(), "both have 7,000,000 rows");
    Session other = server.connect.spark.session("bob");
    assertTrue(decide(other, EXPLODING_JOIN.formatted(7000, 2)).isSmall());
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '"',
      textBlock =
          """
          values is too large | SELECT length(replace(big, big, name)) FROM (SELECT repeat(repeat(name, 1000), 10) big, name FROM sales WHERE id = 1)
          values is too large | SELECT length(try_to_binary(regexp_replace(repeat(name, 300), 'a+b+c+d*', ''), 'utf-8')) FROM sales WHERE id = 1
          too much memory     | SELECT /*+ BROADCAST(b) */ max(length(text) + a.id) FROM range(1) a, (SELECT repeat(repeat(string(id + 100), 1000), 100) text FROM range(150)) b
          result is too large | SELECT repeat(string(id), 1000) FROM range(3000)
          met an error        | SELECT 1 / (shop - 3) FROM shops
          met an error        | SELECT (SELECT shop FROM shops)
          """)
  void theNormalRunGivesTheRowsOrTheError(String reason, String sql) {
    Run run = server.collect(admin, sql);
    assertTrue(
        run.path().hasGivenUp() && run.path().reason().contains(reason), run.path().reason());
    assertTrue(run.otherJobs() > 0);
    assertTrue(server.collect(plain, sql).rows().equals(run.rows()));
  }

  @Test
  void theOperatorsOfASmallTaskTakeLittleMemory() {
    String sql =
        "SELECT name, count(*) FROM sales JOIN shops ON name > city AND left(name, 0) = left(city,"
            + " 0) GROUP BY 1 ORDER BY 1";
    long peak = peakMemoryOfSmallQuery(sql);
    assertTrue(peak > 0 && peak < 4 << 20, "bytes: " + peak);
  }

  private static long peakMemoryOfSmallQuery(String sql) {
    List<Long> peaks = new CopyOnWriteArrayList<>();
    SparkListener listener =
        new SparkListener() {
          @Override
          public void onTaskEnd(SparkListenerTaskEnd task) {
            peaks.add(task.taskMetrics().peakExecutionMemory());
          }
        };
    server.context.addSparkListener(listener);
    Run run = server.collect(admin, sql);
    server.context.removeSparkListener(listener);
    assertTrue(run.isSmall(), run.toString());
    return peaks.get(peaks.size() - 1);
  }

  /** Each row has the number of streamed rows, and a join with a build side of 60,000 rows. */
  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          0     | JOIN b ON a.k = b.k
          300   | JOIN b ON a.k = b.k
          300   | JOIN b ON a.text = b.text AND double(a.k) = double(b.k)
          300   | JOIN b ON a.text COLLATE UTF8_LCASE = upper(b.text)
          300   | LEFT JOIN b ON a.k = b.k AND b.id % 2 = 0
          300   | SEMI JOIN b ON a.k = b.k
          300   | ANTI JOIN b ON a.k = b.k
          300   | RIGHT JOIN b ON a.k = b.k
          300   | FULL JOIN b ON a.k = b.k
          50000 | JOIN b ON a.k = b.k
          """)
  void aJoinWithALargeBuildSideHasTheRowsOfTheNormalPath(int streamedRows, String join) {
    String sql =
        """
        WITH a AS (SELECT nullif(id * 211 %% 70000, 0) k, concat('t', k) text FROM range(50000) WHERE id < %d),
             b AS (SELECT id, nullif(id DIV 2 * 2, 50000) k, concat('t', k) text FROM range(60000))
        SELECT count(*), sum(hash(*)) FROM (SELECT /*+ SHUFFLE_HASH(b) */ * FROM a %s)\
        """
            .formatted(streamedRows, join);
    // This tests the rows. A collated key needs most of the default budget without a JIT compiler.
    server.context.conf().set(BUDGET_KEY, "1min");
    Run small = server.collect(admin, sql);
    assertTrue(small.isSmall(), small.toString());
    assertEquals(server.collect(plain, sql).rows(), small.rows());
  }

  /** The whole build side would exceed the memory of a small task. */
  @Test
  void aHashTableOmitsTheRowsThatNoStreamedRowMatches() {
    String sql =
        "SELECT /*+ BROADCAST(b) */ sum(length(text)) FROM range(3) a JOIN (SELECT id,"
            + " rpad(string(id), 1000, 'x') text FROM range(300000)) b ON a.id * 140000 = b.id";
    server.context.conf().set(BUDGET_KEY, "1min");
    Run run = server.collect(admin, sql);
    assertTrue(run.isSmall(), run.toString());
    assertEquals("[3000]", run.rows());
  }

  @Test
  void equalStagesShareTheirCodeWhereverTheyAreInAPlan() {
    String sql = "SELECT a.shop, b.shop FROM shops a, shops b WHERE a.shop %s AND b.shop %s";
    assertEquals("[0,8]", server.collect(admin, sql.formatted("< 1", "> 7")).rows());
    long compiled = CodegenMetrics.METRIC_COMPILATION_TIME().getCount();
    assertEquals("[8,0]", server.collect(admin, sql.formatted("> 7", "< 1")).rows());
    assertEquals(compiled, CodegenMetrics.METRIC_COMPILATION_TIME().getCount());
  }

  @Test
  void aListenerHearsOnceOfAQueryThatGivesUp() {
    Session session = server.connect.spark.session("admin");
    List<String> calls = new CopyOnWriteArrayList<>();
    session
        .spark()
        .listenerManager()
        .register(
            new QueryExecutionListener() {
              @Override
              public void onSuccess(String action, QueryExecution query, long nanos) {
                calls.add(query.executedPlan().nodeName());
              }

              @Override
              public void onFailure(String action, QueryExecution query, Exception error) {
                calls.add("failure");
              }
            });
    server.collect(session, "SELECT * FROM range(1)");
    server.collect(session, "SELECT 1 / id FROM range(1)");
    assertEquals(List.of("SmallQuery", "failure"), calls);
  }

  private static Session readerWithKey(String key) {
    Session session = server.connect.spark.session("admin");
    session.run(
        "SET fs.s3a.secret.key = " + key,
        "CREATE TEMP VIEW guarded (shop INT) USING parquet OPTIONS (path 'guarded://%s/shops')"
            .formatted(warehouse));
    return session;
  }

  @Test
  void aReaderIsSharedOnlyWithEqualCredentialsAndARevocationCounts() {
    String sql = "SELECT max(shop) FROM guarded";
    assertTrue(server.collect(readerWithKey("first"), sql).isSmall());
    Session sameKey = readerWithKey("first");
    assertEquals(1, broadcastsOf(() -> server.collect(sameKey, sql)), "only that of the task");
    var otherLogin = UserGroupInformation.createRemoteUser("other");
    PrivilegedAction<Run> read = () -> server.collect(sameKey, sql);
    assertEquals(2, broadcastsOf(() -> otherLogin.doAs(read)));
    assertTrue(server.collect(readerWithKey("stolen"), sql).rows().startsWith("ERROR"));
    GuardedFiles.validKey = "second";
    try {
      assertTrue(server.collect(sameKey, sql).rows().startsWith("ERROR"));
    } finally {
      GuardedFiles.validKey = "first";
    }
  }

  private static long broadcastsOf(Runnable action) {
    var type = ClassTag.<String>apply(String.class);
    long before = server.context.broadcast("", type).id();
    action.run();
    return server.context.broadcast("", type).id() - before - 1;
  }

  @Test
  void aTaskThatIsStuckEndsAndACancelledQueryStartsNoNormalRun() throws Exception {
    Session session = readerWithKey("first");
    String sql = "SELECT min(shop) FROM guarded";
    assertTrue(server.collect(session, sql).isSmall());
    Semaphore gate = new Semaphore(0);
    GuardedFiles.gate = gate;
    try {
      String id = UUID.randomUUID().toString();
      CompletableFuture<Run> cancelled =
          CompletableFuture.supplyAsync(
              () ->
                  server.run(
                      session, id, () -> session.spark().sql(sql).collectAsList().toString()));
      assertTrue(GuardedFiles.ARRIVALS.tryAcquire(60, TimeUnit.SECONDS));
      server.context.cancelJobGroup(id);
      assertTrue(cancelled.get().rows().contains("SPARK_JOB_CANCELLED"), cancelled.get().rows());
      assertEquals(0, cancelled.get().otherJobs());

      server.context.conf().set(BUDGET_KEY, "50ms");
      Run stuck = server.collect(session, sql);
      assertEquals("[0]", stuck.rows());
      assertTrue(stuck.path().reason().contains("too long"), stuck.toString());
      assertEquals(0, usageOf(stuck).runningTasks());
      assertTrue(decide(session, sql).isSmall(), "one slow run does not make a shape large");
    } finally {
      GuardedFiles.gate = null;
      gate.release(2);
    }
  }

  /** Delta Lake caches the state of a log in this way. */
  @Test
  void aWorkerThatOutlivesItsTaskLeavesNoBrokenBlockInACache() throws Exception {
    Session session = readerWithKey("first");
    RDD<InternalRow> cached =
        session.as(() -> session.spark().table("guarded").queryExecution().toRdd().cache());
    server.context.conf().set(BUDGET_KEY, "50ms");
    Semaphore gate = new Semaphore(0);
    GuardedFiles.gate = gate;
    try {
      assertTrue(session.as(() -> SmallJob.collect(cached, 1, session.spark())).isEmpty());
    } finally {
      GuardedFiles.gate = null;
      gate.release();
      GuardedFiles.ARRIVALS.drainPermits();
    }
    for (Thread thread : Thread.getAllStackTraces().keySet()) {
      if (thread.getName().endsWith(", small query")) {
        thread.join();
      }
    }
    restoreBudget();
    assertTrue(session.as(() -> SmallJob.collect(cached, 1, session.spark())).isPresent());
  }

  @Test
  void aUserUnderAPolicyTakesThePathAndIsNotTold() {
    server.connect.spark.grant("SELECT", "default.shops", "bob");
    server.connect.spark.addPolicy("default.shops", "", "shop < 2");
    try {
      Session bob = server.connect.spark.session("bob");
      String sql =
          "SELECT city, count(*) FROM shops WHERE city < repeat('x', %d) GROUP BY 1 ORDER BY 1";
      Run small = server.collect(bob, sql.formatted(1));
      assertTrue(small.isSmall(), small.toString());
      assertEquals("[c0,1][c1,1]", small.rows());
      assertFalse(usageOf(small).isSmallQuery());
      assertNull(ProfileCollector.reportFor(small.id(), server.context).path());
      Run large = server.collect(bob, sql.formatted(2_000_000));
      assertTrue(large.otherJobs() > 0 && large.smallJobs() == 0, large.toString());
      assertEquals(operatorsOf(large), operatorsOf(small));
      assertTrue(bob.attempt("SET spark.libra.smallQueries.maxBytes = 1g").contains("DENIED"));
    } finally {
      server.connect.spark.removePolicies();
    }
  }

  @Test
  void aValueThatIsTooLargeForARowFilterDoesNotHideItsRow() {
    admin.run("CREATE TABLE texts USING parquet AS SELECT repeat('ab', 300) text");
    server.connect.spark.grant("SELECT", "default.texts", "bob");
    server.connect.spark.addPolicy("default.texts", "", "text LIKE '%a%b%a%b%'");
    try {
      Run run = server.collect(server.connect.spark.session("bob"), "SELECT count(*) FROM texts");
      assertEquals("[1]", run.rows());
      assertTrue(run.path().hasGivenUp(), run.toString());
    } finally {
      server.connect.spark.removePolicies();
    }
  }

  @Test
  void aCacheEntryThatAQueryRenewsGetsTheNormalPlan() throws IOException {
    admin.run("CREATE TABLE renewed USING csv AS SELECT 'first' text", "CACHE TABLE renewed");
    Files.writeString(warehouse.resolve("renewed/outside.csv"), "second\n");
    Run run = server.sendSql(server.connect.client("admin"), "SELECT * FROM renewed");
    assertTrue(run.rows().contains("first") && run.rows().contains("second"), run.toString());
    assertEquals(0, run.smallJobs());
    assertEquals("[2]", server.collect(plain, "SELECT count(*) FROM renewed").rows());
  }

  @Test
  void eachCopyOfTheSubqueryOfNotInCounts() {
    String sql = "SELECT shop FROM shops";
    for (int depth = 1; depth <= 10; depth++) {
      sql = "SELECT shop FROM shops WHERE shop NOT IN (" + sql + ")";
      if (depth == 2) {
        assertTrue(decide(admin, sql).isSmall());
      }
    }
    assertEquals("The query has too many operators.", decide(admin, sql).reason());
  }

  @ParameterizedTest
  @ValueSource(strings = {"soon", "0s"})
  void theProfileNamesAnInvalidBudget(String budget) {
    server.context.conf().set(BUDGET_KEY, budget);
    Run run = server.collect(admin, "SELECT 1");
    assertEquals("[1]", run.rows());
    assertEquals(
        BUDGET_KEY + " is " + budget + "; allowed: a positive time such as 1s.",
        run.path().reason());
  }

  @Test
  void aFileWithoutABucketFailsAsOnTheNormalPath() {
    String directory = warehouse.resolve("bucketed").toString();
    admin.run(
        "CREATE TABLE bucketed USING parquet CLUSTERED BY (id) INTO 2 BUCKETS"
            + " LOCATION '%s' AS SELECT id FROM range(3)".formatted(directory));
    String sql = "SELECT id, count(*) FROM bucketed GROUP BY id";
    assertTrue(server.collect(admin, sql).isSmall());
    admin.run(
        "INSERT OVERWRITE DIRECTORY '%s' USING parquet SELECT id FROM range(3)"
            .formatted(directory),
        "REFRESH TABLE bucketed");
    for (Session session : List.of(plain, admin)) {
      Run run = server.collect(session, sql);
      assertTrue(run.rows().contains("INVALID_BUCKET_FILE"), run.toString());
    }
  }

  @Test
  void theInputCountsAfterPartitionPruning() {
    Session session = server.connect.spark.session("admin");
    session.run("SET spark.libra.smallQueries.maxBytes = 100k");
    assertTrue(decide(session, "SELECT * FROM sales WHERE day = 1").isSmall());
    assertTrue(decide(session, "SELECT * FROM sales").reason().contains("maxBytes"));
  }

  @Test
  void theOptimizerGetsNoQueryThatGrowsAConstant() {
    String doubled = "SELECT 'ab' s";
    String copied = "WITH t0 AS (SELECT 1 x)";
    for (int i = 1; i <= 30; i++) {
      doubled = "SELECT concat(s, s) s FROM (" + doubled + ")";
      copied += i > 12 ? "" : ", t%d AS (FROM t%d UNION ALL FROM t%<d)".formatted(i, i - 1);
    }
    for (String sql :
        List.of(doubled, copied + " FROM t12", "SELECT space(2000)", "SELECT sequence(1, 9)")) {
      var analyzed = admin.as(() -> admin.spark().sql(sql).queryExecution().analyzed());
      assertTrue(SmallQueries.objectionBeforeOptimizer(analyzed).isPresent(), sql);
    }
    String dashboard =
        "SELECT nvl(name, 'x'), round(price, 1), date_format(current_date() - 7, 'yyyy'),"
            + " to_date('2024-01-01'), now() - INTERVAL 1 DAY, extract(YEAR FROM now()), left(name,"
            + " 1) FROM sales WHERE name ILIKE '%' || 'n' || '%' AND id BETWEEN 1 AND 5";
    assertTrue(decide(admin, dashboard).isSmall(), decide(admin, dashboard).reason());
  }
}
