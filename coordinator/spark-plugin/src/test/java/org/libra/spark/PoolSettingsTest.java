package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.UUID;
import org.apache.commons.lang3.StringUtils;
import org.apache.spark.connect.proto.CloneSessionRequest;
import org.apache.spark.connect.proto.SparkConnectServiceGrpc;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.libra.spark.ConnectServer.Client;
import org.libra.spark.common.DriverContext;
import org.libra.spark.protocol.Protocol;
import org.libra.spark.protocol.SessionMessages.ChangesRequest;
import org.libra.spark.protocol.SessionMessages.Entry;
import org.libra.spark.protocol.SessionMessages.RestoreRequest;
import org.libra.spark.protocol.SessionMessages.SettingsOfPool;
import org.libra.spark.session.SessionStates;
import org.libra.spark.session.settings.PoolSettings;
import org.sparkproject.connect.grpc.ClientInterceptors;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.stub.MetadataUtils;

/** A session has the settings of the pool that its request names, and cannot change locked ones. */
class PoolSettingsTest {
  private static final String ZONE = "spark.sql.session.timeZone";
  private static final String RECORD = "spark.sql.columnNameOfCorruptRecord";
  private static final String HOUR = "hour(timestamp_seconds(0))";
  private static final SettingsOfPool TOKYO = pool(Map.of(ZONE, "Asia/Tokyo", "team.a", "1"));
  private static final SettingsOfPool LIMA = pool(Map.of(ZONE, "America/Lima"));
  private static final SettingsOfPool LOCKED =
      pool(
          TOKYO.config(),
          ZONE,
          "team.*",
          "spark.sql.shuffle.partitions",
          "mapreduce.job.name",
          "spark.sql.adaptive.advisoryPartitionSizeInBytes");

  @TempDir static Path directory;
  static ConnectServer server;

  @BeforeAll
  static void start() {
    server = new ConnectServer(directory, Map.of(ZONE, "UTC"));
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  @ParameterizedTest
  @ValueSource(strings = {"eve", "admin"})
  void noStatementOrCallChangesALockedSetting(String user) {
    Client client = in(LOCKED, open(user, List.of()));
    for (String sql :
        List.of(
            "SET " + ZONE + " = UTC",
            "SET `" + ZONE + "` = UTC",
            "SET hivevar:" + ZONE + " = UTC",
            "SET TIME ZONE 'UTC'",
            "SET TIME ZONE INTERVAL 1 HOUR",
            "EXECUTE IMMEDIATE 'SET TIME ZONE INTERVAL 2 HOURS'",
            "BEGIN EXECUTE IMMEDIATE 'SET team' || '.a = 2'; END",
            "SET TEAM.b = 1",
            "SET mapred.reduce.tasks = 77",
            "SET mapred.job.name = mine",
            "SET spark.sql.adaptive.shuffle.targetPostShuffleInputSize = 1m")) {
      String answer = client.sql(sql);
      assertTrue(answer.contains("The pool sales locks"), sql + ": " + answer);
    }
    assertTrue(client.config(set(ZONE, "UTC")).contains("The pool sales locks"));
    assertTrue(client.sql("SET " + PoolSettings.ID_KEY + " = none").startsWith("ERROR"));
    assertTrue(client.config(unset(PoolSettings.ID_KEY)).startsWith("ERROR"));
    for (String sql :
        List.of(
            "SET TIME ZONE 'Asia/Tokyo'", "RESET " + ZONE, "RESET", "EXECUTE IMMEDIATE 'RESET'")) {
      run(client, sql);
      assertEquals("Asia/Tokyo", stored(client, ZONE), sql);
    }
    client.config(unset(ZONE));
    assertEquals("Asia/Tokyo", stored(client, ZONE));
  }

  @Test
  void resetAndUnsetReturnToTheValueOfThePool() {
    Client ann = in(TOKYO, open("ann", List.of()));
    for (Runnable reset :
        List.<Runnable>of(
            () -> run(ann, "RESET"),
            () -> run(ann, "RESET " + ZONE),
            () -> ann.config(unset(ZONE)))) {
      ann.config(set(ZONE, "UTC"));
      assertEquals("UTC", valueOf(ann, ZONE));
      reset.run();
      assertEquals("Asia/Tokyo", stored(ann, ZONE));
    }
  }

  @Test
  void aChangeOfThePoolReachesAnOpenSessionAndIsNotPartOfItsState() {
    Client ann = open("ann", List.of());
    assertEquals("Asia/Tokyo", valueOf(in(TOKYO, ann), ZONE));
    assertTrue(in(TOKYO, ann).sql("SET TIME ZONE 'Mars'").startsWith("ERROR"));
    assertEquals("America/Lima", valueOf(in(LIMA, ann), ZONE));
    assertEquals(null, stored(ann, "team.a"));
    assertEquals(List.of(), stateOf(ann));
    assertEquals("UTC", valueOf(in(null, ann), ZONE));
  }

  @Test
  void aNewLockCoversEarlierValuesAlsoInACloneAndAfterARestore() {
    Client eve = open("admin", List.of());
    run(eve, "SET TIME ZONE 'UTC'", "SET team.b = mine", "EXPLAIN RESET team.b");
    valueOf(in(LOCKED, eve), ZONE);
    for (Client it : List.of(eve, cloneOf(eve), open("admin", stateOf(eve)))) {
      assertEquals("Asia/Tokyo", valueOf(in(LOCKED, it), ZONE));
      assertEquals(null, stored(it, "team.b"));
      assertEquals("UTC", valueOf(in(LIMA, it), ZONE));
      assertEquals("mine", stored(it, "team.b"));
      assertEquals(null, stored(it, "team.a"));
    }
  }

  @ParameterizedTest
  @ValueSource(strings = {"ann", "admin"})
  void aKeyThatWasResetFollowsThePoolAlsoAfterARestore(String user) {
    Client client = open(user, List.of());
    run(client, "SET TIME ZONE 'UTC'", "SET team.a = 2");
    assertEquals(2, stateOf(client).size());
    run(client, "RESET");
    for (Client it : List.of(client, open(user, stateOf(client)))) {
      assertEquals("Asia/Tokyo", valueOf(in(TOKYO, it), ZONE));
      assertEquals("1", stored(it, "team.a"));
    }
  }

  @Test
  void aValueThatOnlyAdministratorsMaySetCountsOnlyForItsPool() {
    run(open("admin", List.of()), "CREATE VIEW one AS SELECT 1 AS id");
    server.spark.grant("SELECT", "", "everyone");
    run(in(pool(Map.of(RECORD, "bad")), open("ann", List.of())), "DESCRIBE one");
    String answer = in(TOKYO, open("eve", List.of())).sql("SET " + RECORD + " = bad");
    assertTrue(answer.contains("LIBRA_PERMISSION_DENIED"), answer);
  }

  @Test
  void aUsersOwnViewsAndFunctionsStoreTheLockedValue() {
    Client client = in(LOCKED, open("admin", List.of()));
    String stored = "'view.sqlConfig." + ZONE + "'";
    run(
        client,
        "CREATE VIEW own TBLPROPERTIES (" + stored + " = 'UTC') AS SELECT " + HOUR + " AS h",
        "CREATE FUNCTION own_hour() RETURN " + HOUR,
        "CREATE TEMP FUNCTION temporary_hour() RETURN " + HOUR);
    for (String sql :
        List.of(
            "ALTER VIEW own SET TBLPROPERTIES (" + stored + " = 'UTC')",
            "ALTER VIEW own UNSET TBLPROPERTIES (" + stored + ")")) {
      String answer = client.sql(sql);
      assertTrue(answer.contains("The pool sales locks"), sql + ": " + answer);
    }
    assertEquals("9 9 9", valuesOf(client, "h, own_hour(), temporary_hour()", "own"));
  }

  @Test
  void viewsAndFunctionsKeepTheSettingsWithWhichTheyWereCreated() {
    Client client = open("admin", List.of());
    run(
        in(LIMA, client),
        "CREATE VIEW of_lima AS SELECT " + HOUR + " AS h",
        "CREATE FUNCTION lima_hour() RETURN " + HOUR,
        "CREATE TEMP FUNCTION earlier_hour() RETURN " + HOUR);
    assertEquals(
        "9 19 19 19",
        valuesOf(in(LOCKED, client), HOUR + ", h, lima_hour(), earlier_hour()", "of_lima"));
  }

  @Test
  void aLockDoesNotCoverOptionsAndHints(@TempDir Path files) throws IOException {
    Files.writeString(files.resolve("in.csv"), "1970-01-01 00:00:00");
    Client client = in(LOCKED, open("admin", List.of()));
    String create = "CREATE %s (t TIMESTAMP) USING csv OPTIONS (path '%s/in.csv', timeZone 'UTC')";
    run(
        client,
        create.formatted("TABLE in_utc", files),
        create.formatted("TEMP VIEW read_in_utc", files),
        "INSERT OVERWRITE DIRECTORY '%s/out' USING csv OPTIONS (timeZone 'UTC') TABLE in_utc"
            .formatted(files));
    assertEquals("0", valuesOf(client, "unix_seconds(t)", "in_utc"));
    assertEquals("0", valuesOf(client, "unix_seconds(t)", "read_in_utc"));
    assertEquals("1970-01-01T00:00:00.000Z", valuesOf(client, "value", "text.`" + files + "/out`"));
    String plan = client.sql("EXPLAIN SELECT /*+ REPARTITION(7, id) */ * FROM range(9)");
    assertTrue(plan.matches("(?s).*hashpartitioning\\(id#\\w+, 7\\).*"), plan);
  }

  /** Returns the values of these expressions in a source's only row, with spaces between them. */
  private static String valuesOf(Client client, String expressions, String source) {
    String answer =
        client.sql(
            "SELECT concat('<<', concat_ws(' ', %s), '>>') AS v FROM %s"
                .formatted(expressions, source));
    return Objects.requireNonNullElse(StringUtils.substringBetween(answer, "<<", ">>"), answer);
  }

  @Test
  void aLockOutlastsManyLaterVersions() {
    Client withoutHeader = open("eve", List.of());
    run(in(LOCKED, withoutHeader), "SET other = 1");
    for (int i = 0; i < 2_000; i++) {
      PoolSettings.store(pool(Map.of()));
    }
    assertTrue(withoutHeader.config(set(ZONE, "UTC")).contains("The pool sales locks"));
  }

  @Test
  void staticKeysAndInvalidValuesAreNamed() {
    var invalid = pool(Map.of(ZONE, "Mars", "spark.sql.extensions", "a.B", "team.a", "1"));
    assertEquals(Set.of(ZONE, "spark.sql.extensions"), PoolSettings.store(invalid).keySet());
    assertTrue(in(invalid, open("ann", List.of())).sql("SELECT 1").contains("UNAVAILABLE"));
  }

  private static SettingsOfPool pool(Map<String, String> config, String... locked) {
    return new SettingsOfPool(UUID.randomUUID().toString(), "sales", config, List.of(locked));
  }

  /** Returns a client of the same session, whose requests name these settings, or none. */
  private static Client in(SettingsOfPool pool, Client client) {
    Metadata headers = new Metadata();
    headers.put(Protocol.POOL_SETTINGS_HEADER, pool == null ? "none" : pool.id());
    if (pool != null) {
      PoolSettings.store(pool);
    }
    return new Client(
        ClientInterceptors.intercept(
            client.channel(), MetadataUtils.newAttachHeadersInterceptor(headers)),
        client.session());
  }

  private static Client open(String user, List<Entry> state) {
    Client client = server.client(user);
    client.analyze("spark_version {}");
    var request = new RestoreRequest("u", client.session(), "", false, 100, state, null);
    assertEquals(List.of(), SessionStates.restoreAndTrack(request, () -> "").notRestored());
    return client;
  }

  private static Client cloneOf(Client original) {
    Client clone = new Client(original.channel(), UUID.randomUUID().toString());
    var request =
        CloneSessionRequest.newBuilder()
            .setSessionId(original.session())
            .setNewSessionId(clone.session());
    request.getUserContextBuilder().setUserId("u");
    SparkConnectServiceGrpc.newBlockingStub(original.channel()).cloneSession(request.build());
    return clone;
  }

  private static List<Entry> stateOf(Client client) {
    return SessionStates.changes(new ChangesRequest("u", client.session(), 0, null)).entries();
  }

  private static void run(Client client, String... statements) {
    for (String sql : statements) {
      String answer = client.sql(sql);
      assertFalse(answer.startsWith("ERROR"), sql + ": " + answer);
    }
  }

  private static String set(String key, String value) {
    return "set { pairs { key: '%s' value: '%s' } }".formatted(key, value);
  }

  private static String unset(String key) {
    return "unset { keys: '%s' }".formatted(key);
  }

  /** Returns the value that the client's next request finds. */
  private static String valueOf(Client client, String key) {
    client.analyze("spark_version {}");
    return stored(client, key);
  }

  private static String stored(Client client, String key) {
    return DriverContext.connectSession("u", client.session())
        .session()
        .sessionState()
        .conf()
        .settings()
        .get(key);
  }
}
