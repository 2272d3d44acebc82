package org.libra.spark;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import org.apache.commons.lang3.SerializationUtils;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.nodes.NullOnError;

/** What depends on the internals of each Spark. The scenario {@code policies} has the rest. */
class PoliciesTest {
  private static ServerWithRights server;
  private static ServerWithRights.Session admin;
  private static ServerWithRights.Session bob;

  @BeforeAll
  static void start(@TempDir Path warehouse) {
    server = new ServerWithRights(warehouse);
    admin = server.session("admin");
    bob = server.session("bob");
    admin.run(
        "CREATE TABLE acl USING parquet AS SELECT 'bob' usr, 'eu' region",
        "CREATE TABLE pay USING parquet PARTITIONED BY (dt) AS SELECT * FROM VALUES"
            + " (1, 'eu', '7', 'SECRET', named_struct('a', 1, 'b', 2), 'd1'),"
            + " (2, 'eu', '8', '15', NULL, 'd2'), (3, 'us', 'SECRET', '25', NULL, 'SECRET')"
            + " v(id, region, note, pin, pair, dt)");
    server.grant("SELECT", "default.pay", "bob");
    server.grant("MODIFY", "default.pay", "bob");
    server.addPolicy(
        "default.pay", "", "region IN (SELECT region FROM acl WHERE usr = current_user())");
    server.addPolicy("default.pay", "", "is_member('nobody') OR id > 0");
    server.addPolicy("default.pay", "pin", "CAST(pin AS INT) - CAST(pin AS INT) % 10");
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  @Test
  void noErrorPrintsAHiddenValue() {
    assertEquals("[1,null][2,10]", bob.run("SELECT id, pin FROM pay WHERE CAST(note AS INT) > 0"));
  }

  @Test
  void aRecursiveQueryHasThePoliciesOnce() {
    assertEquals(
        "[0][1][2]",
        bob.run(
            "WITH RECURSIVE r(i) AS (SELECT 0 UNION ALL SELECT id FROM r JOIN pay ON id = i + 1)"
                + " SELECT * FROM r"));
  }

  @Test
  void cacheEntriesKeepThePoliciesOfTheirUsers() {
    admin.run("CACHE TABLE pay");
    bob.run(
        "CACHE TABLE pay", "INSERT INTO pay SELECT * FROM pay WHERE id = 99", "REFRESH TABLE pay");
    assertEquals("[1][2]", bob.run("SELECT id FROM pay"));
    assertEquals("[1][2][3]", admin.run("SELECT id FROM pay"));
    admin.run("CLEAR CACHE");
  }

  @Test
  void partitionsAndFieldsArePrunedButExplainShowsNoFiles() {
    String query = "SELECT pair.a FROM pay WHERE dt = 'd1'";
    String plan = bob.as(() -> bob.spark().sql(query).queryExecution().executedPlan().toString());
    assertTrue(
        plan.contains("= d1)], PushedFilters") && plan.contains("pair:struct<a:int>>"), plan);
    String shown = bob.run("EXPLAIN SELECT * FROM pay WHERE dt < 'a'");
    assertTrue(shown.contains("Scan spark_catalog.default.pay") && !shown.contains("file:"), shown);
    assertTrue(bob.attempt("EXPLAIN COST SELECT * FROM pay").startsWith("ERROR"));
  }

  @Test
  void aFilterComparesCharColumnsWithTheirPadding() {
    admin.run(
        "CREATE TABLE padded (id INT, region CHAR(5)) USING parquet",
        "INSERT INTO padded VALUES (1, 'eu'), (2, 'us')");
    server.grant("SELECT", "default.padded", "bob");
    server.addPolicy("default.padded", "", "region <> 'us'");
    assertEquals("[1,eu   ]", bob.run("SELECT * FROM padded"));
  }

  @Test
  void aReaderCannotMakeTheTableOfAFilterLookEmpty() {
    String key = "spark.sql.files.ignoreCorruptFiles";
    String refusal = server.session("bob").attempt("SET " + key + " = true", "SELECT id FROM pay");
    assertTrue(refusal.contains(ServerWithRights.DENIED) && refusal.contains(key), refusal);
  }

  @Test
  void aViewMayUseIsMember() {
    admin.run("CREATE VIEW membership AS SELECT is_member('nobody') AS answer");
    assertEquals("[false]", admin.run("SELECT * FROM membership"));
  }

  @Test
  void executorsNeedNoClassOfThePlugIn() {
    byte[] bytes = SerializationUtils.serialize(new NullOnError(Literal.TrueLiteral()));
    assertFalse(new String(bytes, ISO_8859_1).contains("libra"));
  }
}
