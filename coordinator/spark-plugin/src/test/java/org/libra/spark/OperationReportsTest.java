package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import org.apache.spark.SparkContext;
import org.apache.spark.TaskContext;
import org.apache.spark.api.java.JavaSparkContext;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.protocol.OperationsReport;
import org.libra.spark.usage.OperationTracker;

/** Runs statements, and checks what the plug-in reports about them. */
class OperationReportsTest {
  private static ServerWithAuthorization server;
  private static Session admin;
  private static SparkContext context;

  @BeforeAll
  static void start(@TempDir Path warehouse) {
    server =
        new ServerWithAuthorization(
            warehouse,
            Map.of(
                "spark.executor.heartbeatInterval",
                "200ms",
                // Heartbeats fail until Spark has started, and too many failures end the JVM.
                "spark.executor.heartbeat.maxFailures",
                "100000"));
    admin = server.session("admin");
    context = admin.spark().sparkContext();
    admin.run(
        "CREATE TABLE a (id INT) USING csv",
        "CREATE TABLE b (id INT) USING csv",
        "CREATE TABLE p (id INT, day INT) USING csv PARTITIONED BY (day)",
        "ALTER TABLE p ADD PARTITION (day = 1)",
        "CREATE VIEW v AS FROM a");
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  private static String beginOperation() {
    String id = UUID.randomUUID().toString();
    context.setJobGroup(id, "", false);
    return id;
  }

  private static OperationsReport.Operation report(String id) {
    return OperationTracker.reportChangesSince(0, context).operations().get(id);
  }

  private static String list(List<String> names) {
    return names.isEmpty() ? "-" : String.join(", ", names).replace("spark_catalog.default.", "");
  }

  @ParameterizedTest(name = "{0}")
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '"',
      textBlock =
          """
          SELECT * FROM v                                                    | a, v | -      | -
          INSERT INTO b SELECT * FROM a                                      | a    | b      | -
          EXPLAIN INSERT INTO b SELECT * FROM a                              | a    | -      | -
          EXPLAIN CREATE TABLE n LIKE a                                      | a    | -      | -
          EXPLAIN ALTER TABLE a RENAME TO n                                  | -    | -      | -
          CREATE TABLE IF NOT EXISTS b USING csv AS FROM a                   | -    | -      | -
          CREATE VIEW IF NOT EXISTS v AS FROM b                              | -    | -      | -
          CREATE TABLE IF NOT EXISTS c USING csv AS FROM a                   | a    | c      | CREATE c
          CREATE TABLE d LIKE a; ALTER TABLE d ADD COLUMN x INT              | a    | d      | CREATE d
          CREATE TABLE e LIKE a; ALTER TABLE e RENAME TO F                   | a    | e, f   | DROP e, RENAME f e
          CREATE TABLE g LIKE a; DROP TABLE g                                | a    | g      | DROP g
          DROP VIEW v; CREATE VIEW v AS FROM a                               | a    | v      | CREATE v
          CREATE OR REPLACE VIEW v AS FROM a                                 | a    | v      | OVERWRITE v
          ALTER TABLE b SET TBLPROPERTIES (x = 1)                            | -    | b      | ALTER b
          TRUNCATE TABLE b                                                   | -    | b      | TRUNCATE b
          TRUNCATE TABLE p PARTITION (day = 1)                               | -    | p      | -
          ANALYZE TABLE a COMPUTE STATISTICS NOSCAN                          | a    | -      | -
          """)
  void anOperationReportsWhatItHasDoneToTables(
      String script, String reads, String writes, String changes) {
    String id = beginOperation();
    admin.run(script.split(";"));
    OperationsReport.Operation found = report(id);
    List<String> lifecycle =
        found.lifecycleChanges().stream()
            .map(it -> (it.kind() + " " + it.table() + " " + it.previousName()).strip())
            .toList();
    assertEquals(
        List.of(reads, writes, changes),
        List.of(list(found.tablesRead()), list(found.tablesWritten()), list(lifecycle)),
        script);
  }

  @Test
  void aRunningTaskReportsItsBytesInLocalMode() {
    OperationTracker.startListening(context);
    String id = beginOperation();
    new JavaSparkContext(context)
        .parallelize(List.of(1), 1)
        .foreach(
            row -> {
              TaskContext.get().taskMetrics().inputMetrics().incBytesRead(1234);
              long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(60);
              while (report(id).readBytes() != 1234) {
                assertTrue(System.nanoTime() < deadline, "no heartbeat has brought the bytes");
                Thread.sleep(20);
              }
            });
    assertEquals(0, report(id).runningTasks());
  }
}
