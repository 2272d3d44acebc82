package org.libra.spark.session;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeFalse;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.IOException;
import java.lang.reflect.Method;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.UUID;
import java.util.function.Consumer;
import java.util.stream.Collectors;
import org.apache.commons.lang3.reflect.MethodUtils;
import org.apache.spark.SparkEnv;
import org.apache.spark.connect.proto.AddArtifactsRequest;
import org.apache.spark.connect.proto.Command;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.Relation;
import org.apache.spark.connect.proto.ReleaseSessionRequest;
import org.apache.spark.connect.proto.SQL;
import org.apache.spark.sql.api.java.UDF1;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connect.service.SessionKey;
import org.apache.spark.sql.connect.service.SparkConnectService$;
import org.apache.spark.sql.types.DataTypes;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.common.Errors;
import org.libra.spark.common.LocalSpark;
import org.libra.spark.protocol.Json;
import org.libra.spark.protocol.SessionMessages;
import org.libra.spark.request.Caller;
import org.libra.spark.session.views.LostViews;
import scala.Function0;
import scala.Option;
import scala.runtime.BoxedUnit;

/**
 * What a session has on one server, it has on the next one too. Here, both are sessions of one
 * server.
 */
class SessionStatesTest {
  private static final ObjectMapper JSON = new ObjectMapper();
  private static SparkSession spark;

  private final String one = UUID.randomUUID().toString();
  private final String other = UUID.randomUUID().toString();

  @BeforeAll
  static void startSpark(@TempDir Path directory) {
    spark =
        LocalSpark.builder(directory)
            .withExtensions(
                extensions -> {
                  extensions.injectPlanNormalizationRule(
                      session -> new RecordCachedPlans((SparkSession) session).forSpark());
                  extensions.injectResolutionRule(
                      session -> new LostViews((SparkSession) session).forSpark());
                  return BoxedUnit.UNIT;
                })
            .getOrCreate();
    Object manager = SparkConnectService$.MODULE$.sessionManager();
    // Spark 4.1.0 lacks this method, and takes the active session.
    Method initialize =
        MethodUtils.getAccessibleMethod(
            manager.getClass(), "initializeBaseSession", Function0.class);
    if (initialize != null) {
      Function0<SparkSession> base = () -> spark;
      Errors.orThrow(() -> initialize.invoke(manager, base));
    }
  }

  @AfterAll
  static void stopSpark() {
    spark.stop();
  }

  private static ObjectNode request(String session) {
    return JSON.createObjectNode()
        .put("user", "ann")
        .put("session", session)
        .put("actAs", "ann")
        .put("isClone", false)
        .put("last", 0)
        .set("entries", JSON.createArrayNode());
  }

  private static String sendOpen(JsonNode request) throws IOException {
    SessionMessages.RestoreResult result =
        SessionStates.restoreAndTrack(
            Json.read(request, SessionMessages.RestoreRequest.class), () -> "");
    assertTrue(result.isTracked());
    return Json.write(result.notRestored());
  }

  private static SparkSession session(String id) {
    SessionKey key = new SessionKey("ann", id);
    return SparkConnectService$.MODULE$
        .sessionManager()
        .getOrCreateIsolatedSession(key, Option.empty())
        .session();
  }

  /** Returns what could not be restored. */
  private static JsonNode restore(String session, JsonNode state) throws Exception {
    session(session);
    ObjectNode request = request(session);
    request.put("last", state.path("last").asLong());
    request.set("entries", state.withArray("entries"));
    return JSON.readTree(sendOpen(request));
  }

  private static SparkSession open(String session, JsonNode state) throws Exception {
    assertEquals("[]", restore(session, state).toString());
    return session(session);
  }

  /**
   * Restores the session on the other server. Returns the objects of which the user hears that they
   * are gone.
   */
  private List<String> goneAfterMove() throws Exception {
    return restore(other, changes(one, 0)).findValuesAsText("what");
  }

  /** Runs statements as Libra does. */
  private void run(String... statements) throws Exception {
    for (String sql : statements) {
      ExecutePlanRequest.Builder request = ExecutePlanRequest.newBuilder().setSessionId(one);
      request.getUserContextBuilder().setUserId("ann");
      request.getPlanBuilder().getRootBuilder().getSqlBuilder().setQuery(sql);
      SessionStates.recordAndCheckIfMoving(request.build(), Caller.ANONYMOUS);
      session(one).sql(sql).collectAsList();
      changes(one, 0);
    }
  }

  private JsonNode changes(String session, long since) throws Exception {
    return JSON.readTree(
        Json.write(
            SessionStates.changes(
                new SessionMessages.ChangesRequest("ann", session, since, null))));
  }

  /** Restores the session on the other server. */
  private SparkSession move() throws Exception {
    return open(other, changes(one, 0));
  }

  private static String rows(SparkSession session, String sql) {
    return session.sql(sql).collectAsList().stream()
        .map(Object::toString)
        .collect(Collectors.joining());
  }

  /** Does what a client's command does, and what Libra does after each statement. */
  private void createView(SparkSession session, String name, String sql) throws Exception {
    Relation input = Relation.newBuilder().setSql(SQL.newBuilder().setQuery(sql)).build();
    Command.Builder command = Command.newBuilder();
    command.getCreateDataframeViewBuilder().setName(name).setReplace(true).setInput(input);
    ExecutePlanRequest.Builder request = ExecutePlanRequest.newBuilder().setSessionId(one);
    request.getUserContextBuilder().setUserId("ann");
    request.getPlanBuilder().setCommand(command);
    SessionStates.recordAndCheckIfMoving(request.build(), Caller.ANONYMOUS);
    session.sql(sql).createOrReplaceTempView(name);
    changes(one, 0);
  }

  /**
   * Libra repeats the call that opens a session if it gets no answer. Meanwhile the session may
   * have changed.
   */
  @Test
  void openingASessionTwiceKeepsItsState() throws Exception {
    open(one, JSON.createObjectNode()).sql("CREATE TEMPORARY VIEW mine AS SELECT 1");
    open(one, JSON.createObjectNode());
    assertEquals("[1]", rows(move(), "SELECT * FROM mine"));
  }

  private boolean hasCache(String session) throws Exception {
    return changes(session, 0).path("entries").findValuesAsText("kind").contains("cache");
  }

  @Test
  void aSessionReportsCachedDataOnlyIfItCachedTheDataItself() throws Exception {
    SparkSession session = open(one, JSON.createObjectNode());
    SparkSession neighbour = open(other, JSON.createObjectNode());
    run("CREATE TABLE hot (x INT) USING parquet");
    for (Runnable caches :
        List.<Runnable>of(
            () -> session.sql("CACHE LAZY TABLE hot"),
            () -> session.sql("CACHE LAZY TABLE copy AS SELECT x + 1 AS y FROM hot"),
            () -> session.catalog().cacheTable("hot"),
            () -> session.table("hot").filter("x > rand()").persist())) {
      caches.run();
      assertTrue(hasCache(one));
      neighbour.sql("REFRESH TABLE hot");
      assertEquals(List.of(true, false), List.of(hasCache(one), hasCache(other)));
      neighbour.sql("CLEAR CACHE");
      assertFalse(hasCache(one));
    }
    neighbour.sql("CACHE LAZY TABLE hot");
    assertFalse(hasCache(one));
    run("CACHE LAZY TABLE hot");
    assertTrue(hasCache(one));
    String next = UUID.randomUUID().toString();
    open(next, changes(one, 0));
    assertFalse(hasCache(next));
  }

  @Test
  void anUploadIsRecordedEvenIfTheSessionIsPolledMidUpload(@TempDir Path directory)
      throws Exception {
    open(one, JSON.createObjectNode());
    beginUpload("files/slow");
    assertEquals(List.of("lost"), changes(one, 0).path("entries").findValuesAsText("kind"));
    endUpload(directory, "files/slow");
    assertEquals(List.of("upload"), changes(one, 0).path("entries").findValuesAsText("kind"));
  }

  @Test
  void sqlDefinedStateIsRestoredAfterASessionMoves() throws Exception {
    SparkSession session = open(one, JSON.createObjectNode());
    for (String sql :
        List.of(
            "CREATE SCHEMA IF NOT EXISTS sales",
            "USE sales",
            "SET spark.sql.session.timeZone=Asia/Tokyo",
            "DECLARE VARIABLE price DECIMAL(10, 2) DEFAULT 1.50",
            "DECLARE VARIABLE days ARRAY<STRUCT<d: DATE, t: STRING>>",
            "SET VARIABLE days = array(named_struct('d', DATE'2026-01-02', 't', 'it''s'))",
            "DECLARE VARIABLE nothing STRING",
            "CREATE TEMPORARY FUNCTION twice(x INT DEFAULT 4) RETURNS INT RETURN 2 * x",
            "CREATE TEMPORARY FUNCTION upto(x INT) RETURNS TABLE(y INT) RETURN SELECT x - 1",
            "CREATE TEMPORARY VIEW base (n COMMENT 'a number') AS SELECT twice(5)",
            "CREATE TEMPORARY VIEW top AS SELECT n + 1 AS m, current_schema() AS s, price AS p FROM"
                + " base",
            "CREATE TEMPORARY VIEW gone AS SELECT 1",
            "DROP VIEW gone")) {
      session.sql(sql);
    }
    SparkSession moved = move();
    for (String sql :
        List.of(
            "SELECT *, current_timezone(), current_schema() FROM top",
            "SELECT price, to_json(days), nothing, twice(), typeof(days)",
            "SELECT * FROM upto(3)",
            "DESCRIBE base",
            "SHOW VIEWS")) {
      assertEquals(rows(session, sql), rows(moved, sql), sql);
    }
    assertEquals(
        "[11,sales,1.50,Asia/Tokyo,sales]",
        rows(moved, "SELECT *, current_timezone(), current_schema() FROM top"));
  }

  @Test
  void viewsOfDataFramesAndFilesAreRestored(@TempDir Path directory) throws Exception {
    SparkSession session = open(one, JSON.createObjectNode());
    Files.writeString(directory.resolve("a.csv"), "x\n7\n");
    session.sql("CREATE TEMPORARY VIEW v AS SELECT 1 AS x");
    changes(one, 0);
    createView(session, "frame", "SELECT x + 1 AS y FROM v");
    // The frame has the old rows.
    session.sql("CREATE OR REPLACE TEMPORARY VIEW v AS SELECT 100 AS x");
    String files =
        "CREATE TEMPORARY VIEW files USING csv OPTIONS (path '" + directory + "', header 'true')";
    ExecutePlanRequest.Builder request = ExecutePlanRequest.newBuilder().setSessionId(one);
    request.getUserContextBuilder().setUserId("ann");
    request.getPlanBuilder().getRootBuilder().getSqlBuilder().setQuery(files);
    SessionStates.recordAndCheckIfMoving(request.build(), Caller.ANONYMOUS);
    session.sql(files);
    SparkSession moved = move();
    assertEquals("[2]", rows(session, "SELECT * FROM frame"));
    assertEquals("[2]", rows(moved, "SELECT * FROM frame"));
    assertEquals("[100]", rows(moved, "SELECT * FROM v"));
    assertEquals("[7]", rows(moved, "SELECT * FROM files"));
  }

  @Test
  void aViewIsRestoredEvenIfItReadsItsPreviousDefinition() throws Exception {
    SparkSession session = open(one, JSON.createObjectNode());
    run("CREATE TABLE orders USING parquet AS SELECT id FROM range(1000)");
    createView(session, "orders", "SELECT * FROM orders WHERE id < 100");
    createView(session, "orders", "SELECT * FROM orders WHERE id % 2 = 0");
    // No table has these names. The first view is one of SQL, and the view that it reads changes
    // later.
    run(
        "CREATE TEMPORARY VIEW base AS SELECT id FROM range(10)",
        "CREATE TEMPORARY VIEW Chain AS SELECT * FROM base");
    createView(session, "chain", "SELECT id + 1 AS id FROM IDENTIFIER('ch' || 'ain')");
    run("CREATE TEMPORARY VIEW alias AS SELECT * FROM chain", "DECLARE step INT DEFAULT 2");
    run("CREATE TEMPORARY FUNCTION plus(x BIGINT) RETURNS BIGINT RETURN x + 1");
    createView(
        session,
        "`chain`",
        "SELECT plus(id) * step AS id FROM range(99) WHERE id IN (SELECT id FROM alias)");
    run("CREATE OR REPLACE TEMPORARY VIEW base AS SELECT 0L AS id", "SET VARIABLE step = step + 1");
    run("CREATE OR REPLACE TEMPORARY FUNCTION plus(x BIGINT) RETURNS BIGINT RETURN x + 100");
    String query =
        "SELECT (SELECT count(*) FROM orders), (SELECT sum(id) FROM alias), step, plus(0)";
    assertEquals("[50,130,3,100]", rows(session, query));
    assertEquals("[50,130,3,100]", rows(move(), query));
    assertEquals(
        "[50,130,3,100]", rows(open(UUID.randomUUID().toString(), changes(other, 0)), query));
  }

  @Test
  void aDroppedViewDoesNotShadowATableAfterRestore() throws Exception {
    SparkSession session = open(one, JSON.createObjectNode());
    run(
        "CREATE TABLE hidden USING parquet AS SELECT 1 AS x",
        "CREATE TEMPORARY VIEW hidden AS SELECT 2 AS x");
    createView(session, "frame", "SELECT * FROM hidden");
    run("DROP VIEW hidden");
    createView(session, "hidden", "SELECT * FROM hidden");
    assertEquals("[1,2]", rows(move(), "SELECT * FROM hidden, frame"));
  }

  @Test
  void aClonedSessionKeepsAViewThatReadsItsPreviousDefinition() throws Exception {
    SparkSession session = open(one, JSON.createObjectNode());
    run("CREATE TABLE cloned USING parquet AS SELECT 1 AS x");
    createView(session, "cloned", "SELECT x + 1 AS x FROM cloned");
    createView(session, "cloned", "SELECT x + 1 AS x FROM cloned");
    SparkConnectService$.MODULE$
        .sessionManager()
        .cloneSession(new SessionKey("ann", one), other, Option.empty());
    assertEquals(
        "[]",
        sendOpen(
            request(other).put("isClone", true).set("entries", changes(one, 0).path("entries"))));
    assertEquals("[3]", rows(session(other), "SELECT * FROM cloned"));
  }

  @Test
  void aViewIsNotRestoredIfItsDependenciesChanged(@TempDir Path directory) throws Exception {
    SparkSession session = open(one, JSON.createObjectNode());
    Files.writeString(directory.resolve("a.csv"), "x,y\n1,2\n");
    run("CREATE TABLE w USING parquet AS SELECT 1 AS a", "CREATE VIEW stored AS SELECT 1 AS a");
    run("CREATE FUNCTION stored_plus(x INT) RETURNS INT RETURN x + 1");
    run("CREATE TEMPORARY VIEW files USING csv OPTIONS (path '" + directory + "', header 'true')");
    run("CREATE TEMPORARY VIEW complete AS SELECT 'an earlier view' AS a");
    createView(session, "unchanged", "SELECT w.a FROM w, complete WHERE w.a > 0");
    createView(session, "complete", "SELECT a FROM w WHERE hash(*) = hash(1)");
    createView(session, "on_top", "SELECT * FROM complete");
    createView(session, "of_view", "SELECT * FROM stored");
    createView(session, "of_function", "SELECT stored_plus(1) AS a");
    spark.sql("ALTER TABLE w ADD COLUMNS (b INT)");
    spark.sql("ALTER VIEW stored AS SELECT 2 AS a");
    spark.sql("CREATE OR REPLACE FUNCTION stored_plus(x INT) RETURNS INT RETURN x + 2");
    Files.writeString(directory.resolve("a.csv"), "y,x\n2,1\n");
    assertEquals(
        List.of("view files", "view complete", "view on_top", "view of_view", "view of_function"),
        goneAfterMove());
    for (String view : List.of("files", "complete", "on_top", "of_view", "of_function")) {
      assertLost(session(other), "SELECT * FROM " + view);
    }
    assertEquals("[1]", rows(session(other), "SELECT * FROM unchanged"));
    // The next move has nothing to tell.
    assertLost(open(UUID.randomUUID().toString(), changes(other, 0)), "SELECT * FROM complete");
  }

  private static void assertLost(SparkSession session, String sql) {
    String message = assertThrows(Exception.class, () -> rows(session, sql)).getMessage();
    assertTrue(message.contains("was lost with an earlier Spark session"), message);
  }

  @Test
  void theNameOfALostViewMeansNoTableUntilItIsCreatedOrDropped(@TempDir Path directory)
      throws Exception {
    spark.sql("CREATE TABLE shadowed USING parquet AS SELECT 1 AS a");
    ObjectNode state = JSON.createObjectNode().put("last", 4);
    for (String name : List.of("shadowed", "in_sql", "of_frame", "of_files")) {
      ObjectNode entry = state.withArray("entries").addObject();
      entry.put("number", state.get("entries").size()).put("kind", LostViews.KIND);
      entry.put("name", name).put("value", "true").put("call", false);
    }
    SparkSession session = open(one, state);
    assertLost(session, "SELECT a FROM Shadowed");
    assertLost(session, "SELECT (SELECT max(a) FROM IDENTIFIER('shad' || 'owed'))");
    assertThrows(Exception.class, () -> session.table("shadowed"));
    assertThrows(Exception.class, () -> session.sql("INSERT OVERWRITE shadowed VALUES (2)"));
    assertEquals("[1]", rows(session, "SELECT shadowed.a FROM default.shadowed"));

    Files.writeString(directory.resolve("a.csv"), "4\n");
    run("CREATE TEMPORARY VIEW in_sql AS SELECT 2");
    run("CREATE TEMPORARY VIEW of_files USING csv OPTIONS (path '" + directory + "')");
    run("DROP VIEW shadowed");
    SparkSession moved = move();
    assertEquals("[1,2,4]", rows(moved, "SELECT * FROM shadowed, in_sql, of_files"));
    assertLost(moved, "SELECT * FROM of_frame");
    moved.sql("SELECT 3").createTempView("of_frame");
    assertEquals("[3]", rows(moved, "SELECT * FROM of_frame"));
  }

  @Test
  void aSchemaThatWasNotRestoredDoesNotComeBackWithTheNextMove() throws Exception {
    open(one, JSON.createObjectNode());
    run("CREATE SCHEMA short_lived", "USE short_lived");
    spark.sql("DROP SCHEMA short_lived");
    assertEquals(List.of("schema "), goneAfterMove());
    spark.sql("CREATE SCHEMA short_lived");
    SparkSession third = open(UUID.randomUUID().toString(), changes(other, 0));
    assertEquals("[default]", rows(third, "SELECT current_schema()"));
  }

  @Test
  void viewsOverComplexOrRandomQueriesAreRestoredUnchanged() throws Exception {
    SparkSession session = open(one, JSON.createObjectNode());
    run(
        "CREATE TABLE t USING parquet PARTITIONED BY (p) AS SELECT id, array(id) AS l, id % 2 AS p"
            + " FROM range(4)");
    run("CREATE TEMPORARY FUNCTION upto(x INT) RETURNS TABLE(y INT) RETURN SELECT x - 1");
    List<String> queries =
        List.of(
            "SELECT rand(), uuid(), uniform(1, 999), randstr(5), shuffle(sequence(1, 20)), (SELECT"
                + " max(r) FROM (SELECT randn() AS r))",
            "WITH c AS (SELECT * FROM t) SELECT a.id FROM c a JOIN c b USING (id) WHERE EXISTS"
                + " (SELECT 1 FROM c WHERE p = a.id)",
            "WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < 3) SELECT *"
                + " FROM r",
            "SELECT p, count(*) FROM t GROUP BY ROLLUP(p) HAVING sum(id) > 0 ORDER BY p",
            "SELECT transform(l, x -> x + 1), rank() OVER (ORDER BY id), id BETWEEN 1 AND 2,"
                + " nullif(id, 1), e FROM t LATERAL VIEW explode(l) AS e",
            "SELECT * FROM (SELECT id, p FROM t) PIVOT (sum(id) FOR p IN (0, 1))",
            "SELECT * FROM VALUES (map(1, 'a'), X'01', TIMESTAMP'2026-01-02'), (NULL, NULL, NULL)"
                + " AS v(m, b, t), upto(3)",
            "SELECT id, from_json('{}', 'a INT') AS j, _metadata.file_size > 0 AS f FROM t EXCEPT"
                + " SELECT 1, NULL, true");
    for (int i = 0; i < queries.size(); i++) {
      createView(session, "v" + i, queries.get(i));
    }
    assertEquals(rows(session, "SELECT * FROM v0"), rows(move(), "SELECT * FROM v0"));
  }

  @Test
  void aViewIsRestoredOnAnotherSparkVersionUnlessItsTableChanged() throws Exception {
    SparkSession session = open(one, JSON.createObjectNode());
    run("CREATE TABLE grows USING parquet AS SELECT 1 AS a");
    createView(session, "changed", "SELECT hash(*) AS h FROM grows");
    createView(session, "same", "SELECT 1 AS a");
    spark.sql("ALTER TABLE grows ADD COLUMNS (b INT)");
    JsonNode state =
        withCalls(
            call ->
                ((ObjectNode) call.path("fingerprint")).put("spark", "4.0.0").put("plan", "other"));
    assertEquals(List.of("view changed"), restore(other, state).findValuesAsText("what"));
  }

  /** The state of the session, whose entries are all calls, after a change of each call. */
  private JsonNode withCalls(Consumer<ObjectNode> change) throws Exception {
    JsonNode state = changes(one, 0);
    for (JsonNode entry : state.path("entries")) {
      ObjectNode call = (ObjectNode) JSON.readTree(entry.path("value").asText());
      change.accept(call);
      ((ObjectNode) entry).put("value", call.toString());
    }
    return state;
  }

  @Test
  void uncommonTemporaryObjectsAreRestoredAfterASessionMoves(@TempDir Path directory)
      throws Exception {
    open(one, JSON.createObjectNode());
    Files.writeString(directory.resolve("a.csv"), "7\n");
    run(
        "CREATE /* old */ TEMPORARY /* syntax */ TABLE files (x INT) USING csv OPTIONS (path '"
            + directory
            + "')",
        "CREATE TEMPORARY FUNCTION shout AS"
            + " 'org.apache.hadoop.hive.ql.udf.generic.GenericUDFUpper'",
        "SET spark.sql.collation.objectLevel.enabled=true",
        "CREATE TEMPORARY VIEW relaxed DEFAULT COLLATION UTF8_LCASE AS SELECT 'a' = 'A' AS same");
    SparkSession moved = move();
    for (String sql : List.of("SELECT * FROM files, relaxed", "DESCRIBE FUNCTION shout")) {
      assertEquals(rows(session(one), sql), rows(moved, sql));
    }
    assertEquals("[7,true]", rows(moved, "SELECT * FROM files, relaxed"));
  }

  @Test
  void theSqlSearchPathIsRestored() throws Exception {
    assumeFalse(spark.version().startsWith("4.1."), "Spark 4.1 has no path");
    open(one, JSON.createObjectNode());
    run(
        "CREATE SCHEMA on_path",
        "CREATE VIEW on_path.found AS SELECT 1",
        "SET spark.sql.path.enabled=true");
    run("SET PATH = spark_catalog.on_path, CURRENT_SCHEMA, SYSTEM_PATH");
    String query = "SELECT *, current_path() FROM found";
    assertEquals(rows(session(one), query), rows(move(), query));
  }

  @Test
  void serverLocalStateIsReportedLostAfterASessionMoves(@TempDir Path directory) throws Exception {
    SparkSession session = open(one, JSON.createObjectNode());
    run("BEGIN CREATE GLOBAL TEMPORARY VIEW in_script AS SELECT 1; END");
    run("EXECUTE IMMEDIATE 'ADD FILE " + Files.writeString(directory.resolve("added"), "") + "'");
    session.udf().register("upper", (UDF1<String, String>) text -> text, DataTypes.StringType);
    assertEquals(
        List.of(
            "global temporary view in_script",
            "files of ADD JAR, ADD FILE and ADD ARCHIVE",
            "function upper"),
        goneAfterMove());
  }

  @Test
  void secretsAreEncryptedInExportedSessionState() throws Exception {
    SparkSession session = open(one, JSON.createObjectNode());
    session.sql("SET my.store.password=open-sesame");
    session.sql("SET fs.azure.account.key.a.dfs.core.windows.net=open-sesame");
    session.sql("SET my.store.name=cave");
    session.sql("CREATE TEMPORARY VIEW v AS SELECT 'token open-sesame' AS t");
    String state = changes(one, 0).toString();
    assertTrue(state.contains("cave"), state);
    assertFalse(state.contains("sesame"), state);
    SparkSession moved = move();
    assertEquals("open-sesame", moved.conf().get("my.store.password"));
    assertEquals("[token open-sesame]", rows(moved, "SELECT * FROM v"));
  }

  @Test
  void changesGetConsecutiveSequenceNumbers() throws Exception {
    SparkSession session = open(one, JSON.createObjectNode());
    assertEquals(0, changes(one, 0).path("last").asLong());
    session.sql("SET spark.sql.ansi.enabled=false");
    JsonNode first = changes(one, 0);
    assertEquals(1, first.path("last").asLong());
    session.sql("SET spark.sql.ansi.enabled=true");
    JsonNode second = changes(one, 1);
    assertEquals("[]", second.path("kept").toString());
    assertEquals(2, second.path("entries").get(0).path("number").asLong());
    SparkSession moved = move();
    moved.sql("CREATE TEMPORARY VIEW v AS SELECT 1");
    JsonNode third = changes(other, 2);
    assertEquals("[2]", third.path("kept").toString());
    assertEquals("v", third.path("entries").get(0).path("name").asText());
  }

  @Test
  void anUnrestorableViewIsReportedLost() throws Exception {
    SparkSession session = open(one, JSON.createObjectNode());
    session.range(3).createOrReplaceTempView("unseen");
    JsonNode entry = changes(one, 0).path("entries").get(0);
    assertEquals("lost", entry.path("kind").asText());
    assertTrue(entry.path("name").asText().equals("view unseen"), entry.toString());
    session.sql("DROP VIEW unseen");
    assertEquals("[]", changes(one, 0).path("entries").toString());
  }

  @Test
  void anUnrestorableViewDoesNotRevertToItsOldDefinition() throws Exception {
    SparkSession session = open(one, JSON.createObjectNode());
    session.sql("CREATE TEMPORARY VIEW v AS SELECT 1");
    changes(one, 0);
    session.range(3).createOrReplaceTempView("v");
    JsonNode entries = changes(one, 0).path("entries");
    assertEquals(List.of("lost"), entries.findValuesAsText("kind"));
  }

  @Test
  void uploadsOverTheSizeLimitAreReportedLost(@TempDir Path directory) throws Exception {
    open(one, JSON.createObjectNode());
    SparkEnv.get().conf().set("spark.libra.uploads.maxPerSession", "15");
    try {
      upload(directory, "files/first");
      upload(directory, "files/second");
    } finally {
      SparkEnv.get().conf().remove("spark.libra.uploads.maxPerSession");
    }
    assertEquals(
        List.of("upload", "lost"), changes(one, 0).path("entries").findValuesAsText("kind"));
  }

  @Test
  void uploadsAreDeletedOnceBothSessionAndCloneAreReleased(@TempDir Path directory)
      throws Exception {
    open(one, JSON.createObjectNode());
    upload(directory, "files/rows");
    JsonNode entries = changes(one, 0).path("entries");
    SessionKey key = new SessionKey("ann", one);
    SessionSecrets secrets =
        new SessionSecrets(
            SparkConnectService$.MODULE$.sessionManager().getIsolatedSessionIfPresent(key).get());
    String stored =
        JSON.readTree(secrets.reveal(entries.get(0).path("value").asText())).path("file").asText();
    Path file = Path.of(new org.apache.hadoop.fs.Path(stored).toUri().getPath());
    SparkConnectService$.MODULE$
        .sessionManager()
        .getOrCreateIsolatedSession(new SessionKey("ann", other), Option.empty());
    assertEquals("[]", sendOpen(request(other).put("isClone", true).set("entries", entries)));
    release(one);
    release(one);
    assertTrue(Files.exists(file));
    release(other);
    assertFalse(Files.exists(file) || Files.exists(Path.of(file + ".shared")));
  }

  private static void release(String session) {
    ReleaseSessionRequest.Builder request =
        ReleaseSessionRequest.newBuilder().setSessionId(session);
    request.getUserContextBuilder().setUserId("ann");
    SessionStates.recordAndCheckIfMoving(request.build(), Caller.ANONYMOUS);
  }

  /** Uploads ten bytes. */
  private void upload(Path directory, String name) throws Exception {
    beginUpload(name);
    endUpload(directory, name);
  }

  private void beginUpload(String name) {
    AddArtifactsRequest.Builder request = AddArtifactsRequest.newBuilder().setSessionId(one);
    request.getUserContextBuilder().setUserId("ann");
    request.getBeginChunkBuilder().setName(name);
    SessionStates.recordAndCheckIfMoving(request.build(), Caller.ANONYMOUS);
  }

  private void endUpload(Path directory, String name) throws Exception {
    Path file = Files.writeString(directory.resolve("data"), "0123456789");
    SparkConnectService$.MODULE$
        .sessionManager()
        .getOrCreateIsolatedSession(new SessionKey("ann", one), Option.empty())
        .addArtifact(Path.of(name), file, Option.empty());
    changes(one, 0);
  }

  @Test
  void aSqlViewStoredAsAnAnalyzedPlanIsRestored() throws Exception {
    open(one, JSON.createObjectNode());
    run(
        "SET spark.sql.legacy.storeAnalyzedPlanForView = true",
        "CREATE TEMP VIEW planned AS SELECT id FROM range(3)");
    assertEquals(3, move().table("planned").count());
  }

  @Test
  void aRestoredSqlFunctionKeepsTheCaseOfItsName() throws Exception {
    open(one, JSON.createObjectNode());
    run("CREATE TEMPORARY FUNCTION addTax(n INT) RETURN n + 1");
    String query = "SELECT addTax(1)";
    assertEquals(session(one).sql(query).schema(), move().sql(query).schema());
  }
}
