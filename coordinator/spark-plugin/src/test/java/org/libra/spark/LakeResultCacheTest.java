package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.libra.spark.CountedQuery.cached;
import static org.libra.spark.CountedQuery.sumOf;

import java.nio.file.Path;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.apache.commons.lang3.StringUtils;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.DisabledIfEnvironmentVariable;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.common.NeedsLake;
import org.libra.spark.protocol.CacheMessages.Report;
import org.sparkproject.connect.grpc.StatusRuntimeException;

/** The result cache returns no rows that the maintenance of Delta Lake or Iceberg has erased. */
@NeedsLake
@DisabledIfEnvironmentVariable(named = "LIBRA_TEST_TIER", matches = "short")
class LakeResultCacheTest {
  @TempDir static Path root;
  private static ConnectServer server;

  private final ConnectServer.Client client = server.client("admin");

  @BeforeAll
  static void start() {
    server =
        new ConnectServer(
            root.resolve("ware house"),
            Map.of(
                "spark.sql.extensions",
                    "io.delta.sql.DeltaSparkSessionExtension,"
                        + "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions",
                "spark.sql.catalog.spark_catalog",
                    "org.apache.spark.sql.delta.catalog.DeltaCatalog",
                "spark.sql.catalog.ice", "org.apache.iceberg.spark.SparkCatalog",
                "spark.sql.catalog.ice.type", "hadoop",
                "spark.sql.catalog.ice.warehouse", root + "/ice",
                "spark.databricks.delta.snapshotPartitions", "1",
                "spark.databricks.delta.retentionDurationCheck.enabled", "false",
                // VACUUM then writes no new version.
                "spark.databricks.delta.vacuum.logging.enabled", "false"));
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  private String run(String... statements) {
    String answer = "";
    for (String sql : statements) {
      answer = client.sql(sql);
      assertFalse(answer.startsWith("ERROR"), sql + ": " + answer);
    }
    return answer;
  }

  /** Without a key, neither level of the cache stores a result. */
  private void assertNotCached(String source, String sum, String reason) {
    CountedQuery query = cached(client, sumOf(source), true);
    Report report = query.report();
    assertEquals(sum, query.value(), source);
    assertTrue(report.refusal().contains(reason), source + ": " + report);
    assertEquals("", report.key());
    assertNull(report.entryTerms());
  }

  /** Returns the key. */
  private String assertCached(String source, String sum) {
    CountedQuery first = cached(client, sumOf(source));
    assertEquals(sum, first.value(), source);
    String key = first.report().key();
    assertTrue(cached(client, sumOf(source), key).report().isSkipped(), source + ": " + first);
    return key;
  }

  @Test
  void aVacuumErasesTheRowsOfEarlierVersionsAndOfShallowClones() {
    String directory = root + "/d";
    run(
        "CREATE TABLE d USING delta LOCATION '%s' TBLPROPERTIES (delta.enableChangeDataFeed = true) AS SELECT 1 AS id"
            .formatted(directory),
        "CREATE TABLE cloned SHALLOW CLONE d",
        "CREATE VIEW earlier AS SELECT * FROM d VERSION AS OF 0",
        "CREATE TEMP VIEW with_option USING delta OPTIONS (path '%s', versionAsOf 0)"
            .formatted(directory));
    String time =
        valueOf("SELECT concat('<<', _commit_timestamp, '>>') AS v FROM table_changes('d', 0, 0)");
    run("DELETE FROM d WHERE id = 1", "INSERT INTO d VALUES (2)");
    List<String> versions =
        List.of(
            "d VERSION AS OF 0",
            "d TIMESTAMP AS OF '" + time + "'",
            "d WITH (versionAsOf = 0)",
            "delta.`" + directory + "@v0`",
            "earlier",
            "with_option",
            "(SELECT (SELECT id FROM d VERSION AS OF 0) AS id)");
    versions.forEach(source -> assertNotCached(source, "1", "VACUUM"));
    assertNotCached("table_changes('d', 0, 0)", "1", "DeltaCDFRelation");
    assertNotCached("cloned", "1", "shallow clone");
    assertNotCached("(SELECT (SELECT sum(id) FROM cloned) AS id)", "1", "shallow clone");
    String latest = assertCached("d", "2");

    run("VACUUM d RETAIN 0 HOURS");
    for (String source : List.of(versions.get(0), "cloned")) {
      var error = assertThrows(StatusRuntimeException.class, () -> cached(client, sumOf(source)));
      assertTrue(error.getMessage().contains("FILE_NOT_EXIST"), error.getMessage());
    }
    assertTrue(cached(client, sumOf("d"), latest).report().isSkipped());
  }

  @Test
  void aRestoredDeltaTableHasANewKey() {
    run(
        "CREATE TABLE restored USING delta PARTITIONED BY (p) AS SELECT 1 AS id, 'a b%' AS p",
        "INSERT INTO restored VALUES (2, 'c')");
    String key = assertCached("restored", "3");
    run("RESTORE restored TO VERSION AS OF 0");
    assertEquals("1", cached(client, sumOf("restored"), key).value());
    assertCached("restored", "1");
  }

  @Test
  void anExpiredSnapshotOfIcebergIsAMiss() {
    run("CREATE TABLE ice.s.t AS SELECT 1 AS id");
    String id = valueOf("SELECT concat('<<', snapshot_id, '>>') AS v FROM ice.s.t.snapshots");
    run(
        "INSERT OVERWRITE ice.s.t VALUES (2)",
        "SET spark.sql.legacy.storeAnalyzedPlanForView = true",
        "CREATE TEMP VIEW kept AS SELECT * FROM ice.s.t VERSION AS OF " + id,
        "CREATE TEMP VIEW kept_by_name AS SELECT * FROM ice.s.t.snapshot_id_" + id,
        "RESET spark.sql.legacy.storeAnalyzedPlanForView");
    Map<String, String> keys = new LinkedHashMap<>();
    for (String source :
        List.of(
            "ice.s.t VERSION AS OF " + id, "ice.s.t.snapshot_id_" + id, "kept", "kept_by_name")) {
      keys.put(source, assertCached(source, "1"));
    }
    server
        .spark
        .session("admin")
        .run("CALL ice.system.expire_snapshots('s.t', TIMESTAMP '2999-01-01', 1)");
    keys.forEach(
        (source, key) ->
            assertThrows(
                StatusRuntimeException.class, () -> cached(client, sumOf(source), key), source));
  }

  @Test
  void aSnapshotOfAnotherTableIsNotCached() {
    run(
        "CREATE TABLE original USING parquet LOCATION '%s/original' AS SELECT 1 AS id"
            .formatted(root),
        "CALL ice.system.snapshot('spark_catalog.default.original', 'ice.s.copy')");
    assertNotCached("ice.s.copy", "1", "shallow clone");
  }

  private String valueOf(String query) {
    return StringUtils.substringBetween(run(query), "<<", ">>");
  }
}
