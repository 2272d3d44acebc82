package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.libra.spark.ServerWithAuthorization.DENIED;

import java.nio.file.Path;
import java.util.List;
import java.util.Set;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIf;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.authorization.privileges.PrivilegeCheck;
import org.libra.spark.authorization.privileges.RequiredPrivileges;
import org.libra.spark.compat.SparkVersion;
import org.libra.spark.grants.Grants;
import org.libra.spark.request.Caller;

/**
 * Texts that one user writes and another one runs: views, metric views, functions. Ann owns the
 * schema {@code a} and has CODE. Bob owns the schema {@code b}, and may not read {@code a.pay}.
 */
class ViewPrivilegesTest {
  private static final String CODE = "reflect('java.lang.Math', 'abs', -1)";
  private static ServerWithAuthorization server;

  @BeforeAll
  static void start(@TempDir Path warehouse) {
    server = new ServerWithAuthorization(warehouse);
    server.grant("CREATE", "", "everyone");
    server.grant("CODE", "", "ann");
    ann()
        .run(
            "CREATE SCHEMA a",
            "CREATE TABLE a.pay USING parquet AS FROM VALUES ('x', 1, 'HIDDEN'), ('x', 2,"
                + " 'HIDDEN'), ('y', 4, 'HIDDEN') AS t(team, amount, ssn)",
            "CREATE VIEW a.hello AS SELECT upper('a') AS x");
    server.grant("SELECT", "a.hello", "bob");
    bob()
        .run(
            "CREATE SCHEMA b",
            "CREATE TABLE b.pay USING parquet AS SELECT 'of bob' AS team, 8 AS amount");
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  private static Session ann() {
    return server.session("ann");
  }

  private static Session bob() {
    return server.session("bob");
  }

  static boolean isNewerThan41() {
    return !SparkVersion.buildVersion().equals("4.1");
  }

  private static void assertDenied(String outcome, String words) {
    assertTrue(outcome.contains(DENIED) && outcome.contains(words), outcome);
  }

  private static String metricView(String name, String source, String dimension, String measure) {
    return """
    CREATE VIEW %s WITH METRICS LANGUAGE YAML AS $$
    version: 0.1
    source: %s
    dimensions:
      - name: k
        expr: %s
    measures:
      - name: n
        expr: %s
    $$\
    """
        .formatted(name, source, dimension, measure);
  }

  private static String read(String view) {
    return "SELECT k, measure(n) FROM " + view + " GROUP BY k";
  }

  @Test
  @EnabledIf("isNewerThan41")
  void theReadersSqlPathCannotOverrideFunctionsInAView() {
    Session bob = bob();
    bob.run("CREATE FUNCTION b.upper(x STRING) RETURNS STRING RETURN 'of bob'");
    assertDenied(bob.attempt("SET spark.sql.path.enabled = true"), "set spark.sql.path.enabled");
    assertEquals("[A]", bob.run("SELECT * FROM a.hello"));

    // The session has the path from before authorization was turned on.
    String[] path = {
      "SET spark.sql.path.enabled = true", "SET PATH = spark_catalog.b, system.builtin"
    };
    server.inMode("OFF", () -> bob.run(path));
    assertDenied(bob.attempt("SELECT * FROM a.hello"), "the setting spark.sql.path.enabled");
    bob.run("RESET spark.sql.path.enabled");
    assertEquals("[A]", bob.run("SELECT * FROM a.hello"));

    // The operator has enabled paths for the server.
    bob.spark().sparkContext().conf().set("spark.sql.path.enabled", "true");
    try {
      bob.run(path);
      assertDenied(bob.attempt("SELECT * FROM a.hello"), "after SET PATH");
    } finally {
      bob.spark().sparkContext().conf().remove("spark.sql.path.enabled");
    }
  }

  @Test
  void reportModeListsSettingsThatAuthorizationWouldDeny() {
    server.inMode("REPORT", () -> bob().run("SET spark.sql.columnNameOfCorruptRecord = who"));
    assertTrue(
        PrivilegeCheck.reportedWithoutGrant()
            .toString()
            .contains("bob may not set spark.sql.columnNameOfCorruptRecord"));
  }

  @Test
  void creatingAFunctionNeedsThePrivilegesThatItsBodyUses() {
    assertDenied(bob().attempt("CREATE FUNCTION b.f() RETURN " + CODE), "run code");
    assertDenied(
        bob().attempt("CREATE FUNCTION b.f() RETURNS TABLE RETURN SELECT * FROM a.pay"),
        "read spark_catalog.a.pay");
    assertEquals(
        "[8]",
        bob().run("CREATE FUNCTION b.f() RETURN SELECT max(amount) FROM b.pay", "SELECT b.f()"));
  }

  @Test
  void aDefaultExpressionCannotRunCodeAsAnotherUser() {
    for (List<String> definitionAndUse :
        List.of(
            List.of(
                "CREATE TABLE b.d (a INT, c STRING DEFAULT " + CODE + ") USING parquet",
                "INSERT INTO b.d (a) VALUES (1)"),
            List.of(
                "CREATE FUNCTION b.d(c STRING DEFAULT " + CODE + ") RETURN c", "SELECT b.d()"))) {
      bob().attempt(definitionAndUse.get(0));
      String outcome = server.session("admin").attempt(definitionAndUse.get(1));
      assertTrue(outcome.startsWith("ERROR"), definitionAndUse + ": " + outcome);
    }
  }

  @Test
  void aSchemaBelongsToItsCreatorEvenIfCreatedByDynamicSql() {
    for (String create :
        List.of(
            "CREATE SCHEMA IDENTIFIER('m' || 'ine')",
            "CREATE SCHEMA IDENTIFIER(name)",
            "EXECUTE IMMEDIATE 'CREATE SCHEMA spark_catalog.mine'")) {
      for (boolean isV1 : List.of(true, false)) {
        bob().run("SET spark.sql.legacy.useV1Command = " + isV1, "DECLARE name = 'mine'", create);
        assertDenied(ann().attempt("DROP SCHEMA IF EXISTS mine"), "manage the schema");
        bob().run("DROP SCHEMA mine");
      }
    }
  }

  @Test
  @EnabledIf("isNewerThan41")
  void creatingAMetricViewNeedsThePrivilegesOfItsDefinition() {
    assertDenied(bob().attempt(metricView("b.m", "b.pay", CODE, "count(1)")), "run code");
    assertDenied(
        bob().attempt(metricView("b.m", "a.pay", "team", "count(1)")), "read spark_catalog.a.pay");
  }

  @Test
  @EnabledIf("isNewerThan41")
  void aMetricViewCannotUseThePrivilegesOfItsReader() {
    String[] definitions = {
      metricView("b.c0", "b.pay", CODE, "count(1)"),
      metricView("b.c1", "b.pay", "team", "concat(max(team), " + CODE + ")"),
      metricView("b.c2", "SELECT * FROM VALUES (1) AS t(a)", CODE, "count(1)"),
      metricView("b.c3", "b.pay", "team", "count(1) + (SELECT max(amount) FROM a.pay)")
    };
    server.inMode("OFF", () -> bob().run(definitions));
    for (int i = 0; i < definitions.length; i++) {
      assertDenied(server.session("admin").attempt(read("b.c" + i)), "bob, who owns a view");
    }
  }

  @Test
  @EnabledIf("isNewerThan41")
  void aMetricViewNeedsSelectOnTheViewAndNotOnItsTable() {
    ann().run("USE a", metricView("a.m", "pay", "upper(team)", "sum(amount) / count(1)"));
    server.grant("SELECT", "a.pay", "carol");
    assertDenied(server.session("carol").attempt(read("a.m")), "read spark_catalog.a.m");
    server.grant("SELECT", "a.m", "bob");
    // Neither Bob's schema nor his temporary view takes the place of the source.
    Session bob = bob();
    bob.run("USE b", "CREATE TEMPORARY VIEW pay AS SELECT 'made up' AS team, 0 AS amount");
    assertEquals("[X,1.5][Y,4.0]", bob.run(read("a.m")));

    for (String sql :
        List.of(
            read("a.m") + " HAVING max(ssn) > 'A'",
            read("a.m") + " ORDER BY max(ssn)",
            read("a.m") + " HAVING max(amount) > 2",
            "SELECT k, measure(n) FROM a.m WHERE ssn > 'A' GROUP BY k",
            "SELECT max(ssn) FROM a.m",
            "SELECT max(ssn), measure(n) FROM a.m")) {
      String outcome = bob.attempt(sql);
      assertTrue(outcome.contains(DENIED) || outcome.contains("UNRESOLVED_COLUMN"), sql + outcome);
      assertFalse(outcome.contains("HIDDEN"), outcome);
    }

    for (String mode : List.of("OFF", "ON")) {
      Session ann = ann();
      ann.run("USE a");
      Set<String> tables =
          server.inMode(
              mode,
              () ->
                  ann.as(
                      () -> {
                        RequiredPrivileges needs =
                            new RequiredPrivileges(ann.spark(), Grants.current());
                        needs.add(
                            ann.spark().sql(read("m")).queryExecution().analyzed(),
                            Caller.current());
                        return Set.copyOf(needs.lineage().attempted().reads());
                      }));
      assertEquals(Set.of("spark_catalog.a.m", "spark_catalog.a.pay"), tables, mode);
    }
  }

  /** With authorization off, the plug-in leaves metric views to Spark. */
  @Test
  @EnabledIf("isNewerThan41")
  void aMetricViewGivesTheSameRowsAsInPlainSpark() {
    ann()
        .run(
            """
            CREATE VIEW a.rich WITH METRICS LANGUAGE YAML AS $$
            version: 0.1
            source: SELECT p.*, r.id FROM a.pay p, range(2) r
            filter: amount < 4 OR id = 0
            dimensions:
              - name: team
                expr: upper(team)
              - name: k
                expr: amount % 2
            measures:
              - name: n
                expr: count(DISTINCT amount) + sum(amount) FILTER (WHERE id = 1)
              - name: top
                expr: max(amount * 1.5)
            $$\
            """,
            metricView("a.tiny", "SELECT * FROM VALUES (1), (1) AS t(a)", "a", "sum(a)"),
            "CREATE VIEW a.above AS SELECT k, measure(n) AS n FROM a.rich GROUP BY k");
    List.of("a.rich", "a.tiny", "a.above").forEach(view -> server.grant("SELECT", view, "bob"));
    for (String sql :
        List.of(
            read("a.rich"),
            read("a.tiny"),
            "SELECT * FROM a.above",
            "SELECT measure(top), measure(n) + measure(n) FROM a.rich",
            "SELECT team FROM a.rich GROUP BY ALL",
            "SELECT team, measure(n) FROM a.rich WHERE k = 1 GROUP BY team ORDER BY 2",
            "SELECT team, measure(top) AS t FROM a.rich GROUP BY team HAVING t > 3",
            "SELECT team, rank() OVER (ORDER BY t) FROM (SELECT team, measure(top) t FROM a.rich"
                + " GROUP BY 1)",
            "WITH c AS (" + read("a.rich") + ") SELECT * FROM c JOIN c d USING (k)",
            "SELECT (SELECT measure(top) FROM a.rich) FROM (" + read("a.rich") + ")")) {
      assertEquals(server.inMode("OFF", () -> bob().run(sql)), bob().attempt(sql), sql);
    }
  }
}
