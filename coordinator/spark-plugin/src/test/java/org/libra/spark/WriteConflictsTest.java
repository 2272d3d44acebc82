package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.libra.spark.FailedWrites.changesOf;
import static org.libra.spark.ServerWithAuthorization.DENIED;
import static org.libra.spark.write.conflicts.WriteConflict.ERROR_CLASS;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.commons.io.FileUtils;
import org.apache.spark.sql.execution.streaming.checkpointing.FileSystemBasedCheckpointFileManager;
import org.apache.spark.sql.streaming.StreamingQuery;
import org.apache.spark.sql.streaming.Trigger;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.libra.spark.Overlap.Background;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.common.Errors;
import org.libra.spark.write.locks.ClusterLock;

/**
 * I34 for plain files and views. Each case has a new table {@code $t} in the directory {@code $d}.
 */
@Timeout(300)
class WriteConflictsTest {
  @TempDir static Path warehouse;
  private static ServerWithAuthorization server;
  private static Session writer;
  private static Session other;
  private static int tables;
  private String table;

  @BeforeAll
  static void start() {
    server =
        new ServerWithAuthorization(
            warehouse,
            Map.of(
                "spark.master", "local[2]",
                "spark.sql.sources.partitionOverwriteMode", "dynamic",
                "spark.sql.codegen.wholeStage", "false",
                "spark.sql.codegen.factoryMode", "NO_CODEGEN"));
    writer = Overlap.withHold(server.session("admin"));
    other = server.session("admin");
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  @BeforeEach
  void createTable() {
    table = "t" + tables++;
    run(
        other,
        "CREATE TABLE $t USING parquet PARTITIONED BY (p) AS VALUES (1, 1), (2, 2) AS v(id, p)");
  }

  private String expand(String sql) {
    return sql.replace("$t", table).replace("$d", warehouse.resolve(table).toString());
  }

  private String run(Session session, String statements) {
    return session.run(expand(statements).split(";"));
  }

  /** Each row has a preparation, and a write that would miss a new row of partition 1. */
  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '"',
      textBlock =
          """
          SELECT 1 | INSERT OVERWRITE $t SELECT /*+ REBALANCE(p) */ hold(id), p FROM $t
          SELECT 1 | WITH c AS (SELECT * FROM $t) INSERT OVERWRITE $t SELECT hold(id), p FROM c WHERE p = 1
          SELECT 1 | INSERT OVERWRITE $t PARTITION (p = 1) SELECT hold((SELECT max(id) FROM $t)) FROM range(1)
          SELECT 1 | INSERT OVERWRITE $t SELECT hold(id), p FROM parquet.`$d` WHERE p = 1
          SELECT 1 | INSERT OVERWRITE $t SELECT hold(id), 1 FROM parquet.`$d/p=1/*.parquet`
          SELECT 1 | INSERT OVERWRITE DIRECTORY '$d/p=1' USING parquet SELECT hold(id) AS id FROM $t WHERE p = 1
          SELECT 1 | FROM $t INSERT OVERWRITE $t SELECT hold(id), p WHERE p = 1 INSERT OVERWRITE $t SELECT id, p WHERE p = 2
          CREATE VIEW v$t AS SELECT * FROM $t | INSERT OVERWRITE $t SELECT hold(id), p FROM v$t
          CACHE TABLE c$t AS SELECT * FROM $t | INSERT OVERWRITE $t SELECT hold(id), p FROM c$t
          # It does not replace the new row, but its own rows would be outdated.
          SELECT 1 | INSERT OVERWRITE $t SELECT hold(id), 2 FROM $t WHERE p = 1
          # An append would add the same row again.
          SELECT 1 | INSERT INTO $t SELECT hold(int(id)), 1 FROM range(3, 4) WHERE NOT EXISTS (SELECT * FROM $t WHERE id = 3)
          SELECT 1 | INSERT INTO $t SELECT hold(max(id)) + 1, 1 FROM parquet.`$d/p=1/*.parquet`
          """)
  void aWriteFailsIfWhatItHasReadHasChanged(String preparation, String overwrite) {
    run(writer, preparation);
    Overlap overlap =
        Overlap.of(
            () -> changesOf(writer, expand(overwrite), ERROR_CLASS),
            () -> run(other, "INSERT INTO $t VALUES (3, 1)"));
    assertEquals(new Overlap("none", "", false), overlap);
    assertEquals("[1,1][2,2][3,1]", run(other, "SELECT * FROM $t"));
    run(writer, overwrite + "; CLEAR CACHE");
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          # Two backfills.
          INSERT OVERWRITE $t SELECT hold(id) + 10, p FROM (SELECT * FROM $t) WHERE P = 1 | INSERT OVERWRITE $t SELECT id + 20, p FROM $t WHERE p = 2 | [11,1][22,2]
          INSERT OVERWRITE $t SELECT hold(id) + 10, p FROM parquet.`$d` WHERE p = 1 | INSERT INTO $t VALUES (3, 2) | [11,1][2,2][3,2]
          INSERT OVERWRITE $t SELECT hold(id) + 10, p FROM $t WHERE (p = 1 AND id = 1) OR (p = 3 AND id = 3) | INSERT INTO $t VALUES (3, 2) | [11,1][2,2][3,2]
          # An append reads another partition.
          INSERT INTO $t SELECT hold(id) + 10, p FROM $t WHERE p = 1 | INSERT INTO $t VALUES (3, 2) | [1,1][11,1][2,2][3,2]
          # The statement's first commit is no conflict for its second.
          FROM $t INSERT OVERWRITE $t SELECT hold(id) + 10, p WHERE p = 1 INSERT OVERWRITE $t SELECT id + 20, p WHERE p = 2 | RESET spark.sql.ansi.enabled | [11,1][22,2]
          # An overwrite that reads nothing comes second in the serial order.
          INSERT OVERWRITE $t SELECT hold(9), 1 FROM range(1) | INSERT INTO $t VALUES (3, 1) | [2,2][9,1]
          """)
  void independentWritesSucceedWithoutWaiting(String first, String second, String rows) {
    Overlap overlap = Overlap.of(() -> run(writer, first), () -> run(other, second));
    assertEquals(new Overlap("", "", false), overlap);
    assertEquals(rows, run(other, "SELECT * FROM $t"));
  }

  @Test
  void aDataFrameThatOverwritesItsOwnPathLosesNoRow() {
    String path = expand("$d");
    Runnable overwrite =
        () ->
            writer
                .spark()
                .read()
                .parquet(path)
                .selectExpr("hold(id) AS id", "p")
                .write()
                .mode("overwrite")
                .partitionBy("p")
                .parquet(path);
    Overlap overlap =
        Overlap.of(
            () ->
                writer.as(
                    () -> {
                      overwrite.run();
                      return "";
                    }),
            () -> run(other, "INSERT INTO $t VALUES (3, 1)"));
    assertTrue(overlap.first().contains(ERROR_CLASS), overlap.first());
    assertEquals("[1,1][2,2][3,1]", run(other, "SELECT * FROM $t"));
  }

  /** Runs a stream from {@code $t} to {@code s$t} until it has no new rows. */
  private String stream(String condition, String... partitionColumns) {
    Callable<String> stream =
        () -> {
          writer
              .spark()
              .readStream()
              .option("maxFilesPerTrigger", 1)
              .table(table)
              .where(condition)
              .writeStream()
              .partitionBy(partitionColumns)
              .trigger(Trigger.AvailableNow())
              .option("checkpointLocation", expand("$d-checkpoint"))
              .toTable("s" + table)
              .awaitTermination();
          return "";
        };
    return writer.as(() -> Errors.orThrow(stream));
  }

  @Test
  void anOverwriteLosesNoMicroBatchWhoseFilesWereWrittenBeforeItsStart() throws IOException {
    run(other, "INSERT INTO $t VALUES (3, 1)");
    stream("true");
    Path entry = warehouse.resolve("s" + table + "/_spark_metadata/2");
    Path uncommitted = Files.move(entry, warehouse.resolve("uncommitted"));
    String overwrite =
        "INSERT OVERWRITE s$t SELECT hold((SELECT max(id) FROM s$t)), 1 FROM range(1)";
    Overlap overlap =
        Overlap.of(
            () -> changesOf(writer, expand(overwrite), ERROR_CLASS),
            () -> Files.move(uncommitted, entry).toString());
    assertEquals("none", overlap.first());
    assertEquals("[1,1][2,2][3,1]", run(other, "SELECT * FROM s$t"));
  }

  @Test
  void aMicroBatchDoesNotCommitWhileAnOverwriteChecksAndDeletesTheFiles() {
    run(other, "INSERT INTO $t VALUES (3, 1)");
    String directory = "file://" + warehouse.resolve("s" + table) + "/";
    Path entry = warehouse.resolve("s" + table + "/_spark_metadata/2");
    AtomicReference<Overlap.Background> overwrite = new AtomicReference<>();
    Callable<String> lockAsOverwrite =
        () -> {
          ClusterLock lock = ClusterLock.takeDirectories(directory, List.of(directory), true);
          Callable<String> observe =
              () -> {
                try (lock) {
                  while (!Files.exists(entry) && !isAnyStreamWaitingForLock()) {
                    Thread.sleep(10);
                  }
                  return Files.exists(entry) ? "committed" : "waits";
                }
              };
          overwrite.set(new Overlap.Background(observe));
          return "";
        };
    assertEquals(
        "", Overlap.of(() -> stream("if(id = 3, hold(id), id) > 0"), lockAsOverwrite).first());
    assertEquals("waits", overwrite.get().result());
    assertEquals("[1,1][2,2][3,1]", run(other, "SELECT * FROM s$t"));
  }

  private static boolean isAnyStreamWaitingForLock() {
    return Thread.getAllStackTraces().values().stream()
        .map(Arrays::toString)
        .anyMatch(it -> it.matches(".*Object.wait.*awaitAcquired.*StreamCommitProtocol.*"));
  }

  @Test
  void aLogTakesOnlyItsOwnCheckpointEvenIfItHasNoClaim() throws IOException {
    stream("true");
    Path checkpoint = Path.of(expand("$d-checkpoint"));
    Path first = Files.move(checkpoint, Path.of(expand("$d-first")));
    assertStreamIsRefused();
    // An earlier release has written logs without a claim.
    try (var claims =
        Files.newDirectoryStream(warehouse.resolve("s" + table + "/_spark_metadata"), "_query-*")) {
      Files.delete(claims.iterator().next());
    }
    assertStreamIsRefused();

    FileUtils.copyDirectory(first.toFile(), checkpoint.toFile());
    run(other, "INSERT INTO $t VALUES (3, 1)");
    stream("true");
    assertEquals("[1,1][2,2][3,1]", run(other, "SELECT * FROM s$t"));

    // Neither another query that has come as far, nor an older state of the same one, may go on.
    Files.delete(checkpoint.resolve(".metadata.crc"));
    Files.writeString(checkpoint.resolve("metadata"), "{\"id\":\"" + UUID.randomUUID() + "\"}");
    assertStreamIsRefused();
    FileUtils.deleteDirectory(checkpoint.toFile());
    Files.move(first, checkpoint);
    assertStreamIsRefused();
  }

  private void assertStreamIsRefused() {
    String error = assertThrows(Exception.class, () -> stream("true")).getMessage();
    assertTrue(error.contains(".s" + table + ". A file-based table"), error);
  }

  @Test
  void aStreamFailsIfAnotherHasTakenItsTruncatedTable() throws Exception {
    var rows = writer.as(() -> writer.spark().readStream().table(table).writeStream());
    StreamingQuery earlier =
        writer.as(
            () ->
                Errors.orThrow(
                    () ->
                        rows.option("checkpointLocation", expand("$d-earlier"))
                            .toTable("s" + table)));
    try {
      earlier.processAllAvailable();
      run(other, "TRUNCATE TABLE s$t");
      // This query writes the micro-batches 0 and 1, so Spark would skip the next one of the first.
      stream("true");
      run(other, "INSERT INTO $t VALUES (3, 1)");
      String error =
          assertThrows(Exception.class, () -> earlier.awaitTermination(120_000)).toString();
      assertTrue(error.contains(ERROR_CLASS), error);
    } finally {
      earlier.stop();
    }
  }

  @Test
  void aMicroBatchDoesNotHideAnOverwriteThatHasOvertakenIt() {
    // Like an object store, this manager of the log needs no directory to create a file.
    run(
        writer,
        "SET spark.sql.streaming.checkpointFileManagerClass = "
            + FileSystemBasedCheckpointFileManager.class.getName());
    run(other, "INSERT INTO $t VALUES (3, 1)");
    String overwrite =
        "SET spark.sql.sources.partitionOverwriteMode = static; INSERT OVERWRITE s$t VALUES (9, 9)";
    // The last micro-batch is held. With partitions, its task has not opened a file yet.
    Overlap overlap =
        Overlap.of(
            () -> stream("if(id = 3, hold(id), id) > 0", "p"),
            () -> run(server.session("admin"), overwrite));
    assertEquals("[9,9]", run(other, "SELECT * FROM s$t"));
    assertTrue(overlap.first().contains(ERROR_CLASS), overlap.first());
  }

  @ParameterizedTest
  @CsvSource({
    "admin, CREATE OR REPLACE VIEW v$t AS SELECT 2 AS id",
    "ann, CREATE OR REPLACE VIEW v$t AS SELECT 2 AS id",
    "ann, ALTER VIEW v$t AS SELECT 2 AS id"
  })
  void aChangeOfAViewDoesNotUndoAChangeOfItsOwner(String user, String change) throws IOException {
    server.grant("CREATE", "default", "ann");
    run(server.session("ann"), "CREATE VIEW v$t AS SELECT 1 AS id");
    Background second;
    // Both statements pass their first check of privileges, and then queue in this order.
    try (ClusterLock lock = ClusterLock.take(expand("spark_catalog.default.v$t"), true)) {
      assertTrue(new Background(() -> run(other, "ALTER VIEW v$t OWNER TO bob")).waitsForLock());
      second = new Background(() -> run(server.session(user), change));
      assertTrue(second.waitsForLock());
      lock.checkStillHeld();
    }
    String result = second.result();
    assertEquals(user.equals("ann"), result.contains(DENIED), result);
    assertTrue(run(other, "DESCRIBE EXTENDED v$t").contains("[Owner,bob,]"));
  }
}
