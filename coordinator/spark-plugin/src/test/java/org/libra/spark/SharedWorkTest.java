package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.libra.spark.BusyServer.Statement;
import org.libra.spark.common.DriverContext;
import org.libra.spark.usage.ProfileCollector;

/** No statement waits for one that waits for cores (I18). A task holds the unreserved core. */
@Timeout(150)
class SharedWorkTest {
  @TempDir static Path warehouse;
  private static BusyServer spark;

  @BeforeAll
  static void start() {
    spark = new BusyServer(warehouse, Map.of());
    spark.start("default", "CREATE TABLE t USING parquet AS SELECT 1 AS id").rows();
  }

  @AfterAll
  static void stop() {
    spark.close();
  }

  @BeforeEach
  void holdCore() throws InterruptedException {
    spark.holdCore();
  }

  @AfterEach
  void releaseCore() {
    spark.releaseCore();
  }

  /** Creates a view whose cached plan has a shuffle. Its first reader builds the cache. */
  private static void cacheLazily(String view, int rows, boolean isAdaptive) {
    spark
        .server
        .spark
        .session("admin")
        .run(
            "SET spark.sql.adaptive.enabled = " + isAdaptive,
            "CREATE VIEW %s AS SELECT id %% 2 AS k, count(*) AS n FROM range(0, %d, 1, 2) GROUP BY 1"
                .formatted(view, rows),
            "CACHE LAZY TABLE " + view);
  }

  @Test
  void theSubqueriesOfOneStatementDoNotBlockAnother() throws InterruptedException {
    String columns =
        IntStream.range(1, 19)
            .mapToObj("(SELECT id FROM range(%1$d, %1$d + 1, 1, 1))"::formatted)
            .collect(Collectors.joining(", "));
    Statement many = spark.start("low", "SELECT " + columns);
    BusyServer.await(() -> spark.stagesIn("low") == 16);
    spark.start("interactive", "SELECT (SELECT min(id) FROM range(77))").rows();
    assertEquals(16, spark.stagesIn("low"));
    spark.releaseCore();
    many.rows();
    spark.holdCore();
  }

  /** An adaptive plan is built under a monitor. Without one, the two jobs share a stage. */
  @ParameterizedTest
  @ValueSource(booleans = {true, false})
  void aCacheIsBuiltAtThePriorityOfItsReader(boolean isAdaptive) throws InterruptedException {
    String view = "v_" + isAdaptive;
    cacheLazily(view, isAdaptive ? 10 : 11, isAdaptive);
    Statement builder = spark.start("low", "SELECT * FROM " + view);
    BusyServer.await(() -> spark.stagesIn("low") == 1);

    // This reader has no reservation, so it can only report the wait.
    Statement patient = spark.start("default", "SELECT k FROM " + view);
    BusyServer.await(() -> spark.sharedWorkOf(patient) != null);
    assertEquals(List.of(builder.id()), spark.sharedWorkOf(patient));
    assertNull(spark.sharedWorkOf(builder));
    assertTrue(ProfileCollector.reportFor(patient.id(), spark.context).sharedWorkWaitMs() > 0);

    spark.start("interactive", "SELECT * FROM " + view).rows();
    BusyServer.await(() -> spark.sharedWorkOf(patient) == null);
    assertFalse(builder.answer().isDone(), "the builder's own stage has got the reserved core");
  }

  @Test
  void otherStagesOfTheBuilderGainNothing() throws InterruptedException {
    cacheLazily("bait", 12, true);
    // Spark submits the shuffle of the first branch, and then begins to build the cache.
    Statement hostile =
        spark.start("low", "SELECT count(*) FROM range(0, 99, 1, 2) UNION ALL SELECT n FROM bait");
    BusyServer.await(() -> spark.stagesIn("low") == 2);
    spark.start("interactive", "SELECT * FROM bait").rows();
    BusyServer.await(() -> spark.reportOf(hostile).tasks() >= 2);
    assertEquals(2, spark.reportOf(hostile).tasks(), "only the cached plan has two tasks");
  }

  @Test
  void metadataDoesNotWaitForLongTasks() {
    ConnectServer.Client client = spark.server.client("admin");
    for (String sql :
        List.of(
            "SHOW TABLES",
            "SHOW VIEWS LIKE 'none'",
            "SHOW SCHEMAS",
            "SHOW COLUMNS IN t",
            "SHOW CREATE TABLE t",
            "SHOW GRANTS ON TABLE t",
            "DESCRIBE EXTENDED t",
            "EXPLAIN SELECT * FROM t")) {
      String relation = "sql { query: \"" + sql + "\" }";
      for (String plan :
          List.of(
              "root { %s }",
              "command { sql_command { input { %s } } }",
              "root { show_string { num_rows: 20 input { %s } } }")) {
        assertSucceeds(client, plan.formatted(relation));
      }
    }
    for (String call :
        List.of(
            "current_database {}",
            "list_catalogs {}",
            "list_databases {}",
            "list_tables {}",
            "list_columns { table_name: 't' }",
            "list_functions { pattern: 'abs' }",
            "get_table { table_name: 't' }",
            "table_exists { table_name: 't' }",
            "is_cached { table_name: 't' }")) {
      assertSucceeds(client, "root { catalog { " + call + " } }");
    }
    assertTrue(client.execute("root { catalog { list_databases {} } }").contains("default"));
    // PySpark gets the rows of a command as local data, and sends them back for collect().
    assertSucceeds(client, "root { local_relation { schema: 'name STRING' } }");
  }

  @Test
  void theSchemaOfSmallFilesDoesNotWaitForLongTasks(@TempDir Path directory) throws IOException {
    Path csv = Files.writeString(directory.resolve("csv"), "\nid,day\n1,2026-01-02\n");
    Path json = Files.writeString(directory.resolve("json"), "{\"id\": 1}\n{\"price\": 1.5}\n");
    assertEquals("struct<id:int>", typeOfRows("parquet", warehouse.resolve("t")));
    assertEquals("struct<id:int,day:date>", typeOfRows("csv", csv));
    assertEquals("struct<id:bigint,price:double>", typeOfRows("json", json));
  }

  private static String typeOfRows(String format, Path path) {
    ConnectServer.Client client = spark.server.client("admin");
    assertSucceeds(client, "root { sql { query: 'SET spark.libra.smallQueries.enabled = true' } }");
    String plan =
        """
        root { project { expressions { expression_string { expression: 'typeof(struct(*))' } }
          input { read { data_source { format: '%s' paths: '%s'
            options { key: 'header' value: 'true' } options { key: 'inferSchema' value: 'true' } } } } } }
        """
            .formatted(format, path);
    String answer = client.execute("operation_id: '" + UUID.randomUUID() + "'", plan);
    Matcher type = Pattern.compile("struct<[a-z:,]+>").matcher(answer);
    return type.find() ? type.group() : answer;
  }

  /** Spark's write to Kafka runs such a job. */
  @Test
  void otherWorkOnLocalRowsGetsNoReservedCore() throws InterruptedException {
    var admin = spark.server.spark.session("admin");
    var rows = admin.as(() -> admin.spark().sql("VALUES (1)").queryExecution().toRdd());
    spark.context.setLocalProperty(DriverContext.POOL_PROPERTY, "low");
    var job = rows.toJavaRDD().foreachAsync(row -> {});
    spark.context.setLocalProperty(DriverContext.POOL_PROPERTY, null);
    BusyServer.await(() -> job.isDone() || spark.stagesIn("low") == 1);
    // If the job could borrow the core, it would get it before this later one.
    assertSucceeds(spark.server.client("admin"), "root { catalog { list_databases {} } }");
    assertFalse(job.isDone());
    job.cancel(true);
  }

  private static void assertSucceeds(ConnectServer.Client client, String plan) {
    String answer = client.execute(plan);
    assertFalse(answer.startsWith("ERROR"), plan + ": " + answer);
  }
}
