package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Function;
import org.apache.spark.sql.Encoders;
import org.apache.spark.sql.classic.Dataset;
import org.apache.spark.sql.classic.SparkSession;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.authorization.privileges.PrivilegeCheck;
import org.libra.spark.request.Caller;
import org.libra.spark.session.GlobalTempViewsByUser;

/** A global temporary view belongs to its creator. Ann creates views, and Bob is hostile. */
class GlobalTempViewsTest {
  private static final String NOT_FOUND = "TABLE_OR_VIEW_NOT_FOUND";
  private static final String CREATE = "CREATE GLOBAL TEMP VIEW seed AS SELECT 'secret' AS hidden";
  private static final String READ = "SELECT * FROM global_temp.seed";

  private static ConnectServer connect;
  private static ServerWithAuthorization server;

  private final Session ann = server.session("ann");
  private final Session bob = server.session("bob");
  private final Session admin = server.session("admin");

  @BeforeAll
  static void start(@TempDir Path warehouse) {
    connect = new ConnectServer(warehouse, Map.of());
    server = connect.spark;
    server
        .session("admin")
        .run(
            "CREATE TABLE pay USING parquet AS SELECT 'secret' AS hidden",
            "CREATE VIEW public AS SELECT 1 AS id");
    server.grant("SELECT", "default.pay", "ann");
    server.grant("SELECT", "default.public", "everyone");
  }

  @AfterEach
  void dropViews() {
    admin.spark().sharedState().globalTempViewManager().clear();
  }

  @AfterAll
  static void stop() {
    connect.close();
  }

  private static void assertHas(String part, String text) {
    assertTrue(text.contains(part), text);
  }

  @Test
  void allSessionsOfTheCreatorReadAViewAndNoOtherUserDoes() {
    List<Function<SparkSession, Dataset<?>>> sources =
        List.of(
            spark -> spark.createDataset(List.of("secret"), Encoders.STRING()),
            spark -> spark.table("pay").localCheckpoint(),
            spark -> spark.table("pay").persist(),
            spark -> spark.sql("SELECT 'secret' FROM public"));
    for (var source : sources) {
      ann.as(
          () -> {
            source.apply(ann.spark()).createOrReplaceGlobalTempView("seed");
            return null;
          });
      assertEquals("[secret]", server.session("ann").run(READ));
      assertHas(NOT_FOUND, bob.attempt(READ));
      assertHas(NOT_FOUND, new Session("bob", ann.spark()).attempt(READ));
    }
    admin.run("CLEAR CACHE");
  }

  @Test
  void anotherUserGetsTheSameAnswersAsWithoutTheView() {
    List<String> statements =
        List.of(
            "SELECT (SELECT max(hidden) FROM GLOBAL_TEMP.SEED)",
            "SELECT hiden FROM IDENTIFIER('global_temp.' || 'seed')",
            "CREATE TEMP VIEW mine AS " + READ,
            "EXPLAIN EXTENDED " + READ,
            "DESCRIBE EXTENDED global_temp.seed",
            "SHOW COLUMNS IN seed FROM global_temp",
            "SHOW CREATE TABLE global_temp.seed",
            "SHOW TBLPROPERTIES global_temp.seed",
            "SHOW TABLES IN global_temp",
            "EXECUTE IMMEDIATE 'SHOW VIEWS IN global_temp'",
            "SHOW TABLE EXTENDED IN global_temp LIKE '*'",
            "SHOW JDBC METADATA {\"what\": \"tables\"}",
            "SHOW JDBC METADATA {\"what\": \"columns\", \"schema\": \"global_temp\"}",
            "SHOW JDBC METADATA {\"what\": \"current-names\"}",
            "CACHE TABLE global_temp.seed",
            "UNCACHE TABLE global_temp.seed",
            "REFRESH TABLE global_temp.seed",
            "ANALYZE TABLE global_temp.seed COMPUTE STATISTICS FOR ALL COLUMNS",
            "ALTER VIEW global_temp.seed AS SELECT 1",
            "ALTER VIEW global_temp.seed RENAME TO global_temp.stolen",
            "DROP VIEW global_temp.seed",
            "DROP TABLE IF EXISTS global_temp.seed");
    List<String> calls =
        List.of(
            "list_tables { db_name: 'global_temp' }",
            "list_columns { table_name: 'global_temp.seed' }",
            "get_table { table_name: 'global_temp.seed' }",
            "table_exists { table_name: 'global_temp.seed' }",
            "is_cached { table_name: 'global_temp.seed' }",
            "drop_global_temp_view { view_name: 'seed' }");
    ConnectServer.Client client = connect.client("bob");
    Function<String, String> call = it -> client.execute("root { catalog {" + it + "} }");
    List<String> answers = statements.stream().map(this::answerToBob).toList();
    List<String> results = calls.stream().map(call).toList();

    ann.run(CREATE, "CACHE TABLE global_temp.seed");
    for (int i = 0; i < statements.size(); i++) {
      assertEquals(answers.get(i), answerToBob(statements.get(i)), statements.get(i));
    }
    assertEquals(results, calls.stream().map(call).toList());

    assertEquals("[secret]", ann.run(READ));
    assertTrue(ann.as(() -> ann.spark().catalog().isCached("global_temp.seed")));
    assertHas("seed", connect.client("ann").execute("root { catalog {" + calls.get(0) + "} }"));
    assertHas("hidden", ann.run(statements.get(12)));
    ann.run("DROP VIEW global_temp.seed");
  }

  /** Returns the rows or the error, without the ids that Spark takes from a counter. */
  private String answerToBob(String sql) {
    return bob.attempt(sql).replaceAll("#\\d+", "#");
  }

  @Test
  void eachUserHasTheirOwnNames() {
    ann.run(CREATE, "CREATE GLOBAL TEMP VIEW above AS " + READ);
    bob.run("CREATE GLOBAL TEMP VIEW seed AS SELECT 'of bob'");
    assertHas("ALREADY_EXISTS", bob.attempt(CREATE));
    assertEquals(
        "[new]",
        bob.run(
            "CREATE OR REPLACE GLOBAL TEMP VIEW SEED AS SELECT 'replaced' AS hidden",
            "ALTER VIEW global_temp.seed AS SELECT 'new' AS hidden",
            READ));
    assertEquals("[secret]", ann.run("TABLE global_temp.above"));
    bob.run("ALTER VIEW global_temp.seed RENAME TO global_temp.above");
    assertHas(
        "ALREADY_EXISTS", ann.attempt("ALTER VIEW global_temp.seed RENAME TO global_temp.above"));
    assertEquals("[global_temp,above,true]", bob.run("SHOW VIEWS IN global_temp"));
    bob.run("DROP VIEW global_temp.above");
    assertEquals("[secret]", ann.run("TABLE global_temp.above"));
    assertEquals(Set.of("above", "seed"), GlobalTempViewsByUser.namesCreatedIn(ann.spark()));
    assertEquals(Set.of(), GlobalTempViewsByUser.namesCreatedIn(bob.spark()));
  }

  @Test
  void anAdministratorSeesAllViewsButPrefersTheirOwn() {
    ann.run(CREATE);
    assertEquals("[secret]", admin.run(READ));
    assertEquals("[own]", admin.run("CREATE GLOBAL TEMP VIEW seed AS SELECT 'own'", READ));
    assertEquals("[secret]", ann.run(READ));
    admin.run("DROP VIEW global_temp.seed", "DROP VIEW global_temp.seed");
    assertHas(NOT_FOUND, ann.attempt(READ));
  }

  @Test
  void theResultCacheGivesNoOtherUserTheRowsOfAView() {
    ann.run("CREATE GLOBAL TEMP VIEW seed AS TABLE pay");
    var first = CountedQuery.cached(connect.client("ann"), READ, true).report();
    assertHas("global temporary view", first.entryTerms().refusal());
    assertTrue(CountedQuery.cached(connect.client("ann"), READ, first.key()).report().isSkipped());
    Executable ofBob = () -> CountedQuery.cached(connect.client("bob"), READ, first.key());
    assertHas(NOT_FOUND, assertThrows(Exception.class, ofBob).getMessage());
  }

  @Test
  void theRestorationOfASessionSeesNoView() {
    ann.run(CREATE);
    assertFalse(
        Caller.SESSION_RESTORER.call(
            () -> bob.spark().sessionState().catalog().getGlobalTempView("seed").isDefined()));
  }

  @Test
  void aViewCannotUseThePrivilegesOfTheAdministratorWhoReadsIt() {
    server.inMode("OFF", () -> bob.run("CREATE GLOBAL TEMP VIEW seed AS TABLE pay"));
    assertHas("bob, who owns a view", admin.attempt(READ));
  }

  @Test
  void usersShareViewsUntilAuthorizationIsOn() {
    server.inMode("OFF", () -> ann.run(CREATE));
    Dataset<?> kept = server.inMode("OFF", () -> bob.as(() -> bob.spark().sql(READ)));
    assertHas("ALREADY_EXISTS", server.inMode("OFF", () -> bob.attempt(CREATE)));
    Session reader = bob.withReadOnlyToken();
    assertEquals("[secret]", server.inMode("OFF", () -> reader.run(READ)));
    assertHas(
        "which ann has created",
        server.inMode("OFF", () -> reader.attempt("DROP VIEW global_temp.seed")));

    String refusal = "bob may not read the global temporary view seed, which ann has created";
    assertEquals("[secret]", server.inMode("REPORT", () -> bob.run(READ)));
    assertHas(refusal, PrivilegeCheck.reportedWithoutGrant().toString());

    assertEquals("[secret]", ann.run(READ));
    assertHas(NOT_FOUND, bob.attempt(READ));
    assertHas(refusal, assertThrows(Exception.class, () -> bob.as(kept::collect)).getMessage());
  }
}
