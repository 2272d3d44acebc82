package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.libra.spark.PolicyFixture.assertDenied;
import static org.libra.spark.PolicyFixture.assertHas;

import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.TimeoutException;
import java.util.regex.Pattern;
import org.apache.spark.sql.Dataset;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.classic.SparkSession;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIf;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;
import org.libra.spark.common.operations.StatementPath;
import org.libra.spark.grants.policies.PolicyBarrier;
import org.libra.spark.protocol.ProfileReport;
import org.libra.spark.usage.ProfileCollector;

/**
 * Bob reads Ann's views, but not her tables. Only the rows 1 and 2 of {@code pay} are for him. Eve
 * may read the tables too, so she shows what Spark does without a barrier.
 */
class HidingViewsTest {
  private static final String OF_TEAM = "name IN (SELECT name FROM staff)";
  private static final String FAILS_ON_SECRET = " WHERE CAST(note AS INT) > 0";

  private static ConnectServer server;
  private static Session ann;
  private static Session bob;
  private static Session eve;
  private static int views;

  @BeforeAll
  static void start(@TempDir Path warehouse) {
    server = new ConnectServer(warehouse, Map.of("spark.sql.shuffle.partitions", "2"));
    server.spark.grant("CREATE", "default", "everyone");
    ann = server.spark.session("ann");
    bob = server.spark.session("bob");
    eve = server.spark.session("eve");
    ann.run(
        "CREATE TABLE pay USING parquet PARTITIONED BY (dt) AS FROM VALUES (1, 'a', '7', 'd1'),"
            + " (2, 'b', '8', 'd2'), (3, 'c', 'SECRET', 'SECRET') t(id, name, note, dt)",
        "CREATE TABLE staff USING parquet AS FROM VALUES ('a', 'bob'), ('b', 'bob') t(name, boss)",
        "CREATE VIEW team AS SELECT * FROM pay WHERE name IN (SELECT name FROM staff WHERE boss ="
            + " current_user() OR current_user() <> 'bob')",
        "GRANT SELECT ON team TO everyone",
        "GRANT SELECT ON pay TO eve",
        "GRANT SELECT ON staff TO eve");
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  private static String viewOf(Session owner, String query) {
    String name = "v" + views++;
    owner.run("CREATE VIEW " + name + " AS " + query, "GRANT SELECT ON " + name + " TO everyone");
    return name;
  }

  private static String planOf(Session user, String query) {
    return user.as(() -> user.spark().sql(query).queryExecution().executedPlan().toString());
  }

  private static long barriersOf(Session user, String query) {
    return user
        .as(() -> Plans.allNodes(user.spark().sql(query).queryExecution().normalized()))
        .stream()
        .filter(PolicyBarrier.class::isInstance)
        .count();
  }

  private static void assertRedacted(String answer, String errorClass) {
    assertHas(answer, errorClass, "redacted");
    assertFalse(answer.contains("SECRET"), answer);
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "SELECT id, note FROM pay WHERE " + OF_TEAM,
        "SELECT id, note FROM pay JOIN staff USING (name)",
        "SELECT id, note FROM pay p WHERE EXISTS (SELECT 1 FROM staff s WHERE s.name = p.name)",
        "SELECT id, note FROM pay p WHERE (SELECT count(*) FROM staff s WHERE s.name = p.name) > 0",
        "SELECT max(id) id, note FROM pay GROUP BY note HAVING max(id) < 3",
        "SELECT id, note FROM (SELECT *, max(id) OVER (PARTITION BY note) m FROM pay) WHERE m < 3",
        "SELECT id, note FROM pay EXCEPT ALL SELECT 3, max(note) FROM pay",
        "SELECT id, note FROM pay LATERAL VIEW explode(slice(array(1), 1, int(id < 3))) AS x",
        "WITH c AS (SELECT * FROM pay JOIN staff USING (name)) SELECT id, note FROM c",
        "SELECT id, note FROM team",
      })
  void aConditionOfTheReaderSeesNoHiddenRow(String query) {
    String sql = "SELECT id FROM " + viewOf(ann, query) + FAILS_ON_SECRET;
    assertHas(eve.attempt(sql), "SECRET");
    assertEquals("[1][2]", bob.attempt(sql));
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "SELECT t.id FROM team t JOIN range(9) r ON CAST(note AS BIGINT) = r.id",
        "SELECT id FROM team JOIN VALUES ('7'), ('8') t(k) ON note = k WHERE CAST(k AS INT) > 0",
        "SELECT id - 6 FROM range(9) r WHERE EXISTS (SELECT 1 FROM team WHERE CAST(note AS BIGINT)"
            + " = r.id)",
        "SELECT id FROM team WHERE CAST(substr(dt, 2) AS INT) > 0",
        "SELECT id FROM team WHERE assert_true(id < 3, note) IS NULL",
        "WITH c AS (TABLE team) SELECT a.id FROM c a JOIN c USING (note)" + FAILS_ON_SECRET,
        "WITH RECURSIVE r(i) AS (SELECT 0 UNION ALL SELECT id FROM r JOIN team ON id = i + 1"
            + FAILS_ON_SECRET
            + ") SELECT i FROM r WHERE i > 0",
        "CREATE OR REPLACE TEMPORARY VIEW t AS TABLE team;; SELECT id FROM t" + FAILS_ON_SECRET,
        "CREATE VIEW own AS SELECT id FROM team" + FAILS_ON_SECRET + ";; TABLE own",
        "CREATE FUNCTION f() RETURNS TABLE RETURN SELECT id FROM team"
            + FAILS_ON_SECRET
            + ";; FROM f()",
        "CREATE TABLE c1 USING parquet AS SELECT id FROM team" + FAILS_ON_SECRET + ";; TABLE c1",
        "CREATE TABLE c2 (id INT) USING parquet;; INSERT INTO c2 SELECT id FROM team"
            + FAILS_ON_SECRET
            + ";; TABLE c2",
        "CACHE TABLE c3 AS SELECT id FROM team" + FAILS_ON_SECRET + ";; TABLE c3",
        "SET spark.sql.optimizer.excludedRules ="
            + " org.libra.spark.authorization.policies.rules.OptimizeBarriers;; SELECT id FROM team"
            + FAILS_ON_SECRET,
      })
  void noStatementOfTheReaderFailsOnAHiddenRow(String statements) {
    assertEquals("[1][2]", server.spark.session("bob").attempt(statements.split(";; ")));
  }

  @Test
  void aViewWithALimitOrAPlainFilterGivesOnlyItsRows() {
    for (String rest : List.of("ORDER BY id LIMIT 2", "WHERE id < 3")) {
      String sql = "SELECT id FROM " + viewOf(ann, "SELECT * FROM pay " + rest) + FAILS_ON_SECRET;
      assertEquals("[1][2]", bob.attempt(sql));
      assertEquals(1, barriersOf(bob, sql));
    }
  }

  @Test
  void theOwnerOfAnOuterViewSeesNoHiddenRowEither() {
    String outer = viewOf(server.spark.session("carol"), "SELECT id FROM team" + FAILS_ON_SECRET);
    assertEquals("[1][2]", bob.attempt("TABLE " + outer));
    assertEquals("[1][2]", bob.attempt("TABLE " + viewOf(ann, "FROM " + outer + " LIMIT 5")));
  }

  @Test
  void aDataFrameGetsItsBarrierWhenItsUserLosesThePrivilege() {
    Session dan = server.spark.session("dan");
    ann.run("GRANT SELECT ON pay TO dan", "GRANT SELECT ON staff TO dan");
    Dataset<Row> team = dan.as(() -> dan.spark().table("team"));
    ann.run("REVOKE SELECT ON staff FROM dan");
    assertEquals(2, dan.as(() -> team.filter("CAST(note AS INT) > 0").count()));
  }

  @Test
  void onlyAViewThatHidesRowsFromItsReaderGetsABarrier() {
    assertEquals(1, barriersOf(bob, "TABLE " + viewOf(ann, "FROM team JOIN staff USING (name)")));
    assertEquals(0, barriersOf(bob, "TABLE " + viewOf(ann, "SELECT id, dt FROM pay")));
    for (Session user : List.of(ann, eve, server.spark.session("admin"))) {
      assertEquals(0, barriersOf(user, "TABLE team"), user.user());
    }
    assertEquals(0, server.spark.inMode("REPORT", () -> barriersOf(bob, "TABLE team")));
  }

  @Test
  void simpleComparisonsPrunePartitionsFilesAndColumns() {
    String view = viewOf(ann, "SELECT id AS k, dt AS day, max(note) m FROM team GROUP BY ALL");
    String plan = planOf(bob, "SELECT k FROM " + view + " WHERE day = 'd1' AND k > 0");
    assertHas(plan, "= d1)], PushedFilters", "GreaterThan(id,0)", "struct<id:int,name:string>");
    plan = planOf(bob, "SELECT id FROM team WHERE upper(dt) = 'D1'");
    assertFalse(Pattern.compile("PartitionFilters: \\[[^]]*upper").matcher(plan).find(), plan);
    plan = planOf(bob, "SELECT spark_partition_id() FROM team WHERE dt = 'd1' AND id > 0");
    assertTrue(plan.contains("= d1)], PushedFilters") && !plan.contains("GreaterThan(id"), plan);
  }

  @Test
  void aComparisonDoesNotMoveAFailingColumnOfTheViewToHiddenRows() {
    String number = "SELECT id, CAST(note AS INT) n FROM team";
    for (String query :
        List.of(number, "SELECT 0 id, 0 n UNION ALL " + number, number + " GROUP BY ALL")) {
      String sql = "SELECT id FROM " + viewOf(ann, query) + " WHERE n > 0";
      assertHas(eve.attempt(sql), "SECRET");
      assertEquals("[1][2]", bob.attempt(sql));
    }
  }

  @Test
  void anErrorOfTheViewsOwnExpressionIsRedacted() {
    Map.of(
            "SELECT CAST(note AS INT) % 2 AS odd FROM pay",
            "CAST_INVALID_INPUT",
            "SELECT id FROM pay" + FAILS_ON_SECRET + " AND " + OF_TEAM,
            "CAST_INVALID_INPUT",
            "SELECT name FROM staff WHERE 7 IN (SELECT to_number(note, '9') FROM pay)",
            "INVALID_FORMAT")
        .forEach(
            (query, errorClass) -> {
              String sql = "TABLE " + viewOf(ann, query);
              assertHas(server.client("eve").sql(sql), "SECRET");
              ConnectServer.Client client = server.client("bob");
              assertRedacted(client.sql(sql), errorClass);
              String details = client.detailsOfFailure(UUID.randomUUID().toString(), sql);
              assertFalse(details.contains("SECRET"), details);
              String copy = "CREATE TABLE copy" + views + " USING parquet AS " + sql;
              assertRedacted(client.sql(copy), "ERROR");
            });
  }

  @Test
  void theEventsOfAPipelineQuoteNoHiddenValue(@TempDir Path storage) {
    String view = viewOf(ann, "SELECT CAST(note AS INT) % 2 AS odd FROM pay");
    server.spark.grant("PATH", "file:" + storage, "everyone");
    assertHas(eventsOfPipeline("eve", view, storage), "has FAILED", "SECRET");
    String events = eventsOfPipeline("bob", view, storage);
    assertHas(events, "has FAILED");
    assertRedacted(events, "CAST_INVALID_INPUT");
  }

  /** Runs a pipeline that copies a view. Returns its responses, and its error. */
  private static String eventsOfPipeline(String user, String view, Path storage) {
    return new Pipeline(server, user, storage)
        .run("CREATE MATERIALIZED VIEW of_%s AS SELECT * FROM %s".formatted(user, view), "");
  }

  @Test
  void anErrorOfTheReaderKeepsItsMessageIfTheViewCannotFail() {
    String view =
        viewOf(
            ann,
            "SELECT upper(name) n, count(*) c, rank() OVER (ORDER BY max(id)) r FROM team WHERE id"
                + " BETWEEN 1 AND 9 AND dt LIKE 'd%' GROUP BY name");
    assertHas(
        server.client("bob").sql("SELECT int('x' || n) FROM " + view + " WHERE r = 1"), "'xA'");
    String failing = viewOf(ann, "SELECT CAST(note AS INT) n FROM pay");
    assertHas(server.client("bob").sql("SELECT missing FROM " + failing), "`missing`");
  }

  @Test
  @EnabledIf("org.libra.spark.ViewPrivilegesTest#isNewerThan41")
  void aMetricViewHidesItsRowsAndTheInputsOfItsMeasures() {
    String definition =
        """
        CREATE VIEW %s WITH METRICS LANGUAGE YAML AS $$
        version: 0.1
        source: SELECT * FROM %s
        dimensions:
          - name: k
            expr: dt
        measures:
          - name: n
            expr: sum(CAST(note AS INT))
        $$\
        """;
    ann.run(definition.formatted("m1", "team"), "GRANT SELECT ON m1 TO everyone");
    String sql = "SELECT measure(n) FROM m1 WHERE CAST(substr(k, 2) AS INT) > 0";
    assertHas(eve.attempt(sql), "ECRET");
    assertEquals("[15]", bob.attempt(sql));
    ann.run(definition.formatted("m2", "pay"), "GRANT SELECT ON m2 TO everyone");
    assertRedacted(server.client("bob").sql("SELECT measure(n) FROM m2"), "CAST_INVALID_INPUT");
  }

  @Test
  void aViewKeepsItsOwnConditionsAboveAPolicy() {
    ann.run(
        "CREATE TABLE bound USING parquet AS FROM pay UNION ALL SELECT 4, 'a', 'SECRET', ''",
        "CREATE POLICY p ON bound ROW FILTER (id < 4) TO bob");
    try {
      String view = viewOf(ann, "SELECT * FROM bound WHERE id + 1 > 0 AND " + OF_TEAM);
      assertEquals("[1][2]", bob.attempt("SELECT id FROM " + view + FAILS_ON_SECRET));
      assertEquals(2, barriersOf(bob, "TABLE " + view));
    } finally {
      server.spark.removePolicies();
    }
  }

  @Test
  void theReaderUsesTheCacheOfTheOwnerAndCanCacheTheView() {
    String view = viewOf(ann, "SELECT id, note FROM pay WHERE " + OF_TEAM);
    String sql = "SELECT id FROM " + view + FAILS_ON_SECRET;
    for (Session user : List.of(ann, bob)) {
      user.run("CACHE TABLE " + view);
      ann.run("REFRESH TABLE pay");
      assertEquals("[1][2]", bob.attempt(sql));
      assertHas(planOf(bob, sql), "InMemoryRelation");
      user.run("UNCACHE TABLE " + view);
      assertFalse(planOf(bob, sql).contains("InMemoryRelation"), user.user());
    }
  }

  @Test
  void theReaderLearnsNoNamesOfFilesAndNoStatistics() {
    String ids = viewOf(ann, "SELECT id FROM pay");
    for (String view : List.of("team", ids)) {
      String explain = "EXPLAIN FORMATTED SELECT * FROM " + view + " WHERE id > 0";
      assertHas(eve.run(explain), "file:");
      String plan = bob.run(explain);
      assertTrue(plan.contains("Scan spark_catalog.default.pay") && !plan.contains("file:"), plan);
      assertDenied(bob.attempt("EXPLAIN COST TABLE " + view), "files or statistics");
      String files = "input_files { plan { root { sql { query: 'TABLE " + view + "' } } } }";
      assertDenied(server.client("bob").analyze(files), "files or statistics");
    }
    String names = "SELECT input_file_name() f FROM " + ids;
    assertHas(eve.run(names), "SECRET");
    assertDenied(bob.attempt(names), "input_file_name");
    assertDenied(bob.attempt("CREATE VIEW names AS " + names), "input_file_name");
    assertHas(bob.run("TABLE " + viewOf(ann, names + " WHERE id = 1")), "dt=d1");
  }

  @Test
  void aUseThatRunsAfterItsStatementIsRefused() {
    String checkpoint =
        "command { checkpoint_command { relation { sql { query: 'TABLE team' } } local: true eager:"
            + " %s } }";
    assertDenied(server.client("bob").execute(checkpoint.formatted(false)), "not eager");
    assertEquals("", server.client("bob").execute(checkpoint.formatted(true)));
    String outcome =
        bob.as(
            () -> {
              try {
                var stream = bob.spark().readStream().format("rate").load();
                stream
                    .crossJoin(bob.spark().table("team"))
                    .writeStream()
                    .format("noop")
                    .start()
                    .stop();
                return "started";
              } catch (Exception error) {
                return Errors.firstLine(error);
              }
            });
    assertDenied(outcome, "default.team in a stream");
  }

  /** With a pushed comparison, the rows of a step would tell whether a hidden value meets it. */
  @Test
  void theProfileHasNeitherCountsNorThePathOfASmallQuery() throws TimeoutException {
    for (String user : List.of("eve", "bob")) {
      String operation = UUID.randomUUID().toString();
      String query =
          "SELECT id FROM team WHERE id > 1" + (user.equals("bob") ? " AND int(note) > 0" : "");
      String answer =
          server
              .client(user)
              .execute(
                  "operation_id: '" + operation + "'", "root { sql { query: '" + query + "' } }");
      assertFalse(answer.startsWith("ERROR"), answer);
      assertTrue(StatementPath.of(operation).isSmall(), StatementPath.of(operation).reason());
      var context = SparkSession.getDefaultSession().get().sparkContext();
      context.listenerBus().waitUntilEmpty(120_000);
      ProfileReport profile = ProfileCollector.reportFor(operation, context);
      assertEquals(user.equals("eve"), profile.path() != null);
      assertEquals(
          user.equals("eve"), profile.plans().get(0).stream().anyMatch(it -> it.rows() != null));
    }
  }
}
