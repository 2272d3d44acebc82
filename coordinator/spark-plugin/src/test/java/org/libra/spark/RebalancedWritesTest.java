package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.util.Map;
import org.apache.spark.sql.Dataset;
import org.apache.spark.sql.Row;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.libra.spark.ServerWithAuthorization.Session;

/** Each case writes the table {@code $t}, as a user who is no administrator. */
class RebalancedWritesTest {
  static final String SWITCH = "SET spark.libra.write.rebalance = ";

  /** Each of three tasks has rows for both partitions. */
  static final String ROWS = "SELECT id, id % 2 AS p FROM range(0, 12, 1, 3)";

  @TempDir static Path warehouse;
  private static ServerWithAuthorization server;
  private static int tables;

  private final Session ann = server.session("ann");
  private final String table = "t" + tables++;

  @BeforeAll
  static void start() {
    server =
        new ServerWithAuthorization(
            warehouse,
            Map.of(
                "spark.sql.shuffle.partitions", "4",
                "spark.sql.codegen.wholeStage", "false",
                "spark.sql.codegen.factoryMode", "NO_CODEGEN"));
    server.grant("CREATE", "default", "ann");
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  @BeforeEach
  void switchOn() {
    ann.run(SWITCH + true);
  }

  private String[] statements(String script) {
    return script
        .replace(
            "$create", "CREATE TABLE $t (id BIGINT, p BIGINT) USING parquet PARTITIONED BY (p)")
        .replace("$t", table)
        .replace("$rows", ROWS)
        .split(";");
  }

  private int filesOf(Runnable write) {
    return FileCounts.createdBy(ann, warehouse.resolve(table), write);
  }

  private int filesOf(String script) {
    return filesOf(() -> ann.run(statements(script)));
  }

  @ParameterizedTest(name = "{0}")
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          $create; INSERT INTO $t $rows
          $create; INSERT OVERWRITE $t PARTITION (p) $rows
          $create; SET spark.sql.sources.partitionOverwriteMode = dynamic; INSERT OVERWRITE $t $rows
          $create; SET spark.sql.optimizer.plannedWrite.enabled = false; INSERT INTO $t $rows
          $create; WITH c AS ($rows), unused AS ($rows ORDER BY 1) INSERT INTO $t FROM c
          $create; FROM ($rows) INSERT INTO $t SELECT * WHERE p = 0 INSERT INTO $t SELECT * WHERE p = 1
          $create; INSERT INTO $t SELECT id + int(rand()), p FROM ($rows)
          $create; INSERT INTO $t SELECT a.* FROM ($rows) a JOIN (SELECT 1 ORDER BY 1)
          CREATE TABLE $t USING parquet PARTITIONED BY (P) AS $rows
          """)
  void aWriteLeavesOneFileInEachPartition(String script) {
    assertEquals(2, filesOf(script));
    assertEquals(ann.run(ROWS), ann.run("FROM " + table));
  }

  @ParameterizedTest(name = "{0}")
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          $create                                           | $rows SORT BY p, id DESC
          $create                                           | SELECT * FROM ($rows ORDER BY id) WHERE id > 0
          $create                                           | WITH c AS ($rows SORT BY id) FROM c
          $create; CREATE TEMP VIEW v AS $rows SORT BY id   | FROM v
          $create                                           | $rows DISTRIBUTE BY id
          $create                                           | SELECT /*+ COALESCE(2) */ * FROM ($rows)
          $create                                           | SELECT /*+ REBALANCE */ * FROM ($rows)
          $create                                           | PARTITION (p = 1) SELECT id FROM ($rows)
          $create                                           | SELECT id, p + int(rand()) FROM ($rows)
          $create; SET spark.sql.adaptive.enabled = false   | $rows
          $create CLUSTERED BY (id) INTO 2 BUCKETS          | $rows
          CREATE TABLE $t (id INT, p INT) USING parquet     | $rows
          """)
  void aWriteKeepsThePlanThatItHasWithoutTheSetting(String setup, String source) {
    ann.run(statements(setup));
    String explain = statements("EXPLAIN INSERT INTO $t " + source)[0];
    String with = ann.run(explain);
    assertTrue(with.contains("WriteFiles"), with);
    String ids = "#\\d+|plan_id=\\d+|@\\w+|rand\\(-?\\d+";
    assertEquals(ann.run(SWITCH + false, explain).replaceAll(ids, ""), with.replaceAll(ids, ""));
  }

  @Test
  void withoutTheSettingEachTaskLeavesAFileInEachPartition() {
    assertEquals(6, filesOf("RESET spark.libra.write.rebalance; $create; INSERT INTO $t $rows"));
  }

  @Test
  void aStaticPartitionMayPrecedeDynamicOnes() {
    ann.run(statements("CREATE TABLE $t (id INT, d INT, p INT) USING orc PARTITIONED BY (d, p)"));
    assertEquals(2, filesOf("INSERT INTO $t PARTITION (d = 1, p) $rows"));
  }

  @Test
  void theWritersOfADataFrameAreRebalanced() {
    Dataset<Row> rows = ann.as(() -> ann.spark().sql(ROWS));
    String directory = warehouse.resolve(table).toString();
    assertEquals(2, filesOf(() -> rows.write().partitionBy("p").saveAsTable(table)));
    assertEquals(2, filesOf(() -> rows.write().insertInto(table)));
    server.grant("PATH", "file:" + directory, "ann");
    assertEquals(2, filesOf(() -> rows.write().mode("append").partitionBy("p").parquet(directory)));
  }

  @Test
  void aHotPartitionIsSplit() {
    filesOf(
        """
        SET spark.sql.adaptive.advisoryPartitionSizeInBytes = 200k; $create;
        INSERT INTO $t SELECT xxhash64(id), if(id % 1000 = 0, 1, 0) FROM range(0, 80000, 1, 20)
        """);
    int hot = FileCounts.dataFiles(warehouse.resolve(table + "/p=0")).size();
    assertTrue(1 < hot && hot < 10, "files: " + hot);
    assertEquals("[80000]", ann.run("SELECT count(DISTINCT id) FROM " + table));
  }

  @Test
  void aWriteGetsOnlyTheRowsThatAPolicyShows() {
    server.session("admin").run("CREATE TABLE secret USING parquet AS " + ROWS);
    server.grant("SELECT", "default.secret", "ann");
    server.addPolicy("default.secret", "", "id % 4 < 2");
    ann.run("SET spark.sql.files.maxPartitionBytes = 1m");
    assertEquals(2, filesOf("$create; INSERT INTO $t FROM secret"));
    assertEquals(ann.run(ROWS + " WHERE id % 4 < 2"), ann.run("FROM " + table));
  }

  @Test
  void theOverwriteOfALoadStillReplacesAllPartitions() {
    filesOf(
        "SET spark.sql.sources.partitionOverwriteMode = dynamic; $create; INSERT INTO $t $rows");
    String file = "uploaded_file('staged~1~a.csv', replace_all_rows => true)";
    String load = "INSERT OVERWRITE " + table + " BY NAME SELECT * FROM " + file;
    assertEquals("", new StagedFile("a.csv", "id,p\n7,5\n").attempt(ann, load));
    assertEquals("[7,5]", ann.run("FROM " + table));
  }

  @Test
  void aBadValueIsRefused() {
    String error = ann.attempt(SWITCH + "yes");
    assertTrue(error.matches("(?s).*'yes'.*spark.libra.write.rebalance.*boolean.*"), error);
  }
}
