package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.libra.spark.FailedWrites.changesOf;
import static org.libra.spark.write.conflicts.WriteConflict.ERROR_CLASS;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Supplier;
import org.apache.logging.log4j.Level;
import org.apache.logging.log4j.LogManager;
import org.apache.logging.log4j.core.Appender;
import org.apache.logging.log4j.core.LogEvent;
import org.apache.logging.log4j.core.Logger;
import org.apache.logging.log4j.core.appender.AbstractAppender;
import org.apache.logging.log4j.core.config.Configurator;
import org.apache.logging.log4j.core.config.Property;
import org.apache.spark.sql.connector.catalog.Column;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.connector.catalog.TableInfo;
import org.apache.spark.sql.functions;
import org.apache.spark.sql.streaming.StreamingQuery;
import org.apache.spark.sql.streaming.Trigger;
import org.apache.spark.sql.types.DataTypes;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.libra.spark.Overlap.Background;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.common.Errors;
import org.libra.spark.common.NeedsLake;
import org.libra.spark.protocol.GrantMessages;
import org.libra.spark.write.locks.ClusterLock;
import org.libra.spark.write.locks.CommitLock;

/** Like {@link WriteConflictsTest}. Each case has a new Iceberg table {@code $t}. */
@NeedsLake
@Timeout(300)
class LakeWriteConflictsTest {
  private static final String MODE = "SET spark.sql.sources.partitionOverwriteMode = ";
  private static final String REPLACE = "CREATE OR REPLACE TABLE $t AS SELECT hold(2) AS id";
  private static ServerWithAuthorization server;
  private static Session writer;
  private static Session other;
  private static Path tableRoot;
  private static int tables;
  private String table;

  @BeforeAll
  static void start(@TempDir Path warehouse) {
    tableRoot = warehouse;
    server =
        new ServerWithAuthorization(
            warehouse,
            Map.of(
                "spark.master", "local[2]",
                "spark.sql.extensions",
                    "io.delta.sql.DeltaSparkSessionExtension,"
                        + "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions",
                "spark.sql.catalog.spark_catalog",
                    "org.apache.spark.sql.delta.catalog.DeltaCatalog",
                "spark.sql.catalog.ice", "org.apache.iceberg.spark.SparkCatalog",
                "spark.sql.catalog.ice.type", "hadoop",
                "spark.sql.catalog.ice.cache-enabled", "false",
                "spark.sql.catalog.ice.warehouse", warehouse.resolve("ice").toString(),
                "spark.databricks.delta.snapshotPartitions", "1",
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
    table = "ice.db.t" + tables++;
    run(writer, MODE + "dynamic");
    run(other, "CREATE TABLE $t PARTITIONED BY (p) AS VALUES (1, 1), (2, 2) AS v(id, p)");
  }

  private String run(Session session, String statements) {
    return session.run(statements.replace("$t", table).split(";"));
  }

  private void assertConflict(String first, String second) {
    Overlap overlap =
        Overlap.of(
            () -> changesOf(writer, first.replace("$t", table), ERROR_CLASS),
            () -> run(other, second));
    assertEquals(new Overlap("none", "", false), overlap);
  }

  /** Each row has a preparation, and an overwrite that would lose a new row of partition 1. */
  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          SELECT 1 | INSERT OVERWRITE $t SELECT hold(id), p FROM $t
          SET spark.sql.sources.partitionOverwriteMode = static | INSERT OVERWRITE $t SELECT hold(id), p FROM $t
          SELECT 1 | REPLACE TABLE $t AS SELECT hold(id) AS id, p FROM $t
          SELECT 1 | INSERT OVERWRITE $t SELECT hold((SELECT max(id) FROM $t)), 1 FROM range(1)
          SELECT 1 | INSERT OVERWRITE $t WITH ('compression-codec' = 'gzip') SELECT hold(id), p FROM $t
          CACHE TABLE c AS SELECT * FROM $t | INSERT OVERWRITE $t SELECT hold(id), p FROM c
          # It only reads the partition, or only replaces it.
          SELECT 1 | INSERT OVERWRITE $t SELECT hold(id), 2 FROM $t WHERE p = 1
          SELECT 1 | INSERT OVERWRITE $t SELECT hold(id), 1 FROM $t WHERE p = 2
          """)
  void anOverwriteFailsIfWhatItHasReadHasChanged(String preparation, String overwrite) {
    run(writer, preparation);
    assertConflict(overwrite, "INSERT INTO $t VALUES (3, 1)");
    assertEquals("[1,1][2,2][3,1]", run(other, "SELECT * FROM $t"));
    run(writer, overwrite + "; CLEAR CACHE");
  }

  @ParameterizedTest
  @ValueSource(strings = {"overwrite", "overwritePartitions", "replace", "save", "insertInto"})
  void aDataFrameThatOverwritesItsOwnTableLosesNoRow(String method) {
    Supplier<String> overwrite =
        () -> {
          var rows = writer.spark().table(table).selectExpr("hold(id) AS id", "p");
          var oldWriter = rows.write().mode("overwrite").option("compression-codec", "gzip");
          Errors.orThrow(
              () -> {
                switch (method) {
                  case "overwrite" -> rows.writeTo(table).overwrite(functions.expr("p > 0"));
                  case "overwritePartitions" -> rows.writeTo(table).overwritePartitions();
                  case "save" -> oldWriter.format("iceberg").save(table);
                  case "insertInto" -> oldWriter.insertInto(table);
                  default -> rows.writeTo(table).replace();
                }
              });
          return "";
        };
    Overlap overlap =
        Overlap.of(() -> writer.as(overwrite), () -> run(other, "INSERT INTO $t VALUES (3, 1)"));
    assertTrue(overlap.first().contains(ERROR_CLASS), overlap.first());
    assertEquals("[1,1][2,2][3,1]", run(other, "SELECT * FROM $t"));
    writer.as(overwrite);
    assertEquals("[1,1][2,2][3,1]", run(other, "SELECT * FROM $t"));
  }

  @Test
  void aCopyWithTheSameUuidIsAnotherTable(@TempDir Path directory) throws IOException {
    String original = tableRoot.resolve(table.replace('.', '/')).toString();
    String metadata = Files.readString(Path.of(original, "metadata/v1.metadata.json"));
    Path copy = directory.resolve("copy.metadata.json");
    Files.writeString(copy, metadata.replace(original + '"', original + "_copy\""));
    run(other, "CALL ice.system.register_table('$t_copy', '" + copy + "')");
    run(other, "INSERT INTO $t VALUES (3, 1); INSERT OVERWRITE $t_copy SELECT * FROM $t");
    assertEquals("[1,1][2,2][3,1]", run(other, "SELECT * FROM $t_copy"));
  }

  @Test
  void anOverwriteOfABranchConflictsOnlyWithThatBranch() {
    String overwrite = "INSERT OVERWRITE $t.branch_b SELECT hold(id), p FROM $t.branch_b";
    run(other, "ALTER TABLE $t CREATE BRANCH b");
    assertConflict(overwrite, "INSERT INTO $t.branch_b VALUES (3, 1)");
    assertEquals(
        new Overlap("", "", false),
        Overlap.of(() -> run(writer, overwrite), () -> run(other, "DELETE FROM $t")));
  }

  @Test
  void anOverwriteDoesNotRestoreDeletedRows() {
    assertConflict("INSERT OVERWRITE $t SELECT hold(id), p FROM $t", "DELETE FROM $t WHERE p = 1");
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          SELECT 1 | ALTER TABLE $t SET TBLPROPERTIES (a = 'b')
          SELECT 1 | ALTER TABLE $t CREATE TAG kept
          ALTER TABLE $t CREATE BRANCH b | INSERT INTO $t.branch_b VALUES (3, 1)
          ALTER TABLE $t SET TBLPROPERTIES (write.wap.enabled = true) | SET spark.wap.id = a; INSERT INTO $t VALUES (3, 1); RESET spark.wap.id
          INSERT INTO $t VALUES (3, 1) | CALL ice.system.expire_snapshots('$t', TIMESTAMP '2200-01-01')
          """)
  void aReplacementUndoesNoChangeThatMustOutlastIt(String preparation, String change) {
    run(other, preparation);
    assertConflict(REPLACE, change + "; SELECT 1 WHERE false");
  }

  /** Each statement is the first of its session, so it also has to load the catalog. */
  @ParameterizedTest
  @ValueSource(
      strings = {
        "ALTER TABLE $t ADD COLUMN c INT",
        "ALTER TABLE $t ADD PARTITION FIELD id",
        "REPLACE TABLE $t (c INT)",
        "DELETE FROM $t WHERE p = 1",
        "TRUNCATE TABLE $t",
        "CALL ice.system.fast_forward('$t', 'b', 'main')"
      })
  void eachKindOfCommitWaitsForTheLockOfItsTable(String sql) {
    assertWaitsForCommitLock(() -> run(server.session("admin"), sql + "; SELECT 1 WHERE false"));
  }

  @SuppressWarnings("try")
  private void assertWaitsForCommitLock(Callable<String> work) {
    String versions = "SELECT count(*) FROM $t.metadata_log_entries";
    Background statement;
    try (CommitLock lock = CommitLock.take(CommitLock.nameOf(table))) {
      statement = new Background(work);
      assertTrue(statement.waitsForLock(), statement::result);
      assertEquals("[1]", run(other, versions));
    }
    assertEquals("", statement.result());
    assertEquals("[2]", run(other, versions));
  }

  @Test
  @SuppressWarnings("try")
  void aMicroBatchWaitsForTheLockOfItsTable(@TempDir Path directory) throws Exception {
    Path source = Files.createDirectory(directory.resolve("source"));
    Files.writeString(source.resolve("rows.csv"), "3,1");
    StreamingQuery stream;
    try (CommitLock lock = CommitLock.take(CommitLock.nameOf(table))) {
      var rows = other.spark().readStream().schema("id INT, p INT");
      stream =
          other.as(
              () ->
                  Errors.orThrow(
                      () ->
                          rows.csv(source.toString())
                              .writeStream()
                              .trigger(Trigger.AvailableNow())
                              .option("checkpointLocation", directory + "/checkpoint")
                              .toTable(table)));
      while (Thread.getAllStackTraces().values().stream()
          .noneMatch(it -> Arrays.toString(it).contains("CommitLock.take"))) {
        assertFalse(stream.awaitTermination(100));
      }
      assertEquals("[1,1][2,2]", run(other, "SELECT * FROM $t"));
    }
    stream.awaitTermination();
    assertEquals("[1,1][2,2][3,1]", run(other, "SELECT * FROM $t"));
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          delta   | CREATE TABLE IF NOT EXISTS $t (id INT) $using            | [1]
          delta   | CREATE TABLE IF NOT EXISTS $t $using AS SELECT 2 AS id   | [1]
          delta   | CREATE OR REPLACE TABLE $t $using AS SELECT 2 AS id      | [2]
          delta   | CREATE OR REPLACE TABLE $t (id INT) $using               | ''
          iceberg | CREATE TABLE IF NOT EXISTS $t (id INT) $using            | [1]
          iceberg | CREATE TABLE IF NOT EXISTS $t $using AS SELECT 2 AS id   | [1]
          iceberg | CREATE OR REPLACE TABLE $t $using AS SELECT 2 AS id      | [2]
          parquet | CREATE TABLE IF NOT EXISTS $t (id INT) $using            | [1]
          parquet | CREATE TABLE IF NOT EXISTS $t $using AS SELECT 2 AS id   | [1]
          """)
  void creationsOfOneTableRunOneAfterTheOther(String format, String second, String rows) {
    table = (format.equals("iceberg") ? "ice.db.new" : "new") + tables;
    String first = second.replaceFirst("[$]t .*", "\\$t \\$using AS SELECT hold(1) AS id");
    assertEquals(
        new Overlap("", "", true),
        Overlap.of(
            () -> run(writer, first.replace("$using", "USING " + format)),
            () -> run(other, second.replace("$using", "USING " + format))));
    assertEquals(rows, run(other, "SELECT * FROM $t"));
  }

  /** The other program takes no lock, like a statement in a catalog with the user's identity. */
  @ParameterizedTest
  @ValueSource(strings = {"CREATE TABLE IF NOT EXISTS", "CREATE OR REPLACE TABLE"})
  void aCreationLosesToATableThatAnotherProgramHasCreatedMeanwhile(String create) {
    table += "_new";
    Identifier name = Identifier.of(new String[] {"db"}, table.substring("ice.db.".length()));
    TableInfo definition =
        new TableInfo.Builder()
            .withColumns(new Column[] {Column.create("id", DataTypes.IntegerType)})
            .build();
    Overlap overlap =
        Overlap.of(
            () -> changesOf(writer, create + " " + table + " AS SELECT hold(2) AS id", ERROR_CLASS),
            () -> {
              ((TableCatalog) Catalogs.get("ice", other.spark())).createTable(name, definition);
              return "";
            });
    assertEquals(new Overlap("none", "", false), overlap);
  }

  /** Iceberg logs in the middle of narrowing the scan, so a slow log lets the other stage pass. */
  @Test
  void anUpdateWithASubqueryDoublesNoRow() {
    String name = "org.apache.iceberg.spark.source.SparkCopyOnWriteScan";
    AtomicInteger pauses = new AtomicInteger();
    Appender slow =
        new AbstractAppender("slow", null, null, true, Property.EMPTY_ARRAY) {
          @Override
          public void append(LogEvent event) {
            pauses.incrementAndGet();
            Errors.orThrow(() -> Thread.sleep(1000));
          }
        };
    slow.start();
    Configurator.setLevel(name, Level.INFO);
    Logger logger = (Logger) LogManager.getLogger(name);
    logger.addAppender(slow);
    try {
      run(other, "UPDATE $t SET p = 9 WHERE id IN (SELECT id FROM range(2))");
    } finally {
      logger.removeAppender(slow);
    }
    assertEquals("[1,9][2,2]", run(other, "SELECT * FROM $t"));
    assertEquals(1, pauses.get());
  }

  @Test
  void backfillsOfDifferentPartitionsRunInParallel() {
    String backfill = "INSERT OVERWRITE $t PARTITION (p = %1$d) SELECT %2$s FROM $t WHERE p = %1$d";
    Overlap overlap =
        Overlap.of(
            () -> run(writer, backfill.formatted(1, "hold(id) + 10")),
            () -> run(other, backfill.formatted(2, "id + 20")));
    assertEquals(new Overlap("", "", false), overlap);
    assertEquals("[11,1][22,2]", run(other, "SELECT * FROM $t"));
  }

  @Test
  void aReplacementThatHasWaitedIsRefusedIfAnotherUserNowOwnsTheTable() throws IOException {
    server.grant(new GrantMessages.Grant("CREATE", "CATALOG", List.of("ice"), "ann"));
    table += "_new";
    Background replacement;
    try (ClusterLock lock = ClusterLock.take(table, true)) {
      assertTrue(new Background(() -> run(other, "CREATE TABLE $t (id INT)")).waitsForLock());
      Session ann = server.session("ann");
      replacement = new Background(() -> run(ann, "CREATE OR REPLACE TABLE $t AS SELECT 1 AS id"));
      assertTrue(replacement.waitsForLock());
      lock.checkStillHeld();
    }
    assertTrue(replacement.result().contains(ServerWithAuthorization.DENIED), replacement.result());
  }

  @ParameterizedTest
  @CsvSource({"iceberg, ice.db.owned", "delta, owned"})
  void aRunningReplacementDoesNotUndoAChangeOfTheOwner(String format, String name) {
    table = name;
    run(other, "CREATE TABLE $t (id INT) USING " + format + "; ALTER TABLE $t OWNER TO ann");
    Overlap overlap =
        Overlap.of(
            () -> run(writer, REPLACE.replace(" AS SELECT", " USING " + format + " AS SELECT")),
            () -> run(other, "ALTER TABLE $t OWNER TO bob"));
    assertEquals("", overlap.first());
    String description = run(other, "DESCRIBE EXTENDED $t");
    assertTrue(description.contains("[Owner,bob,]"), overlap + description);
  }
}
