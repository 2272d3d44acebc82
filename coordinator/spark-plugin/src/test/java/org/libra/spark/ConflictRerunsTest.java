package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.libra.spark.write.conflicts.WriteConflict.ERROR_CLASS;

import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.IntStream;
import org.apache.spark.SparkContext;
import org.apache.spark.TaskContext;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.sql.api.java.UDF1;
import org.apache.spark.sql.types.DataTypes;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.DisabledIfEnvironmentVariable;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.libra.spark.ConnectServer.Client;
import org.libra.spark.Overlap.Background;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.NeedsLake;
import org.libra.spark.common.UserCode;
import org.libra.spark.metadata.CoordinatorTable;
import org.libra.spark.metadata.RowsMessages.Answer;
import org.libra.spark.protocol.CallerInfo;
import org.libra.spark.protocol.OperationsReport;
import org.libra.spark.request.Caller;
import org.libra.spark.request.RequestContext;
import org.libra.spark.usage.OperationTracker;
import org.libra.spark.write.WriteAttempts;
import org.libra.spark.write.locks.ClusterLock;
import org.libra.spark.write.locks.LockedCommand;
import org.libra.spark.write.locks.TableTurn;

/**
 * Writes that lose a conflict. The test takes the table's turn, so that a client's write waits just
 * before its commit, and then commits another write. Each table begins with (1, 1) and (2, 2).
 */
@NeedsLake
@Timeout(300)
@SuppressWarnings("try")
class ConflictRerunsTest {
  private static final String MERGE =
      "MERGE INTO $t t USING (SELECT 1 AS p) s ON t.p = s.p WHEN MATCHED THEN UPDATE SET id = id +"
          + " 10";
  private static final String COMPACT = "INSERT OVERWRITE $t SELECT id + 10, p FROM $t";
  private static final String INSERT = "INSERT INTO $t VALUES (3, 1)";

  private static ConnectServer server;
  private static Session admin;
  private static Path root;
  private static int tables;

  /** Runs in the first task of each run that calls the function {@code meanwhile}. */
  private static volatile Runnable inEachRun;

  private static final Set<String> SEEN_RUNS = new HashSet<>();

  private Client client;
  private String table;
  private org.apache.hadoop.fs.Path directory;

  /** The answer to a request, with how often it has run, and what it may have changed. */
  private record Outcome(String answer, String operation, String session) {
    int runs() {
      return 1 + WriteAttempts.of(session + "/" + operation).reruns();
    }

    void assertSucceeds(int runs) {
      assertFalse(answer.startsWith("ERROR"), answer);
      assertEquals(runs, runs());
    }

    void assertFails(String error, int runs) {
      assertTrue(answer.startsWith("ERROR") && answer.contains(error), answer);
      assertEquals(runs, runs());
      assertEquals("none", changes());
    }

    String changes() {
      return WriteAttempts.of(session + "/" + operation).cancelAndGetStatus().changes();
    }
  }

  @BeforeAll
  static void start(@TempDir Path warehouse) {
    root = warehouse;
    server =
        new ConnectServer(
            warehouse,
            Map.of(
                "spark.master", "local[3]",
                "spark.sql.extensions",
                    "io.delta.sql.DeltaSparkSessionExtension,"
                        + "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions",
                "spark.sql.catalog.spark_catalog",
                    "org.apache.spark.sql.delta.catalog.DeltaCatalog",
                "spark.sql.catalog.ice", "org.apache.iceberg.spark.SparkCatalog",
                "spark.sql.catalog.ice.type", "hadoop",
                "spark.sql.catalog.ice.warehouse", warehouse.resolve("ice").toString(),
                "spark.sql.sources.partitionOverwriteMode", "dynamic",
                "spark.sql.shuffle.partitions", "2",
                "spark.databricks.delta.snapshotPartitions", "1"));
    admin = server.spark.session("admin");
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  @BeforeEach
  void connect() {
    client = server.client("admin");
  }

  private void create(String format) {
    String name = "t" + tables++;
    boolean isIceberg = format.startsWith("iceberg");
    table = isIceberg ? "ice.db." + name : name;
    String properties =
        switch (format) {
          case "iceberg with delete files" -> "TBLPROPERTIES (write.merge.mode = 'merge-on-read')";
          case "delta with deletion vectors" ->
              "TBLPROPERTIES (delta.enableDeletionVectors = true)";
          default -> "";
        };
    run(
        "CREATE TABLE $t USING %s PARTITIONED BY (p) %s AS VALUES (1, 1), (2, 2) AS v(id, p)"
            .formatted(format.split(" ")[0], properties));
    directory =
        new org.apache.hadoop.fs.Path(root.resolve(isIceberg ? "ice/db/" + name : name).toUri());
  }

  /** A new session has none of the tables that Iceberg's catalog caches. */
  private String run(String sql) {
    return server.spark.session("admin").run(sql.replace("$t", table).split(";"));
  }

  private static OperationsReport.Operation report(String operation) {
    SparkContext context = admin.spark().sparkContext();
    return OperationTracker.reportChangesSince(0, context).operations().get(operation);
  }

  /** A statement is SQL, or a plan in Protobuf's text format that begins with {@code command}. */
  private Outcome send(String operation, String statement) {
    String text = statement.replace("$t", table).replace("$directory", directory.toString());
    String plan = text.startsWith("command") ? text : "root { sql { query: \"" + text + "\" } }";
    return new Outcome(
        client.execute("operation_id: '" + operation + "'", plan), operation, client.session());
  }

  /** Runs an action as an operation whose commits have waited for turns so long already. */
  private static void asOperation(Duration waited, Runnable action) {
    String id = UUID.randomUUID().toString();
    WriteAttempts.onRequest(
        ExecutePlanRequest.newBuilder().setSessionId(id).setOperationId(id).build());
    WriteAttempts.of(id + "/" + id).addTurnWait(waited);
    Caller caller = Caller.of("admin", new CallerInfo(List.of(), true, true, false, false));
    var properties =
        Map.of(DriverContext.SESSION_ID_PROPERTY, id, DriverContext.OPERATION_ID_PROPERTY, id);
    new RequestContext(caller, "admin", properties).serve(action);
  }

  private void commitWithoutTurn(String statements) {
    for (String sql : statements.replace("$t", table).split(";")) {
      Runnable commit = () -> admin.spark().newSession().sql(sql);
      String error =
          new Background(
                  () -> {
                    asOperation(Duration.ofHours(1), commit);
                    return "";
                  })
              .result();
      assertEquals("", error);
    }
  }

  /** Holds the client's statements before their commits, and runs an action meanwhile. */
  private List<Outcome> whileHeld(List<String> statements, Runnable action) {
    List<String> ids = statements.stream().map(it -> UUID.randomUUID().toString()).toList();
    Background[] requests = new Background[ids.size()];
    try (TableTurn turn = TableTurn.take(directory)) {
      for (int i = 0; i < requests.length; i++) {
        String id = ids.get(i);
        String statement = statements.get(i);
        requests[i] = new Background(() -> send(id, statement).answer());
        awaitTurnWait(id, requests[i]);
      }
      action.run();
    }
    return IntStream.range(0, requests.length)
        .mapToObj(i -> new Outcome(requests[i].result(), ids.get(i), client.session()))
        .toList();
  }

  private static void awaitTurnWait(String operation, Background request) {
    while (report(operation) == null || !waitsForTurn(report(operation).lockWait())) {
      assertFalse(request.isDone(), () -> "the statement was not held: " + request.result());
      Errors.orThrow(() -> Thread.sleep(20));
    }
  }

  private static boolean waitsForTurn(OperationsReport.LockWait wait) {
    return wait != null && wait.table().startsWith("turn of ");
  }

  private Outcome beside(String held, String winner) {
    return whileHeld(List.of(held), () -> commitWithoutTurn(winner)).get(0);
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          delta | MERGE | [11,1][13,1][2,2]
          iceberg | MERGE | [11,1][13,1][2,2]
          iceberg with delete files | MERGE | [11,1][13,1][2,2]
          iceberg | DELETE FROM $t WHERE id % 2 = 1 | [2,2]
          delta | INSERT INTO $t SELECT max(id) + 10, 2 FROM $t | [1,1][13,2][2,2][3,1]
          parquet | INSERT INTO $t SELECT 3, 1 WHERE NOT EXISTS (SELECT * FROM $t WHERE id = 3) | [1,1][2,2][3,1]
          iceberg | INSERT INTO $t SELECT 3, 1 WHERE NOT EXISTS (SELECT * FROM $t WHERE id = 3) | [1,1][2,2][3,1]
          iceberg | MERGE INTO $t USING (SELECT 3 AS k) ON id = k WHEN NOT MATCHED THEN INSERT (id, p) VALUES (k, 1) | [1,1][2,2][3,1]
          parquet | COMPACT | [11,1][12,2][13,1]
          iceberg | COMPACT | [11,1][12,2][13,1]
          delta | REPLACE TABLE $t USING delta AS SELECT id + 10 AS id, p FROM $t | [11,1][12,2][13,1]
          iceberg | REPLACE TABLE $t AS SELECT id + 10 AS id, p FROM $t | [11,1][12,2][13,1]
          """)
  void theLoserRunsAgainAndSeesTheRowOfTheWinner(String format, String write, String rows) {
    create(format);
    beside(Map.of("MERGE", MERGE, "COMPACT", COMPACT).getOrDefault(write, write), INSERT)
        .assertSucceeds(2);
    assertEquals(rows, run("SELECT * FROM $t"));
  }

  @ParameterizedTest
  @DisabledIfEnvironmentVariable(named = "LIBRA_TEST_TIER", matches = "short")
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          delta with deletion vectors | MERGE | [11,1][13,1][2,2]
          delta | COMPACT | [11,1][12,2][13,1]
          delta | UPDATE $t SET id = id + 10 WHERE p = 1 | [11,1][13,1][2,2]
          iceberg | UPDATE $t SET id = id + 10 WHERE p = 1 | [11,1][13,1][2,2]
          delta | DELETE FROM $t WHERE id % 2 = 1 | [2,2]
          iceberg | WITH c AS (SELECT * FROM $t) INSERT OVERWRITE $t SELECT id + 10, p FROM c | [11,1][12,2][13,1]
          parquet | INSERT OVERWRITE IDENTIFIER('$t') SELECT id + 10, p FROM $t | [11,1][12,2][13,1]
          """)
  void soDoOtherKindsOfWrites(String format, String write, String rows) {
    theLoserRunsAgainAndSeesTheRowOfTheWinner(format, write, rows);
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          iceberg | write_operation_v2 { table_name: '$t' mode: MODE_OVERWRITE_PARTITIONS
          parquet | write_operation { table { table_name: '$t' save_method: TABLE_SAVE_METHOD_INSERT_INTO } mode: SAVE_MODE_OVERWRITE
          delta | write_operation { source: 'delta' path: '$directory' mode: SAVE_MODE_OVERWRITE
          """)
  void aDataFrameReadsTheNewRowsInItsSecondRun(String format, String write) {
    create(format);
    String input = " input { sql { query: 'SELECT id + 10 AS id, p FROM $t' } } } }";
    beside("command { " + write + input, INSERT).assertSucceeds(2);
    assertEquals("[11,1][12,2][13,1]", run("SELECT * FROM $t"));
  }

  @Test
  void aWriteWithAnObservationDoesNotRunAgain() {
    create("iceberg");
    String write =
        "command { write_operation_v2 { table_name: '$t' mode: MODE_OVERWRITE_PARTITIONS input {"
            + " common { plan_id: 1 } collect_metrics { name: 'rows' metrics { expression_string {"
            + " expression: 'count(1)' } } input { sql { query: 'SELECT * FROM $t' } } } } } }";
    beside(write, INSERT).assertFails("its observation", 1);
  }

  @Test
  void aCompactionRunsAgainAndReturnsItsMetrics() {
    create("delta");
    run(INSERT + "; INSERT INTO $t VALUES (5, 1)");
    Outcome outcome = beside("OPTIMIZE $t", "DELETE FROM $t WHERE id = 3");
    outcome.assertSucceeds(2);
    assertTrue(outcome.answer().contains("numFilesAdded") && outcome.answer().contains(table));
    assertEquals("[1,1][2,2][5,1]", run("SELECT * FROM $t"));
  }

  @ParameterizedTest
  @ValueSource(strings = {"delta", "iceberg"})
  void noneOfSeveralLosersRunsMoreThanTwice(String format) {
    create(format);
    List<Outcome> outcomes = whileHeld(List.of(MERGE, MERGE, MERGE), () -> {});
    outcomes.forEach(it -> assertFalse(it.answer().startsWith("ERROR"), it.answer()));
    assertEquals(List.of(1, 2, 2), outcomes.stream().map(Outcome::runs).sorted().toList());
    assertEquals("[2,2][31,1]", run("SELECT * FROM $t"));
  }

  @ParameterizedTest
  @ValueSource(strings = {"delta", "iceberg"})
  void replacementsOfOneTableSucceedAsInSequence(String format) {
    create(format);
    String replace = "CREATE OR REPLACE TABLE $t USING %s AS SELECT id + 10 AS id FROM $t";
    List<Outcome> outcomes = whileHeld(Collections.nCopies(3, replace.formatted(format)), () -> {});
    outcomes.forEach(it -> assertFalse(it.answer().startsWith("ERROR"), it.answer()));
    assertEquals("[31][32]", run("SELECT * FROM $t"));
  }

  /** The new table has the version that the write has read, or an earlier or a later one. */
  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          INSERT INTO $t VALUES (4, 1) | 1
          INSERT INTO $t VALUES (4, 1) | 0
          INSERT INTO $t VALUES (4, 1) | 2
          OPTIMIZE $t | 1
          ALTER TABLE $t ADD COLUMN c INT | 1
          """)
  void aWriteToADroppedDeltaTableDoesNotCommitIntoItsSuccessor(String write, int inserts) {
    create("delta");
    run(INSERT);
    Runnable recreate =
        () ->
            commitWithoutTurn(
                "DROP TABLE $t; CREATE TABLE $t (name STRING) USING delta"
                    + "; INSERT INTO $t VALUES ('a')".repeat(inserts));
    whileHeld(List.of(write), recreate).get(0).assertFails(ERROR_CLASS, 1);
    assertEquals("[a]".repeat(inserts), run("SELECT * FROM $t"));
    assertTrue(run("DESCRIBE HISTORY $t LIMIT 1").startsWith("[" + inserts + ","));
  }

  @ParameterizedTest
  @CsvSource({
    "DROP TABLE $t, false",
    "ALTER TABLE $t RENAME TO $t_new, false",
    "'INSERT INTO $t VALUES (3, 1)', true"
  })
  void theRemovalOfADeltaTableAndItsCommitsExcludeEachOther(String sql, boolean isRemovalHeld)
      throws IOException {
    create("delta");
    Background statement;
    try (ClusterLock held = LockedCommand.lockDeltaDirectory(directory, isRemovalHeld)) {
      statement = new Background(() -> run(sql));
      assertTrue(statement.waitsForLock());
    }
    assertEquals("", statement.result());
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          delta | ALTER TABLE $t ADD COLUMN c INT
          delta | REPLACE TABLE $t USING delta PARTITIONED BY (p) AS VALUES (7, 1) AS v(id, p)
          iceberg | INSERT INTO $t VALUES (3, 1); ALTER TABLE $t ADD COLUMN c INT
          iceberg | INSERT INTO $t VALUES (3, 1); ALTER TABLE $t RENAME COLUMN id TO key
          iceberg | REPLACE TABLE $t PARTITIONED BY (p) AS VALUES (7, 1) AS v(id, p)
          """)
  void aWriteDoesNotRunAgainOnAnotherSchemaOrTable(String format, String change) {
    create(format);
    beside(MERGE, change).assertFails(ERROR_CLASS, 1);
    assertFalse(run("SELECT * FROM $t").contains("[11,"));
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          iceberg | CREATE OR REPLACE TEMP VIEW source AS SELECT 2 AS p | view source
          delta | CREATE OR REPLACE TEMP VIEW NESTED AS SELECT 2 AS p | view nested
          delta | CREATE OR REPLACE GLOBAL TEMP VIEW base AS SELECT 2 AS p | view global_temp.base
          iceberg | SET VAR step = 500 | variable step
          iceberg | SET TIME ZONE 'Asia/Tokyo' | setting spark.sql.session.timeZone
          """)
  void aWriteDoesNotRunAgainInAChangedSession(String format, String change, String changed) {
    mergeFromViewsBeside(format, change).assertFails("session's " + changed + " has changed", 1);
    assertEquals("[1,1][2,2][3,1]", run("SELECT * FROM $t"));
  }

  @ParameterizedTest
  @ValueSource(strings = {"TEMP VIEW base", "GLOBAL TEMP VIEW source"})
  void aWriteRunsAgainIfItsSessionGetsAViewThatTheWriteDoesNotUse(String view) {
    mergeFromViewsBeside("iceberg", "CREATE " + view + " AS SELECT 2 AS p").assertSucceeds(2);
    assertEquals("[11,1][13,1][2,2]", run("SELECT * FROM $t"));
  }

  @Test
  void aWriteRunsAgainIfIcebergAddsSettingsToItsSession() {
    admin.run("CREATE TABLE ice.db.compacted USING iceberg AS SELECT 1 AS id");
    String compaction =
        "CALL ice.system.rewrite_data_files(table => 'db.compacted', options => map('rewrite-all',"
            + " 'true'))";
    mergeFromViewsBeside("delta", compaction).assertSucceeds(2);
    String setting = client.sql("SET spark.sql.catalog.default_iceberg");
    assertTrue(setting.contains("SparkCatalog"), setting);
    assertEquals("[11,1][13,1][2,2]", run("SELECT * FROM $t"));
  }

  /** Runs a MERGE that loses a conflict, and changes its session before the second run. */
  private Outcome mergeFromViewsBeside(String format, String change) {
    create(format);
    client.sql("CREATE OR REPLACE GLOBAL TEMP VIEW base AS SELECT 1 AS p");
    client.sql("CREATE TEMP VIEW Nested AS TABLE global_temp.base");
    client.sql("CREATE TEMP VIEW source AS TABLE nested");
    client.sql("DECLARE step = 10");
    String merge =
        "MERGE INTO $t USING (SELECT p AS q, step AS n FROM source) ON p = q WHEN MATCHED THEN"
            + " UPDATE SET id = id + n";
    Runnable meanwhile =
        () -> {
          commitWithoutTurn(INSERT);
          client.sql(change);
        };
    return whileHeld(List.of(merge), meanwhile).get(0);
  }

  @Test
  void aLoserWhoseTableIsDroppedBeforeItsTurnReportsTheConflict() {
    create("iceberg");
    String id = UUID.randomUUID().toString();
    Background request;
    try (TableTurn turn = TableTurn.take(directory)) {
      request = new Background(() -> send(id, MERGE).answer());
      awaitTurnWait(id, request);
      commitWithoutTurn(INSERT);
      // The drop gets the turn after the write's first commit, and before its second run.
      Callable<String> drop =
          () -> {
            try (TableTurn next = TableTurn.take(directory)) {
              return run("DROP TABLE $t");
            }
          };
      assertTrue(new Background(drop).waitsForLock());
    }
    new Outcome(request.result(), id, client.session()).assertFails("the table was dropped", 1);
  }

  /** Each fetch of the system table returns a different row, and both writes scan it repeatedly. */
  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          MERGE INTO $t USING libra.system.statements ON id = tasks WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT (id, p) VALUES (tasks, length(executed_as)) | [2,2][3,1]
          UPDATE $t SET p = 9 WHERE id IN (SELECT tasks FROM libra.system.statements) | [1,9][2,2][3,1]
          """)
  void aWriteOfRowsFetchesASystemTableOnce(String write, String rows) {
    create("iceberg");
    run(INSERT);
    AtomicInteger fetches = new AtomicInteger();
    Background request = new Background(() -> send(UUID.randomUUID().toString(), write).answer());
    while (!request.isDone()) {
      CoordinatorTable.pollNext("")
          .ifPresent(
              page -> {
                Object tasks = fetches.incrementAndGet();
                List<Object> row = new ArrayList<>();
                page.columns().forEach(it -> row.add(it.equals("tasks") ? tasks : null));
                CoordinatorTable.deliverAnswer(new Answer(page.id(), "", List.of(row), null));
              });
    }
    assertEquals(rows, run("SELECT * FROM $t"), request.result());
    assertEquals(1, fetches.get());
  }

  private void connectAsAnn() {
    for (String privilege : List.of("SELECT", "MODIFY")) {
      server.spark.grant(privilege, "default." + table, "ann");
    }
    client = server.client("ann");
  }

  @ParameterizedTest
  @ValueSource(strings = {"delta", "parquet"})
  void theSecondRunNeedsThePrivilegesAgain(String format) {
    create(format);
    connectAsAnn();
    Runnable revoke =
        () -> {
          commitWithoutTurn(INSERT);
          server.spark.prune("default." + table);
        };
    Outcome outcome = whileHeld(List.of(format.equals("delta") ? MERGE : COMPACT), revoke).get(0);
    assertTrue(outcome.answer().contains(Errors.PERMISSION_DENIED), outcome.answer());
    assertEquals("none", outcome.changes());
    assertEquals("[1,1][2,2][3,1]", run("SELECT * FROM $t"));
  }

  @Test
  void theSecondRunReadsItsSourceUnderTheNewPolicy() {
    create("delta");
    run("CREATE TABLE $t_source USING parquet AS VALUES (100), (200) AS v(amount)");
    connectAsAnn();
    server.spark.grant("SELECT", "default." + table + "_source", "ann");
    Runnable restrict =
        () -> {
          commitWithoutTurn(INSERT);
          server.spark.addPolicy("default." + table + "_source", "", "amount < 150");
        };
    String merge =
        "MERGE INTO $t USING (SELECT int(sum(amount)) AS total FROM $t_source) ON p = 1"
            + " WHEN MATCHED THEN UPDATE SET id = id + total";
    try {
      whileHeld(List.of(merge), restrict).get(0).assertSucceeds(2);
    } finally {
      server.spark.removePolicies();
    }
    assertEquals("[101,1][103,1][2,2]", run("SELECT * FROM $t"));
  }

  @Test
  void anOverwriteRunsAgainIfOnlyARowFilterReadsItsTarget() {
    create("parquet");
    run("CREATE TABLE $t_source USING parquet AS VALUES (1, 1), (3, 1), (4, 1) AS v(id, p)");
    connectAsAnn();
    server.spark.grant("SELECT", "default." + table + "_source", "ann");
    server.spark.addPolicy(
        "default." + table + "_source",
        "",
        "id IN (SELECT t.id FROM spark_catalog.default.%s t)".formatted(table));
    try {
      beside(COMPACT + "_source", INSERT).assertSucceeds(2);
    } finally {
      server.spark.removePolicies();
    }
    assertEquals("[11,1][13,1][2,2]", run("SELECT * FROM $t"));
  }

  @Test
  void aUserCanTurnRerunsOff() {
    create("delta");
    connectAsAnn();
    String refusal = client.sql("SET spark.libra.write.retryConflicts = never");
    assertTrue(refusal.contains("INVALID_CONF_VALUE") && refusal.contains("boolean"), refusal);
    client.sql("SET spark.libra.write.retryConflicts = false");
    beside(MERGE, INSERT).assertFails(ERROR_CLASS, 1);
  }

  @Test
  void aScriptDoesNotRunAgainAndMayHaveWritten() {
    create("iceberg");
    run("CREATE TABLE $t_log (id INT)");
    Outcome outcome = beside("BEGIN INSERT INTO $t_log VALUES (1); " + MERGE + "; END", INSERT);
    assertTrue(outcome.answer().contains(ERROR_CLASS), outcome.answer());
    assertEquals("possible", outcome.changes());
  }

  @Test
  void aProcedureGetsTheErrorClassAndKeepsTheCause() {
    create("iceberg");
    run(INSERT);
    String id = UUID.randomUUID().toString();
    String call =
        "CALL ice.system.rewrite_data_files(table => '%s', options => map('rewrite-all', 'true'))";
    Background request;
    try (TableTurn turn = TableTurn.take(directory)) {
      request = new Background(() -> client.detailsOfFailure(id, call.formatted(table)));
      awaitTurnWait(id, request);
      commitWithoutTurn("DELETE FROM $t WHERE id = 3");
    }
    String details = request.result();
    for (String part : List.of(ERROR_CLASS, "40001", "iceberg.exceptions.ValidationException")) {
      assertTrue(details.contains(part), details);
    }
    assertEquals("none", new Outcome(details, id, client.session()).changes());
  }

  /** Gives the client the function {@code meanwhile(INT)}, which returns its argument. */
  private void beforeEachCommit(Runnable action) {
    inEachRun = action;
    SEEN_RUNS.clear();
    UDF1<Integer, Integer> meanwhile =
        value -> {
          synchronized (SEEN_RUNS) {
            if (SEEN_RUNS.add(
                TaskContext.get().getLocalProperty(DriverContext.RERUN_START_PROPERTY))) {
              inEachRun.run();
            }
          }
          return value;
        };
    client.sql("SELECT 1");
    DriverContext.connectSession("u", client.session())
        .session()
        .udf()
        .register("meanwhile", meanwhile, DataTypes.IntegerType);
  }

  @Test
  void userCodeRunsAgainOnlyWithConsentAndAtMostTwice() {
    create("iceberg");
    String update = "UPDATE $t SET id = meanwhile(id) + 10 WHERE p = 1";
    beforeEachCommit(() -> commitWithoutTurn(INSERT));
    send(UUID.randomUUID().toString(), update).assertFails(ERROR_CLASS, 1);
    SEEN_RUNS.clear();
    client.sql("SET " + UserCode.REPEAT_KEY + " = true");
    send(UUID.randomUUID().toString(), update).assertFails("3 conflicts in a row", 3);
    assertEquals("[0]", run("SELECT count(*) FROM $t WHERE id > 10"));
  }

  @Test
  void aCommitWaitsForATurnOnlyUntilItsLimit() {
    create("parquet");
    try (TableTurn turn = TableTurn.take(directory)) {
      long began = System.nanoTime();
      asOperation(Duration.ofSeconds(58), () -> admin.spark().sql(INSERT.replace("$t", table)));
      Duration waited = Duration.ofNanos(System.nanoTime() - began);
      assertTrue(waited.toSeconds() >= 2 && waited.toSeconds() < 50, waited.toString());
    }
  }

  @Test
  void aWriteThatWaitsForATurnCanBeCancelled() {
    create("iceberg");
    String id = UUID.randomUUID().toString();
    try (TableTurn turn = TableTurn.take(directory)) {
      Background request = new Background(() -> send(id, MERGE).answer());
      awaitTurnWait(id, request);
      WriteAttempts.cancelOperation(client.session(), id, true);
      new Outcome(request.result(), id, client.session()).assertFails("SPARK_JOB_CANCELLED", 1);
    }
  }
}
