package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.IntFunction;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.CommandExecutionMode;
import org.apache.spark.sql.execution.datasources.v2.jdbc.JDBCTableCatalog;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.common.operations.StatementPath;
import org.libra.spark.metadata.CoordinatorTable;
import org.libra.spark.metadata.RowsMessages.Answer;
import org.libra.spark.metadata.RowsMessages.Request;
import org.libra.spark.protocol.Json;
import org.libra.spark.request.Caller;
import org.libra.spark.request.RequestContext;

/** Ann owns {@code hr.pay}. A policy binds Bob there, and Eve has no grant. */
class SystemTablesTest {
  private static final String STATEMENTS = "libra.system.statements";
  private static final int PAGE_ROWS = 2_000;

  private static final List<Request> requests = new CopyOnWriteArrayList<>();
  private static final Thread leader = new Thread(SystemTablesTest::answerRequests);

  private static ServerWithAuthorization server;
  private static Session admin;
  private static Session ann;
  private static Session bob;
  private static Session eve;

  /** The leader's table has this many rows. It fails after them, unless the error is empty. */
  private static volatile int rowsOfLeader;

  private static volatile String errorOfLeader;

  /** Runs on the leader's thread, after it has got a request. */
  private static volatile Runnable beforeAnswer = () -> {};

  @BeforeAll
  static void start(@TempDir Path directory) {
    Map<String, String> settings =
        ConnectServer.withOwnSettings(
            Map.of(
                "spark.libra.load.maxBytes",
                "8m",
                "spark.sql.codegen.wholeStage",
                "true",
                "spark.sql.codegen.factoryMode",
                "FALLBACK"));
    server = new ServerWithAuthorization(directory, settings);
    leader.setDaemon(true);
    leader.start();
    admin = server.session("admin");
    ann = server.session("ann");
    bob = server.session("bob");
    eve = server.session("eve");
    // The first session that reads the definitions must not decide their types.
    server
        .session("admin")
        .run("SET spark.sql.timestampType = TIMESTAMP_NTZ", "DESCRIBE " + STATEMENTS);
    admin.run("CREATE SCHEMA hr", "GRANT CREATE ON SCHEMA hr TO ann");
    ann.run(
        "CREATE TABLE hr.pay (id INT COMMENT 'the key', who VARCHAR(9) DEFAULT 'marked',"
            + " salary DECIMAL(10,2), day DATE) USING parquet COMMENT 'salaries'",
        "CREATE TABLE hr.pay_1 (id BIGINT) USING parquet",
        "CREATE TABLE hr.payx1 (id BIGINT) USING parquet",
        "CREATE VIEW hr.names AS SELECT who FROM hr.pay",
        "CREATE VIEW hr.all_tables AS SELECT table_name FROM information_schema.tables"
            + " WHERE table_schema = 'hr'",
        "CREATE VIEW hr.work AS SELECT executed_as FROM " + STATEMENTS,
        "GRANT SELECT ON hr.pay TO bob",
        "GRANT SELECT ON hr.all_tables TO bob, eve",
        "GRANT SELECT ON hr.work TO bob",
        "CREATE POLICY p ON hr.pay ROW FILTER (id = 1) TO bob");
  }

  @AfterAll
  static void stop() throws InterruptedException {
    leader.interrupt();
    leader.join();
    server.close();
  }

  @BeforeEach
  void reset() {
    requests.clear();
    rowsOfLeader = 3;
    errorOfLeader = "";
  }

  /** Stands in for the leader. It applies no conditions, and gives each row to the reader. */
  private static void answerRequests() {
    while (!leader.isInterrupted()) {
      CoordinatorTable.pollNext("").ifPresent(SystemTablesTest::answer);
    }
  }

  private static void answer(Request request) {
    requests.add(request);
    beforeAnswer.run();
    int first = request.after() == null ? 0 : Integer.parseInt(request.after());
    int end = Math.min(rowsOfLeader, first + PAGE_ROWS);
    List<List<Object>> rows =
        IntStream.range(first, end)
            .mapToObj(
                row ->
                    Arrays.asList(
                        request.columns().stream().map(it -> valueOf(it, row, request)).toArray()))
            .toList();
    String next = end < rowsOfLeader ? String.valueOf(end) : null;
    CoordinatorTable.deliverAnswer(
        new Answer(request.id(), next == null ? errorOfLeader : "", rows, next));
  }

  private static Object valueOf(String column, int row, Request request) {
    return switch (column) {
      case "executed_as" -> Operations.userOf(request.operation());
      case "statement_text" -> "x".repeat(1_000);
      case "tasks" -> row;
      case "start_time" -> 86_400_000_000L;
      case "usage_date" -> 1;
      case "query_tags" -> List.of("a", "b");
      case "small_query" -> true;
      default -> null;
    };
  }

  /** Runs SQL within an operation, as a statement of Libra does. Returns its rows or its error. */
  private static String run(Session user, String sql) {
    String id = UUID.randomUUID().toString();
    AtomicBoolean isRunning = new AtomicBoolean(true);
    Operations.open(new Operation.Key("", "", id), user.user(), isRunning::get);
    try {
      return user.as(
          () -> {
            DriverContext.setLocalProperty(DriverContext.OPERATION_ID_PROPERTY, id);
            List<?> rows = user.spark().sql(sql).collectAsList();
            return String.join("", rows.stream().map(Object::toString).sorted().toList());
          });
    } catch (Exception error) {
      return "ERROR " + error;
    } finally {
      isRunning.set(false);
      Operations.endFinished();
    }
  }

  /** Runs a query with a job group, which the small path needs. Returns the reason for its path. */
  private static String reasonForPath(Session user, String sql) {
    String id = UUID.randomUUID().toString();
    AtomicBoolean isRunning = new AtomicBoolean(true);
    Operations.open(new Operation.Key("", "", id), user.user(), isRunning::get);
    try {
      return user.as(
          () -> {
            DriverContext.setLocalProperty(DriverContext.OPERATION_ID_PROPERTY, id);
            DriverContext.setLocalProperty(DriverContext.JOB_GROUP_PROPERTY, id);
            user.spark().sql(sql).collectAsList();
            return StatementPath.of(id).reason();
          });
    } finally {
      isRunning.set(false);
      Operations.endFinished();
    }
  }

  private static void assertFails(String words, String answer) {
    assertTrue(answer.startsWith("ERROR") && answer.contains(words), answer);
  }

  @Test
  void eachUserGetsTheTablesThatShowGivesThem() {
    for (Session user : List.of(admin, ann, bob, eve)) {
      String shown = user.run("SHOW TABLES IN hr").replaceAll("hr,|,false", "");
      String sql = "SELECT table_name FROM information_schema.tables WHERE table_schema = 'hr'";
      assertEquals(shown, user.run(sql));
      if (user != admin) {
        assertEquals(shown, user.run("TABLE hr.all_tables"), "through Ann's view");
      }
    }
    assertEquals("[all_tables]", eve.run("TABLE hr.all_tables"));
  }

  @Test
  void aConditionNeverSeesAHiddenName() {
    assertEquals(
        "",
        eve.run(
            "SELECT 1 FROM information_schema.columns"
                + " WHERE CASE WHEN column_name = 'salary' THEN int(column_name) END = 1"));
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '"',
      textBlock =
          """
          table_name = 'pay_1' | [pay_1]
          table_name = 'PAY' | ""
          upper(table_name) = 'PAY' AND lower(table_schema) = 'hr' | [pay]
          table_name COLLATE UTF8_LCASE = 'PAY' | [pay]
          table_name IN ('pay', 'names', NULL) | [names][pay]
          table_name IN ('pay', '', 'a\\\\') | [pay]
          table_name LIKE 'pay%' | [pay][pay_1][payx1]
          table_name LIKE '%x1' OR table_name LIKE '%ame%' | [names][payx1]
          table_name = 'pay' OR table_type = 'VIEW' | [all_tables][names][pay][work]
          NOT table_name LIKE 'pay%' AND table_schema = 'hr' | [all_tables][names][work]
          table_schema = 'no.such' | ""
          table_schema IN ('hr', 'none') AND table_name IN ('pay_1', 'PAY', 'none') | [pay_1]
          upper(table_schema) = 'HR' AND upper(table_name) = 'NAMES' | [names]
          table_schema = 'information_schema' AND table_name = 'views' | [views]
          """)
  void aConditionThatReachesTheCatalogLosesNoRow(String condition, String names) {
    assertEquals(
        names, ann.run("SELECT table_name FROM information_schema.tables WHERE " + condition));
  }

  @Test
  void columnsHaveTheTypesOfDescribeAndNoDetailThatAPolicyHides() {
    String sql =
        "SELECT ordinal_position, column_name, data_type, character_maximum_length,"
            + " numeric_precision, numeric_scale, datetime_precision, comment, column_default"
            + " FROM spark_catalog.INFORMATION_SCHEMA.Columns"
            + " WHERE table_schema = 'hr' AND table_name = 'pay'";
    String rows =
        "[1,id,int,null,10,0,null,the key,null][2,who,varchar(9),9,null,null,null,null,'marked']"
            + "[3,salary,decimal(10,2),null,10,2,null,null,null]"
            + "[4,day,date,null,null,null,0,null,null]";
    assertEquals(rows, ann.run(sql));
    assertFalse(bob.run("DESCRIBE EXTENDED hr.pay").contains("marked"));
    assertEquals(rows.replace("'marked'", "null"), bob.run(sql));
    assertEquals("", eve.run(sql));
  }

  @Test
  void schemasViewsAndCommentsAreListed() {
    assertEquals(
        "[hr,admin][information_schema,null]",
        eve.run(
            "SELECT schema_name, schema_owner FROM information_schema.schemata"
                + " WHERE schema_name != 'default'"));
    assertEquals(
        "[SELECT who FROM hr.pay]",
        ann.run("SELECT view_definition FROM information_schema.views WHERE table_name = 'names'"));
    assertEquals("[all_tables]", eve.run("SELECT table_name FROM information_schema.views"));
    assertEquals(
        "[spark_catalog,BASE TABLE,salaries]",
        bob.run(
            "SELECT table_catalog, table_type, comment FROM information_schema.tables"
                + " WHERE table_name = 'pay'"));
    assertEquals(
        "[daily_usage][pools][sessions][statements]",
        eve.run(
            "SELECT table_name FROM libra.information_schema.tables WHERE table_schema ="
                + " 'system'"));
  }

  @ParameterizedTest
  @ValueSource(strings = {"schemata", "tables", "columns", "views", "table_privileges"})
  void eachColumnCanBeRead(String table) {
    assertTrue(bob.run("TABLE information_schema." + table).contains("spark_catalog,hr,"));
  }

  @Test
  void privilegesAreThoseOfShowGrants() {
    String sql =
        "SELECT grantee, privilege_type, coalesce(inherited_from, 'spark_catalog.hr.all_tables')"
            + " FROM information_schema.table_privileges WHERE table_name = 'all_tables'";
    for (Session user : List.of(admin, ann, bob, eve)) {
      String shown = user.run("SHOW GRANTS ON TABLE hr.all_tables");
      assertEquals(shown.replaceAll("TABLE,|SCHEMA,", ""), user.run(sql));
    }
    assertFalse(eve.run(sql).contains("bob"));
    assertEquals(
        "", eve.run("SELECT 1 FROM information_schema.table_privileges WHERE table_name = 'pay'"));
  }

  @Test
  void aRealSchemaWinsAndASchemaNamedLibraKeepsItsTables() {
    admin.run(
        "CREATE SCHEMA information_schema",
        "CREATE VIEW information_schema.tables AS SELECT 'real'",
        "CREATE SCHEMA libra",
        "CREATE VIEW libra.system AS SELECT 'own'");
    try {
      assertEquals("[real]", admin.run("TABLE information_schema.tables"));
      assertFails("TABLE_OR_VIEW_NOT_FOUND", admin.attempt("TABLE information_schema.columns"));
      assertFails(ServerWithAuthorization.DENIED, eve.attempt("TABLE information_schema.tables"));
      assertEquals("[own]", admin.run("TABLE libra.system"));
      assertEquals("[3]", run(eve, "SELECT count(*) FROM " + STATEMENTS));
    } finally {
      admin.run("DROP SCHEMA information_schema CASCADE", "DROP SCHEMA libra CASCADE");
    }
  }

  @Test
  void aConfiguredCatalogNamedLibraWins() {
    Session own = server.session("admin");
    own.spark().conf().set("spark.sql.catalog.libra", JDBCTableCatalog.class.getName());
    own.spark().conf().set("spark.sql.catalog.libra.url", "jdbc:derby:memory:libra;create=true");
    assertFails("TABLE_OR_VIEW_NOT_FOUND", run(own, "TABLE " + STATEMENTS));
    assertEquals(List.of(), requests);
  }

  @Test
  void showAndDescribeWorkWithoutAPrivilege() {
    assertEquals("[information_schema][system]", eve.run("SHOW SCHEMAS IN libra"));
    assertEquals("[system,pools,false]", eve.run("SHOW TABLES IN libra.system LIKE 'p*'"));
    assertEquals(
        "[information_schema,views,false]", eve.run("SHOW TABLES IN information_schema LIKE 'v*'"));
    assertEquals("", eve.run("SHOW VIEWS IN libra.system"));
    assertEquals("", eve.run("SHOW VIEWS IN information_schema"));
    Stream.of(
            "DESCRIBE libra.system.pools",
            "DESCRIBE EXTENDED libra.system.pools",
            "DESCRIBE libra.system.pools min_share",
            "SHOW COLUMNS IN libra.system.pools",
            "SHOW CREATE TABLE libra.system.pools",
            "SHOW TABLE EXTENDED IN libra.system LIKE 'pools'",
            "SHOW JDBC METADATA {\"what\": \"columns\", \"catalog\": \"libra\"}",
            "SHOW JDBC METADATA {\"what\": \"stored-columns\", \"schema\": \"libra.system\"}")
        .forEach(sql -> assertTrue(eve.run(sql).contains("min_share"), sql));
    assertTrue(eve.as(() -> eve.spark().catalog().tableExists("libra.system.pools")));
    assertFails("statements, sessions", eve.attempt("TABLE libra.system.queries"));
  }

  @ParameterizedTest
  @ValueSource(strings = {"libra.system.pools", "information_schema.tables"})
  void changesCachesAndStreamsAreRefused(String table) {
    admin.run("CREATE OR REPLACE TEMP VIEW wrapped AS TABLE " + table);
    String refused = "LIBRA_UNSUPPORTED_ON_SYSTEM_TABLE";
    for (String sql :
        List.of(
            "INSERT INTO $t TABLE $t",
            "DELETE FROM $t",
            "MERGE INTO $t USING (SELECT 1) ON true WHEN MATCHED THEN DELETE",
            "TRUNCATE TABLE $t",
            "DROP TABLE $t",
            "ALTER TABLE $t ADD COLUMN x INT",
            "CREATE TABLE $t (id INT) USING parquet",
            "SELECT * FROM $t VERSION AS OF 1",
            "USE " + table.replaceFirst("[.]\\w+$", ""),
            "CACHE TABLE $t",
            "CACHE LAZY TABLE wrapped",
            "CACHE TABLE copied AS SELECT (SELECT count(*) FROM $t)")) {
      assertFails(refused, admin.attempt(sql.replace("$t", table)));
    }
    SparkSession spark = admin.spark();
    for (Runnable use :
        List.<Runnable>of(
            () -> spark.table(table).cache(), () -> spark.readStream().table(table))) {
      Exception error = assertThrows(Exception.class, () -> admin.as(() -> runAndReturn(use)));
      assertTrue(error.getMessage().contains(refused), error.toString());
    }
    assertTrue(spark.sharedState().cacheManager().isEmpty());
  }

  private static Object runAndReturn(Runnable action) {
    action.run();
    return action;
  }

  @Test
  void noTwoRunsOfOnePlanCouldShareACacheEntry() {
    admin.as(
        () -> {
          var view = admin.spark().table(STATEMENTS).queryExecution().analyzed();
          var state = admin.spark().sessionState();
          var mode = CommandExecutionMode.SKIP();
          assertFalse(
              state
                  .executePlan(view, mode)
                  .normalized()
                  .sameResult(state.executePlan(view, mode).normalized()));
          return view;
        });
  }

  @Test
  void theLeaderIsAskedForTheReaderOfAViewAndNotForItsOwner() {
    assertEquals("[bob]", run(bob, "SELECT DISTINCT * FROM hr.work"));
    assertFalse(requests.get(0).isAdmin());
    assertEquals("[admin]", run(admin, "SELECT DISTINCT * FROM hr.work"));
    assertTrue(requests.get(1).isAdmin());
    assertFails("only a statement", bob.attempt("TABLE hr.work"));
  }

  @Test
  void aLazyCheckpointNeverKeepsTheRowsOfAnotherReader() {
    Session own = server.session("eve");
    String sql = "SELECT table_name FROM information_schema.tables WHERE table_schema = 'hr'";
    own.as(
        () ->
            runAndReturn(
                () ->
                    own.spark()
                        .sql(sql)
                        .localCheckpoint(false)
                        .createOrReplaceGlobalTempView("bait")));
    try {
      assertFails(ServerWithAuthorization.DENIED, run(admin, "TABLE global_temp.bait"));
      assertEquals("[all_tables]", run(own, "TABLE global_temp.bait"));
    } finally {
      own.run("DROP VIEW global_temp.bait");
    }
  }

  @Test
  void aPolicyIsRefusedBecauseItWouldHaveNoEffect() {
    assertFails(
        "is a system table",
        admin.attempt("CREATE POLICY p ON information_schema.tables ROW FILTER (false) TO bob"));
  }

  /** The leader's rows do not meet the conditions. So rows remain only if Spark relies on it. */
  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '"',
      textBlock =
          """
          executed_as = current_user() | {column:executed_as,anyOf:[eve]} | 3
          'a' = pool | {column:pool,anyOf:[a]} | 3
          statement_id IN ('job-1', NULL) | {column:statement_id,anyOf:[job-1]} | 3
          start_time > timestamp_micros(5) | {column:start_time,min:6} | 3
          end_time < timestamp_micros(5) | {column:end_time,max:4} | 3
          timestamp_micros(5) >= end_time | {column:end_time,max:5} | 3
          tasks = 7 | {column:tasks,min:7,max:7} | 3
          executed_as = 'EVE' COLLATE UTF8_LCASE | "" | 3
          executed_as > 'f' | "" | 0
          executed_as = 'ann' OR tasks = 1 | "" | 1
          tasks IN (1, 2) | "" | 2
          """)
  void theLeaderGetsTheConditionsThatItChecksExactly(String condition, String sent, int rows) {
    assertEquals(
        "[" + rows + "]", run(eve, "SELECT count(*) FROM " + STATEMENTS + " WHERE " + condition));
    List<String> conditions =
        requests.get(0).conditions().stream()
            .map(it -> Json.write(it).replace("\"", ""))
            .filter(it -> it.contains(","))
            .toList();
    assertEquals(sent, String.join("", conditions));
  }

  @Test
  void aLimitIsSentOnlyIfTheFirstRowsAreEnough() {
    rowsOfLeader = 2 * PAGE_ROWS;
    String query = "SELECT tasks FROM " + STATEMENTS + " WHERE executed_as = 'eve' ";
    for (String end : List.of("LIMIT 2", "ORDER BY start_time DESC LIMIT 2")) {
      requests.clear();
      run(eve, query + end);
      assertEquals(List.of(2), requests.stream().map(Request::limit).toList(), end);
    }
    for (String end :
        List.of(
            "AND tasks % 2 = 0 LIMIT 2",
            "ORDER BY start_time LIMIT 2", "ORDER BY 1 DESC LIMIT 2")) {
      requests.clear();
      run(eve, query + end);
      assertNull(requests.get(0).limit(), end);
    }
  }

  @Test
  void valuesKeepTheirTypesAndOnlyNeededColumnsAreFetched() {
    assertTrue(eve.run("DESCRIBE " + STATEMENTS).contains("start_time,timestamp,"));
    assertEquals(
        "[86400,a-b,true,null]",
        run(
            eve,
            "SELECT DISTINCT unix_seconds(start_time), array_join(query_tags, '-'), small_query,"
                + " end_time FROM "
                + STATEMENTS));
    assertEquals(
        List.of("query_tags", "start_time", "end_time", "small_query"), requests.get(0).columns());
    assertEquals(
        "[1970-01-02]",
        run(eve, "SELECT DISTINCT string(usage_date) FROM libra.system.daily_usage"));
  }

  @Test
  void explainFetchesNothing() {
    String plan = run(eve, "EXPLAIN TABLE " + STATEMENTS);
    assertTrue(plan.contains("Scan " + STATEMENTS), plan);
    assertEquals(List.of(), requests);
  }

  @Test
  void manyRowsAreFetchedOnceAndCountAgainstTheUsersLimit() {
    rowsOfLeader = 3 * PAGE_ROWS;
    String sql =
        "SELECT count(DISTINCT tasks), sum(length(statement_text)) FROM "
            + STATEMENTS
            + " JOIN range(%d) ON id = tasks";
    assertEquals("[6000,6000000]", run(eve, sql.formatted(rowsOfLeader)));
    assertEquals(3, requests.size());
    rowsOfLeader = 5 * PAGE_ROWS;
    assertFails("spark.libra.load.maxBytes", run(eve, sql.formatted(rowsOfLeader)));
  }

  @Test
  void allScansOfAStatementShareOneLimitOnTheHeap() {
    // Each scan alone would fit on the heap.
    rowsOfLeader = PAGE_ROWS;
    String scan = "SELECT statement_text FROM " + STATEMENTS;
    IntFunction<String> union =
        scans ->
            "SELECT sum(length(statement_text)) FROM (%s)"
                .formatted(String.join(" UNION ALL ", Collections.nCopies(scans, scan)));
    assertTrue(reasonForPath(eve, union.apply(2)).contains("too many rows of a system table"));
    assertEquals("[6000000]", run(eve, union.apply(3)));
    assertFails("spark.libra.load.maxBytes", run(eve, union.apply(6)));
  }

  @Test
  void aStatementAsksForOnePageAtATime() {
    String sum = "(SELECT sum(tasks) FROM " + STATEMENTS + " WHERE pool = '%s')";
    List<Request> overlapping = new CopyOnWriteArrayList<>();
    beforeAnswer =
        () -> {
          beforeAnswer = () -> {};
          CoordinatorTable.pollNext("").ifPresent(overlapping::add);
        };
    assertEquals("[3,3]", run(eve, "SELECT " + sum.formatted("a") + ", " + sum.formatted("b")));
    assertEquals(List.of(), overlapping);
  }

  @Test
  void aPageThatALostLeaderHasTakenIsAskedForAgain() {
    rowsOfLeader = 2 * PAGE_ROWS;
    beforeAnswer =
        () -> {
          beforeAnswer = () -> {};
          answer(requests.get(0));
          // This leader takes the request for the second page, and never answers it.
          Stream.generate(() -> CoordinatorTable.pollNext("")).anyMatch(Optional::isPresent);
        };
    assertEquals(
        "[4000,4000]", run(eve, "SELECT count(*), count(DISTINCT tasks) FROM " + STATEMENTS));
  }

  @Test
  void aPythonFunctionOfAStreamIsRefused() {
    Map<String, String> ofStream =
        Map.of(
            DriverContext.OPERATION_ID_PROPERTY, "start", DriverContext.JOB_GROUP_PROPERTY, "run");
    RequestContext request = new RequestContext(admin.as(Caller::current), "admin", ofStream);
    Runnable query = () -> admin.spark().table(STATEMENTS).collectAsList();
    Exception error = assertThrows(Exception.class, () -> request.serve(query));
    assertTrue(error.getMessage().contains("LIBRA_UNSUPPORTED_ON_SYSTEM_TABLE"), error.toString());
  }

  @Test
  void aQueryWithManyRowsDoesNotKeepOneWithFewOffTheSmallPath() {
    String all = "SELECT statement_text FROM " + STATEMENTS;
    rowsOfLeader = 2 * PAGE_ROWS;
    String ofMany = reasonForPath(eve, all);
    assertTrue(ofMany.contains("too many rows of a system table"), ofMany);

    // The leader applies the condition, so both plans have the same operators.
    rowsOfLeader = 1;
    String ofFew = reasonForPath(eve, all + " WHERE statement_id = 'job-1'");
    assertFalse(ofFew.contains("same shape"), ofFew);
  }

  @Test
  void aFailureOnALaterPageFailsTheQuery() {
    rowsOfLeader = 2 * PAGE_ROWS;
    errorOfLeader = "the history cannot be read";
    assertFails(errorOfLeader, run(eve, "SELECT count(*) FROM " + STATEMENTS));
  }

  @Test
  void aQueryCanBeStoredJoinedWithItselfAndUsedInASubquery() {
    assertEquals(
        "", run(ann, "CREATE TABLE hr.copied USING parquet AS SELECT tasks FROM " + STATEMENTS));
    try {
      assertEquals(
          "[1,2]",
          run(
              ann,
              ("WITH s AS (TABLE IDENTIFIER('$t')) SELECT a.tasks, statements.tasks FROM s a JOIN"
                   + " $t ON a.tasks + 1 = libra.system.statements.tasks WHERE a.tasks IN (SELECT"
                   + " tasks FROM hr.copied) AND a.tasks > (SELECT min(tasks) FROM $t)")
                  .replace("$t", STATEMENTS)));
    } finally {
      ann.run("DROP TABLE hr.copied");
    }
  }
}
