package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.UUID;
import java.util.stream.Collectors;
import org.apache.spark.SparkEnv;
import org.apache.spark.connect.proto.AddArtifactsRequest;
import org.apache.spark.connect.proto.Command;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.Relation;
import org.apache.spark.connect.proto.ReleaseSessionRequest;
import org.apache.spark.connect.proto.SQL;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connect.service.SessionKey;
import org.apache.spark.sql.connect.service.SparkConnectService$;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import scala.Option;

/** What a session has on one server, it has on the next one too. Here, both are sessions of one server. */
class SessionStatesTest {
  private static final ObjectMapper JSON = new ObjectMapper();
  private static SparkSession spark;

  private final String one = UUID.randomUUID().toString();
  private final String other = UUID.randomUUID().toString();

  @BeforeAll
  static void startSpark(@TempDir Path folder) {
    spark =
        SparkSession.builder()
            .master("local[1]")
            .config("spark.ui.enabled", "false")
            .config("spark.driver.host", "127.0.0.1")
            .config("spark.driver.bindAddress", "127.0.0.1")
            .config("spark.sql.warehouse.dir", folder.toString())
            .getOrCreate();
    SparkConnectService$.MODULE$.sessionManager().initializeBaseSession(() -> spark);
  }

  @AfterAll
  static void stopSpark() {
    spark.stop();
  }

  private static ObjectNode request(String session) {
    return JSON.createObjectNode().put("user", "ann").put("session", session).put("actAs", "ann");
  }

  private static SparkSession open(String session, JsonNode state) throws Exception {
    SessionKey key = new SessionKey("ann", session);
    SparkSession opened =
        SparkConnectService$.MODULE$.sessionManager().getOrCreateIsolatedSession(key, Option.empty()).session();
    ObjectNode request = request(session);
    request.put("last", state.path("last").asLong());
    request.set("entries", state.path("entries"));
    assertEquals("[]", SessionStates.open(request));
    return opened;
  }

  private JsonNode changes(String session, long since) throws Exception {
    return JSON.readTree(SessionStates.changes(request(session).put("since", since)));
  }

  /** Restores the session on the other server. */
  private SparkSession move() throws Exception {
    return open(other, changes(one, 0));
  }

  private static String rows(SparkSession session, String sql) {
    return session.sql(sql).collectAsList().stream().map(Object::toString).collect(Collectors.joining());
  }

  /** Does what a client's command does, and what Libra does after each statement. */
  private void createView(SparkSession session, String name, String sql) throws Exception {
    Relation input = Relation.newBuilder().setSql(SQL.newBuilder().setQuery(sql)).build();
    Command.Builder command = Command.newBuilder();
    command.getCreateDataframeViewBuilder().setName(name).setReplace(true).setInput(input);
    ExecutePlanRequest.Builder request = ExecutePlanRequest.newBuilder().setSessionId(one);
    request.getUserContextBuilder().setUserId("ann");
    request.getPlanBuilder().setCommand(command);
    SessionStates.note(request.build());
    session.sql(sql).createOrReplaceTempView(name);
    changes(one, 0);
  }

  /** Libra repeats the call that opens a session if it gets no answer. Meanwhile the session may have changed. */
  @Test
  void aRepeatedOpenForgetsNothing() throws Exception {
    open(one, JSON.createObjectNode()).sql("CREATE TEMPORARY VIEW mine AS SELECT 1");
    open(one, JSON.createObjectNode());
    assertEquals("[1]", rows(move(), "SELECT * FROM mine"));
  }

  @Test
  void sqlStateIsRestored() throws Exception {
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
            "CREATE TEMPORARY VIEW top AS SELECT n + 1 AS m, current_schema() AS s, price AS p FROM base",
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
    assertEquals("[11,sales,1.50,Asia/Tokyo,sales]", rows(moved, "SELECT *, current_timezone(), current_schema() FROM top"));
  }

  @Test
  void viewsOfDataFramesAndFilesAreRestored(@TempDir Path folder) throws Exception {
    SparkSession session = open(one, JSON.createObjectNode());
    Files.writeString(folder.resolve("a.csv"), "x\n7\n");
    session.sql("CREATE TEMPORARY VIEW v AS SELECT 1 AS x");
    changes(one, 0);
    createView(session, "frame", "SELECT x + 1 AS y FROM v");
    // The frame has the old rows.
    session.sql("CREATE OR REPLACE TEMPORARY VIEW v AS SELECT 100 AS x");
    String files = "CREATE TEMPORARY VIEW files USING csv OPTIONS (path '" + folder + "', header 'true')";
    ExecutePlanRequest.Builder request = ExecutePlanRequest.newBuilder().setSessionId(one);
    request.getUserContextBuilder().setUserId("ann");
    request.getPlanBuilder().getRootBuilder().getSqlBuilder().setQuery(files);
    SessionStates.note(request.build());
    session.sql(files);
    SparkSession moved = move();
    assertEquals("[2]", rows(session, "SELECT * FROM frame"));
    assertEquals("[2]", rows(moved, "SELECT * FROM frame"));
    assertEquals("[100]", rows(moved, "SELECT * FROM v"));
    assertEquals("[7]", rows(moved, "SELECT * FROM files"));
  }

  @Test
  void secretsLeaveTheServerEncrypted() throws Exception {
    SparkSession session = open(one, JSON.createObjectNode());
    session.sql("SET my.store.password=open-sesame");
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
  void changesAreNumbered() throws Exception {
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
  void whatCannotBeKeptIsNamed() throws Exception {
    SparkSession session = open(one, JSON.createObjectNode());
    session.range(3).createOrReplaceTempView("unseen");
    JsonNode entry = changes(one, 0).path("entries").get(0);
    assertEquals("lost", entry.path("kind").asText());
    assertTrue(entry.path("name").asText().equals("view unseen"), entry.toString());
    session.sql("DROP VIEW unseen");
    assertEquals("[]", changes(one, 0).path("entries").toString());
  }

  @Test
  void aViewThatCannotBeKeptDoesNotComeBackInItsOldForm() throws Exception {
    SparkSession session = open(one, JSON.createObjectNode());
    session.sql("CREATE TEMPORARY VIEW v AS SELECT 1");
    changes(one, 0);
    session.range(3).createOrReplaceTempView("v");
    JsonNode entries = changes(one, 0).path("entries");
    assertEquals(List.of("lost"), entries.findValuesAsText("kind"));
  }

  @Test
  void uploadsBeyondTheLimitAreNamed(@TempDir Path folder) throws Exception {
    open(one, JSON.createObjectNode());
    SparkEnv.get().conf().set("spark.libra.uploads.maxPerSession", "15");
    try {
      upload(folder, "files/first");
      upload(folder, "files/second");
    } finally {
      SparkEnv.get().conf().remove("spark.libra.uploads.maxPerSession");
    }
    assertEquals(List.of("upload", "lost"), changes(one, 0).path("entries").findValuesAsText("kind"));
  }

  @Test
  void theLastOfASessionAndItsCloneDeletesTheirUploads(@TempDir Path folder) throws Exception {
    open(one, JSON.createObjectNode());
    upload(folder, "files/rows");
    JsonNode entries = changes(one, 0).path("entries");
    SessionKey key = new SessionKey("ann", one);
    SessionSecrets secrets = new SessionSecrets(SparkConnectService$.MODULE$.sessionManager().getIsolatedSessionIfPresent(key).get());
    String stored = JSON.readTree(secrets.reveal(entries.get(0).path("value").asText())).path("file").asText();
    Path file = Path.of(new org.apache.hadoop.fs.Path(stored).toUri().getPath());
    SparkConnectService$.MODULE$.sessionManager().getOrCreateIsolatedSession(new SessionKey("ann", other), Option.empty());
    assertEquals("[]", SessionStates.open(request(other).put("isClone", true).set("entries", entries)));
    release(one);
    release(one);
    assertTrue(Files.exists(file));
    release(other);
    assertFalse(Files.exists(file) || Files.exists(Path.of(file + ".shared")));
  }

  private static void release(String session) {
    ReleaseSessionRequest.Builder request = ReleaseSessionRequest.newBuilder().setSessionId(session);
    request.getUserContextBuilder().setUserId("ann");
    SessionStates.note(request.build());
  }

  /** Uploads ten bytes. */
  private void upload(Path folder, String name) throws Exception {
    AddArtifactsRequest.Builder request = AddArtifactsRequest.newBuilder().setSessionId(one);
    request.getUserContextBuilder().setUserId("ann");
    request.getBeginChunkBuilder().setName(name);
    SessionStates.note(request.build());
    Path file = Files.writeString(folder.resolve("data"), "0123456789");
    SparkConnectService$.MODULE$
        .sessionManager()
        .getOrCreateIsolatedSession(new SessionKey("ann", one), Option.empty())
        .addArtifact(Path.of(name), file, Option.empty());
    changes(one, 0);
  }
}
