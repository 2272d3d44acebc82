package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import java.util.function.Predicate;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeEach;
import org.libra.spark.ServerWithAuthorization.Session;

/**
 * Alice's tables {@code pay}, {@code acl} and {@code vault}, which each test gets anew. Bob reads
 * {@code pay}.
 */
abstract class PolicyFixture {
  static final String MAPPED = "region IN (SELECT region FROM acl WHERE usr = current_user())";
  static final String IDS = "SELECT id FROM pay";

  static ServerWithAuthorization server;
  private static int schemas;
  private static Path files;

  String schema;
  Session alice;
  Session bob;
  Session eve;

  static void start(Path warehouse, Map<String, String> more) {
    Map<String, String> settings = new HashMap<>(more);
    settings.put("spark.sql.session.timeZone", "UTC");
    settings.put("spark.sql.codegen.wholeStage", "false");
    settings.put("spark.sql.codegen.factoryMode", "NO_CODEGEN");
    server = new ServerWithAuthorization(warehouse, settings);
    server.grant("PATH", "file:" + warehouse, "alice");
    files = warehouse.resolve("files");
    Map.of(
            "pay",
                "(1, 'eu', '11', 1.5, TIMESTAMP_NTZ '2026-01-01', struct(1 AS a),"
                    + " parse_json('{\"k\":1}')), (2, 'us', 'SECRET', 2.5, TIMESTAMP_NTZ"
                    + " '2026-01-02 06:00', struct(NULL AS a), parse_json('{\"k\":\"SECRET\"}'))"
                    + " t(id, region, ssn, d, ts, st, v)",
            "acl", "('bob', 'eu'), ('eve', 'eu'), ('eve', 'us') t(usr, region)",
            "vault", "(1, '7'), (2, 'SECRET') t(vid, clear)")
        .forEach(
            (table, rows) ->
                server
                    .session("admin")
                    .run(
                        "INSERT OVERWRITE DIRECTORY '%s' USING parquet SELECT * FROM VALUES %s"
                            .formatted(files.resolve(table), rows)));
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  @BeforeEach
  void createTables() {
    schema = "s" + schemas++;
    server.session("admin").run("CREATE SCHEMA " + schema);
    server.grant("CREATE", schema, "everyone");
    alice = session("alice");
    bob = session("bob");
    eve = session("eve");
    recreate(
        "pay",
        "id INT, region STRING, ssn STRING, d DECIMAL(2, 1), ts TIMESTAMP_NTZ, st STRUCT<a INT>, v"
            + " VARIANT");
    recreate("acl", "usr STRING, region STRING");
    recreate("vault", "vid INT, clear STRING");
    server.grant("SELECT", schema + ".pay", "bob");
  }

  Session session(String user) {
    Session session = server.session(user);
    session.run("USE " + schema);
    return session;
  }

  void recreate(String table, String columns) {
    alice.run(
        "DROP TABLE IF EXISTS " + table,
        "CREATE TABLE %s (%s) USING parquet LOCATION 'file:%s'"
            .formatted(table, columns, files.resolve(table)));
  }

  void filter(String condition) {
    alice.run("CREATE OR REPLACE POLICY f ON pay ROW FILTER (" + condition + ")");
  }

  void mask(String value) {
    alice.run("CREATE OR REPLACE POLICY m ON pay COLUMN MASK ssn USING (" + value + ")");
  }

  /** The lookup table has the ids 1 and 2 in its column vid. */
  static void assertPolicyIgnoresCacheOf(
      Session owner, Session reader, String table, String lookup) {
    owner.run(
        "GRANT SELECT ON %s TO bob".formatted(lookup),
        "CREATE OR REPLACE POLICY f ON %s ROW FILTER (id IN (SELECT vid - 1 FROM %s))"
            .formatted(table, lookup));
    reader.run("CACHE TABLE " + lookup);
    Predicate<String> usesCache =
        name ->
            reader
                .as(() -> reader.spark().table(name).queryExecution().optimizedPlan().toString())
                .contains("InMemoryRelation");
    assertTrue(usesCache.test(lookup), lookup);
    assertFalse(usesCache.test(table), lookup);
    assertEquals("[1]", reader.run("SELECT id FROM " + table));
    reader.run("UNCACHE TABLE " + lookup);
  }

  static void assertHas(String text, String... words) {
    for (String word : words) {
      assertTrue(text.contains(word), word + " is not in: " + text);
    }
  }

  static void assertDenied(String outcome, String reason) {
    assertHas(outcome, ServerWithAuthorization.DENIED, reason);
    assertFalse(outcome.contains("SECRET"), outcome);
  }
}
