package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.libra.spark.RebalancedWritesTest.ROWS;
import static org.libra.spark.RebalancedWritesTest.SWITCH;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.Pattern;
import org.apache.spark.sql.Dataset;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.streaming.Trigger;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.DisabledIfEnvironmentVariable;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.common.Errors;
import org.libra.spark.common.NeedsLake;
import org.libra.spark.protocol.GrantMessages;

/** Like {@link RebalancedWritesTest}, for Delta Lake and Iceberg, and with their maintenance. */
@NeedsLake
@Timeout(300)
class LakeLayoutTest {
  private static final String LISTING_TASKS =
      "spark.sql.sources.parallelPartitionDiscovery.parallelism";

  @TempDir static Path warehouse;
  private static ServerWithAuthorization server;
  private static int tables;

  private final Session ann = server.session("ann");
  private final String table = "t" + tables++;
  private final Path directory = warehouse.resolve(table);

  /** Both formats, with Spark's default number of shuffle partitions. */
  static Map<String, String> settings(Path warehouse) {
    return Map.of(
        "spark.master", "local[2]",
        "spark.sql.shuffle.partitions", "200",
        "spark.sql.extensions",
            "io.delta.sql.DeltaSparkSessionExtension,"
                + "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions",
        "spark.sql.catalog.spark_catalog", "org.apache.spark.sql.delta.catalog.DeltaCatalog",
        "spark.sql.catalog.lake", "org.apache.iceberg.spark.SparkCatalog",
        "spark.sql.catalog.lake.type", "hadoop",
        "spark.sql.catalog.lake.warehouse", warehouse.toString(),
        "spark.databricks.delta.retentionDurationCheck.enabled", "false");
  }

  @BeforeAll
  static void start() {
    Map<String, String> settings = new HashMap<>(settings(warehouse));
    settings.put("spark.sql.codegen.wholeStage", "false");
    settings.put("spark.sql.codegen.factoryMode", "NO_CODEGEN");
    server = new ServerWithAuthorization(warehouse, settings);
    server.grant("CREATE", "", "ann");
    server.grant(new GrantMessages.Grant("CREATE", "CATALOG", List.of("lake"), "ann"));
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  @BeforeEach
  void switchOn() {
    ann.run(SWITCH + true);
  }

  private String run(String script) {
    return ann.run(
        script
            .replace(
                "$create", "CREATE TABLE $t (id BIGINT, p BIGINT) USING delta PARTITIONED BY (p)")
            .replace("$t", table)
            .replace("$rows", ROWS)
            .split(";"));
  }

  private int filesOf(Runnable write) {
    return FileCounts.createdBy(ann, directory, write);
  }

  private int filesOf(String script) {
    return filesOf(() -> run(script));
  }

  @Test
  void writesToDeltaAreRebalancedUnlessTheyAreSortedOrStatic() {
    assertEquals(2, filesOf("CREATE TABLE $t USING delta PARTITIONED BY (P) AS $rows"));
    assertEquals(2, filesOf("INSERT INTO $t $rows"));
    assertEquals(6, filesOf("INSERT INTO $t $rows SORT BY id"));
    assertEquals(3, filesOf("INSERT OVERWRITE $t PARTITION (p = 1) SELECT id FROM ($rows)"));
    assertEquals(
        2,
        filesOf(
            "SET spark.sql.sources.partitionOverwriteMode = dynamic; INSERT OVERWRITE $t $rows"));
    assertEquals(run("$rows"), run("FROM $t"));
  }

  @ParameterizedTest(name = "{0}")
  @DisabledIfEnvironmentVariable(named = "LIBRA_TEST_TIER", matches = "short")
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          $create; INSERT OVERWRITE $t $rows                                                          | 2
          $create; INSERT INTO $t BY NAME SELECT p AS P, id FROM ($rows)                              | 2
          $create; INSERT INTO $t REPLACE WHERE p < 2 $rows                                           | 2
          $create; REPLACE TABLE $t USING delta PARTITIONED BY (p) AS $rows                           | 2
          $create TBLPROPERTIES (delta.columnMapping.mode = 'name'); INSERT INTO $t $rows             | 2
          $create; SET spark.databricks.delta.optimizeWrite.enabled = true; INSERT INTO $t $rows      | 2
          CREATE TABLE $t (id BIGINT, p BIGINT GENERATED ALWAYS AS (id % 2)) USING delta PARTITIONED BY (p); INSERT INTO $t (id) SELECT id FROM ($rows) | 6
          $create; SET spark.sql.adaptive.enabled = false; INSERT INTO $t $rows                       | 6
          $create; RESET spark.libra.write.rebalance; INSERT INTO $t $rows                            | 6
          CREATE TABLE $t USING delta AS $rows                                                        | 3
          """)
  void aWriteToDeltaLeavesTheseFiles(String script, int files) {
    assertEquals(files, filesOf(script));
    assertEquals(run("$rows"), run("FROM $t"));
  }

  @Test
  void theWritersOfADataFrameAreRebalanced() {
    Dataset<Row> rows = ann.as(() -> ann.spark().sql(ROWS));
    String path = directory.toString();
    server.grant("PATH", "file:" + path, "ann");
    assertEquals(2, filesOf(() -> rows.write().format("delta").partitionBy("p").save(path)));
    assertEquals(2, filesOf(() -> rows.write().format("delta").mode("append").save(path)));
    assertEquals("[24]", run("SELECT count(*) FROM delta.`" + path + "`"));
  }

  @Test
  @DisabledIfEnvironmentVariable(named = "LIBRA_TEST_TIER", matches = "short")
  void aHotPartitionOfDeltaIsSplit() {
    filesOf(
        """
        SET spark.sql.adaptive.advisoryPartitionSizeInBytes = 200k; $create;
        INSERT INTO $t SELECT xxhash64(id), if(id % 1000 = 0, 1, 0) FROM range(0, 80000, 1, 20)
        """);
    int hot = FileCounts.dataFiles(directory.resolve("p=0")).size();
    assertTrue(1 < hot && hot < 10, "files: " + hot);
  }

  @Test
  @DisabledIfEnvironmentVariable(named = "LIBRA_TEST_TIER", matches = "short")
  void aPolicyStillHidesRowsFromAWriteToDelta() {
    server.session("admin").run("CREATE TABLE secret USING parquet AS " + ROWS);
    server.grant("SELECT", "default.secret", "ann");
    server.addPolicy("default.secret", "", "id % 4 < 2");
    assertEquals(2, filesOf("$create; INSERT INTO $t FROM secret"));
    assertEquals(run("$rows WHERE id % 4 < 2"), run("FROM $t"));
  }

  @Test
  @DisabledIfEnvironmentVariable(named = "LIBRA_TEST_TIER", matches = "short")
  void aStreamWritesItsRows() {
    Session admin = server.session("admin");
    admin.run(SWITCH + true, "CREATE TABLE events USING delta AS " + ROWS);
    admin.as(
        () ->
            Errors.orThrow(
                () ->
                    admin
                        .spark()
                        .readStream()
                        .table("events")
                        .writeStream()
                        .format("delta")
                        .partitionBy("p")
                        .option("checkpointLocation", warehouse + "/checkpoint")
                        .trigger(Trigger.AvailableNow())
                        .toTable(table)
                        .awaitTermination(300_000)));
    assertEquals(run("$rows"), admin.run("FROM " + table));
  }

  @Test
  void icebergKeepsItsOwnDistribution() {
    String none = "TBLPROPERTIES ('write.distribution-mode' = 'none')";
    assertEquals(
        6, filesOf("CREATE TABLE lake.$t USING iceberg PARTITIONED BY (p) " + none + " AS $rows"));
    assertEquals(6, filesOf("INSERT INTO lake.$t $rows"));
    assertEquals(1, filesOf("UPDATE lake.$t SET id = 20 WHERE id = 1"));
    assertEquals(1, filesOf("REPLACE TABLE lake.$t USING iceberg AS SELECT 1 AS id"));
  }

  @Test
  @DisabledIfEnvironmentVariable(named = "LIBRA_TEST_TIER", matches = "short")
  void theUsageHasTheFilesOfRowChangesAndCompactionsInDelta() {
    run("$create; INSERT INTO $t $rows; INSERT INTO $t $rows");
    assertEquals(2, filesOf("OPTIMIZE $t"));
    assertEquals(1, filesOf("UPDATE $t SET id = 20 WHERE id = 1"));
    assertEquals(
        1, filesOf("MERGE INTO $t USING (SELECT 2 AS k) ON id = k WHEN MATCHED THEN DELETE"));
  }

  private long tasksOf(String script) {
    return FileCounts.usageOf(ann, () -> run(script)).tasks();
  }

  @Test
  void aVacuumOfASmallTableHasFewTasksAndDeletesAllUnusedFiles() throws IOException {
    run("$create; INSERT INTO $t $rows");
    Set<String> old = FileCounts.dataFiles(directory);
    run("INSERT OVERWRITE $t $rows");
    Set<String> used = FileCounts.dataFiles(directory);
    used.removeAll(old);
    Files.createFile(Files.createDirectories(directory.resolve("p=9/a")).resolve("untracked"));
    long tasks = tasksOf("VACUUM $t RETAIN 0 HOURS");
    assertTrue(tasks < 100, "tasks: " + tasks);
    assertEquals(used, FileCounts.dataFiles(directory));
    assertFalse(ann.spark().sessionState().conf().contains(LISTING_TASKS));
  }

  @Test
  @DisabledIfEnvironmentVariable(named = "LIBRA_TEST_TIER", matches = "short")
  void aVacuumHasATaskForEachDirectoryUnlessTheUserHasChosenANumber() throws IOException {
    run("$create");
    for (int i = 0; i < 200; i++) {
      Files.createDirectory(directory.resolve("p=" + i));
    }
    long tasks = tasksOf("VACUUM $t");
    assertTrue(200 < tasks && tasks < 300, "tasks: " + tasks);
    tasks = tasksOf("SET " + LISTING_TASKS + " = 2; VACUUM $t");
    assertTrue(tasks < 100, "tasks: " + tasks);
  }

  @Test
  @DisabledIfEnvironmentVariable(named = "LIBRA_TEST_TIER", matches = "short")
  void anOwnerCanRunTheStatementsOfThePageOnMaintenance() throws IOException {
    String rows =
        "SELECT id, id AS customer, date'2027-01-01' + int(id % 2) AS day FROM range(0, 24, 1, 6)";
    List<String> names = List.of("sales.orders", "lake.sales.events", "sales.clicks");
    List<String> formats =
        List.of("delta", "iceberg TBLPROPERTIES ('write.distribution-mode' = 'none')", "parquet");
    run(SWITCH + "false; CREATE SCHEMA sales");
    for (int i = 0; i < names.size(); i++) {
      run(
          "CREATE TABLE %s USING %s PARTITIONED BY (day) AS %s"
              .formatted(names.get(i), formats.get(i), rows));
    }
    run("CREATE TABLE sales.shops USING parquet AS " + rows);
    for (String name : List.of("sales.shops", "sales.clicks")) {
      String refusal = ann.attempt("INSERT OVERWRITE " + name + " FROM " + name);
      assertTrue(refusal.contains("UNSUPPORTED_OVERWRITE.TABLE"), refusal);
    }
    Path page = Path.of(System.getProperty("libra.examples"), "../../deploy/docs/maintenance.md");
    var blocks = Pattern.compile("(?s)```sql\n(.*?);\n```").matcher(Files.readString(page));
    while (blocks.find()) {
      run(blocks.group(1));
    }
    for (String name : names) {
      assertEquals(run(rows), run("FROM " + name), name);
      assertEquals(
          "[2]",
          run("SELECT count(DISTINCT f) FROM (SELECT input_file_name() f FROM " + name + ")"),
          name);
    }
  }
}
