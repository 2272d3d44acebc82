package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.libra.spark.AnalysisRequests.schemaOf;
import static org.libra.spark.AnalysisRequests.sql;
import static org.libra.spark.AnalysisRequests.succeeded;

import java.io.File;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Map;
import java.util.UUID;
import org.apache.commons.io.FileUtils;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.DisabledIfEnvironmentVariable;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.common.NeedsLake;
import org.libra.spark.protocol.Protocol;

/**
 * Delta Lake reads its log with jobs. A refused job leaves its snapshots and caches intact. The
 * small path is off here, so small logs behave like large ones.
 */
@NeedsLake
@DisabledIfEnvironmentVariable(named = "LIBRA_TEST_TIER", matches = "short")
class LakeJobGateTest {
  private static AnalysisRequests requests;
  private static Path warehouse;

  @BeforeAll
  static void start(@TempDir Path directory) {
    warehouse = directory;
    requests =
        new AnalysisRequests(
            warehouse,
            Map.of(
                "spark.sql.extensions",
                "io.delta.sql.DeltaSparkSessionExtension",
                "spark.sql.catalog.spark_catalog",
                "org.apache.spark.sql.delta.catalog.DeltaCatalog",
                SmallQueryServer.SWITCH_KEY,
                "false"));
    succeeded(requests.client.sql("CREATE TABLE t USING delta AS SELECT 'kept' AS found"));
  }

  @AfterAll
  static void stop() {
    requests.close();
  }

  /** Copies the table to a path that Delta has not loaded, and returns the query that reads it. */
  private static String queryOfCopy(boolean hasChecksums) throws IOException {
    File copy = warehouse.resolve(UUID.randomUUID().toString()).toFile();
    FileUtils.copyDirectory(
        warehouse.resolve("t").toFile(),
        copy,
        file -> hasChecksums || !file.getName().endsWith(".crc"));
    return "SELECT * FROM delta.`" + copy + "`";
  }

  @Test
  void theReplayOfALogNeedsAStatement() throws IOException {
    String query = queryOfCopy(false);
    assertTrue(requests.analyzeAtSecondTry(schemaOf(sql(query))).contains("found"));
    succeeded(requests.withoutJobs.analyze(schemaOf(sql(query))));
    assertTrue(requests.client.sql(query).contains("kept"));
  }

  @Test
  void theCompletionOfColumnsStartsNoJob() throws IOException {
    String describe = queryOfCopy(false).replace("SELECT * FROM", "DESCRIBE TABLE");
    requests.takeJobs();
    requests.assertRefused(
        requests.withoutJobs.execute(
            "command { sql_command { input { " + sql(describe) + " } } }"));
  }

  @Test
  void aLoadedSnapshotSurvivesARefusal() throws IOException {
    String query = queryOfCopy(true);
    succeeded(requests.withoutJobs.analyze(schemaOf(sql(query))));
    String files =
        requests.analyzeAtSecondTry("input_files { plan { root { " + sql(query) + " } } }");
    assertTrue(files.contains(".parquet"), files);
    assertTrue(requests.client.sql(query).contains("kept"));
  }

  @Test
  void theSubqueryOfTimeTravelNeedsAStatement() {
    String subquery = "(SELECT max(now()) FROM range(2))";
    String request = schemaOf(sql("SELECT * FROM t TIMESTAMP AS OF " + subquery));
    requests.takeJobs();
    requests.assertRefused(requests.withoutJobs.analyze(request));
  }

  @Test
  void unpersistKeepsTheEntriesThatAreBuiltOnTheRemovedOne() throws IOException {
    String base = sql(queryOfCopy(true));
    String built =
        "filter { input { %s } condition { expression_string { expression: \"found > 'a'\" } } }"
            .formatted(base);
    succeeded(requests.client.analyze("persist { relation { " + base + " } }"));
    succeeded(requests.client.analyze("persist { relation { " + built + " } }"));
    String unpersist = "unpersist { relation { " + base + " } }";
    requests.takeJobs();
    requests.assertRefused(requests.withoutJobs.analyze(unpersist));
    String id = UUID.randomUUID().toString();
    succeeded(requests.with(Protocol.OPERATION_HEADER, id).analyze(unpersist));
    String level = requests.client.analyze("get_storage_level { relation { " + built + " } }");
    assertTrue(level.contains("use_memory: true"), level);
  }
}
