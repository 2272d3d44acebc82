package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTimeoutPreemptively;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.common.NeedsLake;

/** Like {@link NoEffectsTest}, with the real connectors of Delta Lake, Iceberg and Kafka. */
@NeedsLake
class LakeSourcesTest {
  private static PrivateDirectory test;

  @BeforeAll
  static void start(@TempDir Path root) throws IOException {
    Map<String, String> settings = new HashMap<>();
    settings.put(
        "spark.sql.extensions",
        "io.delta.sql.DeltaSparkSessionExtension,"
            + "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions");
    settings.put(
        "spark.sql.catalog.spark_catalog", "org.apache.spark.sql.delta.catalog.DeltaCatalog");
    settings.put("spark.databricks.delta.snapshotPartitions", "1");
    for (String catalog : List.of("spark.sql.catalog.ice", "spark.sql.catalog.default_iceberg")) {
      settings.put(catalog, "org.apache.iceberg.spark.SparkCatalog");
      settings.put(catalog + ".type", "hadoop");
      settings.put(catalog + ".warehouse", root + "/open/ice");
    }
    settings.put("spark.libra.homeDirectory", root + "/homes");
    test = new PrivateDirectory(root, settings);
    test.run("ann", "CREATE TABLE hr.d (id BIGINT) USING delta");
    test.run("eve", "CREATE TABLE delta.`$OPEN/d` (id BIGINT) USING delta");
    test.run("admin", "CREATE TABLE ice.s.t (id BIGINT)");
  }

  @AfterAll
  static void stop() throws IOException {
    test.close();
  }

  @Test
  void deniedRequestsHaveNoSideEffects() {
    test.assertNoFaults("eve", PrivateDirectory.requests("lake.txt"));
  }

  @Test
  void icebergsSchemaEvolvesOnlyAfterTheChecksAndCountsAsAChange() {
    test.run(
        "admin", "CREATE TABLE ice.e.bound (id BIGINT)", "CREATE TABLE ice.e.free (id BIGINT)");
    SchemaEvolutionCases cases = new SchemaEvolutionCases(test, "ice.e");
    try {
      cases.assertRefusalsChangeNothing();
      cases.assertInspectionChangesNothing();
      cases.assertFailuresReportTheNewColumn();
      test.assertAllowed("mo", SchemaEvolutionCases.merge("ice.e.free", "SELECT 1L id, 2 added"));
      assertEquals("[1,2]", test.run("admin", "SELECT id, added FROM ice.e.free"));
    } finally {
      test.server.spark.removePolicies();
    }
  }

  @Test
  void explainMergesNoSchemaIntoAnIcebergTableThatAcceptsAny() {
    test.run(
        "admin",
        "CREATE TABLE ice.e.any (id BIGINT) TBLPROPERTIES ('write.spark.accept-any-schema' ="
            + " true)");
    String merges = "SET `spark.sql.iceberg.merge-schema` = true";
    String insert = "INSERT INTO ice.e.any BY NAME SELECT 1L id, 2 added";
    ConnectServer.Client admin = test.server.client("admin");
    admin.sql(merges);
    for (String request :
        List.of(
            "EXPLAIN " + insert,
            "AnalyzePlanRequest explain { explain_mode: EXPLAIN_MODE_SIMPLE plan { root { sql {"
                + " query: '"
                + insert
                + "' } } } }")) {
      String answer = test.send(admin, request);
      assertTrue(answer.contains(SchemaEvolutionCases.NOT_EXPLAINED), answer);
    }
    assertTrue(admin.sql("EXPLAIN INSERT INTO ice.e.any BY NAME SELECT 1L id").contains("Append"));
    assertEquals("[id,bigint,null]", test.run("admin", "DESCRIBE ice.e.any"));
    String failing =
        "Command write_operation_v2 { input { sql { query: 'SELECT id, %s failed FROM range(1)' } } table_name: 'ice.e.any' mode: MODE_APPEND <mergeSchema=true> }"
            .formatted(FailedWrites.FAILING.replace('\'', '"'));
    assertEquals("possible", test.changesOfFailure("admin", failing, "bad row"));
    assertEquals("[1,null,2]", test.run("admin", merges, insert, "TABLE ice.e.any"));
  }

  @Test
  void deltaCommitsANewSchemaOnlyWithItsRows() {
    test.run("eve", "CREATE TABLE own.evolving (id BIGINT) USING delta");
    String failing = "SELECT id, " + FailedWrites.FAILING + " added FROM range(1)";
    String merge = SchemaEvolutionCases.merge("own.evolving", "SELECT 1L id, 2 added");
    test.assertAllowed("eve", "EXPLAIN " + merge);
    assertEquals(
        "none",
        test.changesOfFailure(
            "eve", SchemaEvolutionCases.merge("own.evolving", failing), "TASK_WRITE_FAILED"));
    assertEquals("[id]", test.run("eve", "SHOW COLUMNS IN own.evolving"));
    assertEquals("[1,2]", test.run("eve", merge, "TABLE own.evolving"));
  }

  @Test
  void aStreamThatCreatesAnIcebergTableWithTheDefaultFormatHasNoFileSink() {
    test.run("admin", "CREATE TABLE own.counted USING parquet AS SELECT 1 id");
    ConnectServer.Client admin = test.server.client("admin");
    String answer =
        test.send(
            admin,
            "Command write_stream_operation_start { input { sql { query: 'SELECT count(*) n FROM"
                + " STREAM own.counted' } } once: true table_name: 'ice.s.counts' output_mode:"
                + " 'complete' <checkpointLocation=$OPEN/counts> }");
    assertFalse(answer.startsWith("ERROR"), answer);
    assertTimeoutPreemptively(
        Duration.ofMinutes(2),
        () -> {
          while (!test.run("admin", "TABLE ice.s.counts").equals("[1]")) {
            Thread.sleep(200);
          }
        });
  }

  @Test
  void plainFilesInAHomeCannotBecomeATable() {
    test.assertNoFaults(
        "eve",
        List.of(
            "+ Command write_operation { $ROWS source: 'parquet' path: '$HOMES/eve/p' }",
            "Command write_operation { $ROWS source: 'delta' path: '$HOMES/eve/d' }",
            "CONVERT TO DELTA parquet.`$HOMES/eve/p`",
            "CREATE TABLE own.cloned SHALLOW CLONE parquet.`$HOMES/eve/p`",
            "SELECT * FROM delta.`$HOMES/eve/p`",
            "CALL ice.system.register_table('s.r', '$HOMES/eve/a.metadata.json')"));
  }

  @Test
  void aManagedCheckpointLastsAsLongAsItsTable() throws IOException {
    test.assertStreamResumes("delta", "own.streamed");
    test.run("admin", "CREATE SCHEMA ice.streams", "GRANT OWN ON SCHEMA ice.streams TO eve");
    test.assertStreamResumes("iceberg", "ice.streams.t");
  }

  @Test
  void aPathGrantAlsoAllowsReadingTheTableHistory() {
    test.server.spark.grant("PATH", test.expand("$OPEN/d"), "pat");
    test.server.spark.grant("PATH", test.expand("$OPEN/ice/s/t"), "pat");
    test.assertAllowed(
        "pat",
        "DESCRIBE HISTORY '$OPEN/d'",
        "Relation read { data_source { format: 'delta' paths: '$OPEN/d@v0' } }",
        "Command write_operation { $ROWS source: 'iceberg' path: '$OPEN/ice/s/t' mode:"
            + " SAVE_MODE_APPEND }",
        "Relation read { data_source { format: 'iceberg' paths: '$OPEN/ice/s/t#snapshots' } }");
  }

  @Test
  void aKafkaGrantAllowsBothBatchAndStreamingReads() {
    String options = " <kafka.bootstrap.servers=$BAIT> <subscribe=t> ";
    for (String name : List.of("kafka", "org.apache.spark.sql.kafka010.KafkaSourceProvider")) {
      for (boolean isStream : List.of(false, true)) {
        String read =
            "AnalyzePlanRequest schema { plan { root { read { is_streaming: %s data_source { format: '%s' %s } } } } }"
                .formatted(isStream, name, options);
        assertTrue(test.send(test.server.client("bob"), read).contains("ON 'source:kafka' TO"));
        test.server.spark.grant("PATH", "source:kafka", "kim");
        test.assertAllowed("kim", read);
      }
    }
    test.assertNoFaults(
        "kim",
        Stream.of(
                "<kafka.ssl.truststore.location=$DIR/keys>",
                "<kafka.config.providers=a>",
                "<kafka.sasl.jaas.config=a.OtherLoginModule required;>")
            .map(it -> "Relation read { data_source { format: 'kafka'" + options + it + " } }")
            .toList());
  }
}
