package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.apache.spark.sql.catalyst.catalog.CatalogFunction;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalog;
import org.apache.spark.sql.catalyst.catalog.FunctionResource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.ConnectServer.Client;
import org.libra.spark.common.Plans;
import org.libra.spark.protocol.SessionMessages.SettingsOfPool;
import org.libra.spark.session.settings.PoolSettings;

/** The ways in which the sessions of a server could get Spark's single-pass analyzer. */
class SinglePassAnalyzerTest {
  private static final String PREFIX = "spark.sql.analyzer.singlePassResolver.";
  private static final List<String> KEYS =
      List.of(PREFIX + "enabled", PREFIX + "enabledTentatively", PREFIX + "dualRunWithLegacy");

  private static void assertRefused(String key, String answer) {
    assertTrue(answer.contains("LIBRA_HOOKS_UNPROVEN") && answer.contains(key + " turns"), answer);
  }

  private static void assertAnswered(String answer) {
    assertFalse(answer.startsWith("ERROR"), answer);
  }

  @Test
  void aServerThatIsConfiguredWithItRefusesEachRequestAndSaysWhy(@TempDir Path warehouse) {
    String key = KEYS.get(1);
    try (var server = new ConnectServer(warehouse, Map.of(key, "true"))) {
      for (String user : List.of("bob", "admin")) {
        Client client = server.client(user);
        assertRefused(key, client.sql("SELECT 1"));
        assertRefused(key, client.execute("root { range { end: 1 step: 1 } }"));
        assertRefused(key, client.analyze("schema { plan { root { range { end: 1 step: 1 } } } }"));
        assertRefused(key, client.config("set { pairs { key: '" + key + "' value: 'false' } }"));
      }
      Client client = server.client("bob");
      assertRefused(key, server.spark.inMode("OFF", () -> client.sql("SELECT 1")));
      // The coordinators' own calls use such sessions.
      assertRefused(key, server.spark.session("admin").attempt("SELECT 1"));
      String report = server.call("guarantees").replace("\\", "");
      assertTrue(report.contains("\"state\":\"off\"") && report.contains(key), report);
    }
  }

  @Test
  void nobodyCanTurnItOnInARunningServer(@TempDir Path warehouse) {
    try (var server = new ConnectServer(warehouse, Map.of())) {
      Client admin = server.client("admin");
      for (String key : KEYS) {
        for (String sql :
            List.of(
                "SET %s = true",
                "SET hivevar:%s = TRUE",
                "EXECUTE IMMEDIATE 'SET %s = true'",
                "BEGIN EXECUTE IMMEDIATE 'SET %s = true'; SELECT 1; END")) {
          assertRefused(key, admin.sql(sql.formatted(key)));
        }
        // Coordinators set `spark.config` and the `conf` of a session in this way.
        String change = "set { pairs { key: '" + key + "' value: ' True' } silent: true }";
        assertRefused(key, admin.config(change));
        Client bob = server.client("bob");
        assertRefused(key, server.spark.inMode("OFF", () -> bob.sql("SET " + key + " = true")));
        var pool = new SettingsOfPool("of-" + key, "etl", Map.of(key, "true"), List.of());
        assertRefused(key, PoolSettings.store(pool).get(key));
        assertAnswered(admin.sql("SELECT 1"));
        assertAnswered(admin.sql("SET " + key + " = false"));
      }
      assertViewIsRefused(server.spark.session("admin"));
      assertFunctionIsRefused(server.spark.session("admin"));
    }
  }

  /** Spark stores the first key with a view or a function, if its author's session has that key. */
  private static void assertViewIsRefused(ServerWithAuthorization.Session admin) {
    String key = KEYS.get(0);
    admin.run(
        "CREATE VIEW v AS SELECT 1 AS id",
        "CREATE VIEW outer_view AS SELECT * FROM v",
        "ALTER VIEW v SET TBLPROPERTIES ('view.sqlConfig." + key + "' = 'true')");
    for (String view : List.of("v", "outer_view")) {
      String answer = admin.attempt("SELECT * FROM " + view);
      assertRefused(key, answer);
      assertTrue(answer.contains("create the view or function"), answer);
    }
    assertEquals(
        "[2]", admin.run("CREATE OR REPLACE VIEW v AS SELECT 2 AS id", "SELECT * FROM outer_view"));
  }

  private static void assertFunctionIsRefused(ServerWithAuthorization.Session admin) {
    String key = KEYS.get(0);
    admin.run("SET " + key + " = false", "CREATE FUNCTION f() RETURNS INT RETURN 1");
    ExternalCatalog catalog = admin.spark().sharedState().externalCatalog();
    CatalogFunction stored = catalog.getFunction("default", "f");
    FunctionResource settings = stored.resources().head();
    String changed = settings.uri().replace(key + "\":\"false", key + "\":\"true");
    var resources = Plans.seq(List.of(new FunctionResource(settings.resourceType(), changed)));
    catalog.alterFunction(
        "default", new CatalogFunction(stored.identifier(), stored.className(), resources));
    assertRefused(key, admin.attempt("SELECT f()"));
  }
}
