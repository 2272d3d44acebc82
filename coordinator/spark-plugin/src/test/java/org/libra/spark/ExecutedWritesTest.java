package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.libra.spark.FailedWrites.FAILING;
import static org.libra.spark.FailedWrites.QUERY;
import static org.libra.spark.FailedWrites.changesOf;

import example.turbo.TurboExtension;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.apache.spark.sql.connector.catalog.DelegatingCatalogExtension;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.libra.spark.ServerWithAuthorization.Session;

/**
 * A failed write of files has changed nothing only if its executed plan had the plug-in's hooks.
 */
class ExecutedWritesTest {
  private static ServerWithAuthorization server;

  public static final class OwnCatalog extends DelegatingCatalogExtension {}

  @BeforeAll
  static void start(@TempDir Path warehouse) {
    server =
        new ServerWithAuthorization(
            warehouse,
            Map.of(
                "spark.sql.extensions", TurboExtension.class.getName(),
                "spark.sql.codegen.wholeStage", "false",
                "spark.sql.codegen.factoryMode", "NO_CODEGEN"));
    server.session("admin").run("CREATE TABLE t (id BIGINT) USING csv", "CREATE TABLE u LIKE t");
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "optimizer",
        "strategy",
        "pre-columnar",
        "post-columnar",
        "adaptive-optimizer",
        "adaptive-planner",
        "adaptive-preparation",
        "adaptive-stage"
      })
  void aFailedWriteReportsPossibleChangesIfAnExtensionRanIt(String rule) {
    Session session = server.session("admin");
    session.spark().conf().set(TurboExtension.RULE_KEY, rule);
    List<String> writes =
        rule.startsWith("adaptive")
            ? List.of("INSERT INTO t " + QUERY)
            : List.of("INSERT OVERWRITE t " + QUERY, "CREATE TABLE n USING csv AS SELECT 1");
    for (String sql : writes) {
      assertEquals(
          "possible",
          server.inMode("OFF", () -> changesOf(session, sql, TurboExtension.FAILURE)),
          sql);
    }
  }

  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void aFailedWriteReportsNoChangesEvenIfItHasNestedPlans(boolean isAdaptive) {
    Session session = server.session("admin");
    session.run(
        "SET spark.sql.adaptive.enabled = " + isAdaptive,
        "CACHE LAZY TABLE hot AS SELECT DISTINCT id % 3 AS id FROM range(0, 4, 1, 2)");
    for (String sql :
        List.of(
            "INSERT INTO t " + QUERY,
            "CREATE TABLE n USING csv AS " + QUERY,
            "INSERT OVERWRITE t SELECT " + FAILING + " FROM hot JOIN range(2) USING (id)",
            "FROM hot INSERT INTO t SELECT " + FAILING + " INSERT INTO u SELECT " + FAILING,
            "WITH RECURSIVE r(id) AS (SELECT max(id) FROM range(2) UNION ALL SELECT id + 1 FROM r"
                + " WHERE id < 2) INSERT INTO t SELECT "
                + FAILING
                + " FROM r")) {
      assertEquals("none", changesOf(session, sql, "bad row"), sql);
    }
    session.run("CLEAR CACHE");
  }

  @Test
  void aFailedWriteReportsPossibleChangesIfItsCatalogHasNoAdapter() {
    Session session = server.session("admin");
    session.spark().conf().set("spark.sql.catalog.spark_catalog", OwnCatalog.class.getName());
    assertEquals("possible", changesOf(session, "INSERT INTO t " + QUERY, "bad row"));
  }

  /** Hadoop has this setting by default for the schemes gs, abfs and abfss. */
  @Test
  void aFailedOverwriteLosesNoRowsEvenIfTheManifestCommitterIsConfigured() {
    Session session = server.session("admin");
    session.run(
        "SET mapreduce.outputcommitter.factory.scheme.file ="
            + " org.apache.hadoop.mapreduce.lib.output.committer.manifest.ManifestCommitterFactory",
        "CREATE TABLE kept USING csv AS SELECT 7L AS id");
    assertEquals("none", changesOf(session, "INSERT OVERWRITE kept " + QUERY, "bad row"));
    assertEquals("[7]", session.run("SELECT * FROM kept"));
  }
}
