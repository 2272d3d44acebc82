package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeTrue;
import static org.libra.spark.FailedWrites.changesOf;

import example.remote.RemoteCalls;
import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.DisabledIfEnvironmentVariable;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.libra.spark.ConnectServer.Client;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.common.Errors;

/** Statements for which plain Spark gives up the old rows too early, or keeps them too long. */
@DisabledIfEnvironmentVariable(named = "LIBRA_TEST_TIER", matches = "short")
@Timeout(600)
class KeptRowsTest {
  @TempDir static Path root;
  private static RemoteWarehouse warehouse;
  private static Session admin;
  private static Pipeline pipeline;
  private static int tables;

  @BeforeAll
  static void start() {
    warehouse =
        new RemoteWarehouse(
            root,
            Map.of(
                "spark.master",
                "local[2]",
                // The default would contact a real server for the scheme webhdfs.
                "spark.hadoop.spark.sql.streaming.checkpointFileManagerClass",
                "org.apache.spark.sql.execution.streaming.checkpointing.FileSystemBasedCheckpointFileManager"));
    admin = warehouse.server.spark.session("admin");
    pipeline = new Pipeline(warehouse.server, "admin", root);
  }

  @AfterAll
  static void stop() {
    warehouse.close();
  }

  @AfterEach
  void stopObserving() {
    RemoteCalls.observer = RemoteCalls.NO_OBSERVER;
  }

  @ParameterizedTest
  @ValueSource(strings = {"", "USING csv PARTITIONED BY (p)"})
  void aMaterializedViewKeepsItsRowsUntilTheNewOnesCommit(String clauses) {
    pipeline.assertViewIsReplacedAtOnce("View" + tables++, clauses);
  }

  @Test
  void aViewWhoseFilesWouldBeMisreadNeedsAFullRefresh() {
    String create = "CREATE MATERIALIZED VIEW retyped AS SELECT ";
    pipeline.complete(create + "1 AS id", "");
    pipeline.complete(create + "2 AS id, 3 AS added", "");
    String other = "; CREATE MATERIALIZED VIEW unrelated AS SELECT 1 AS id";
    String retyped = create + "'x' AS id, 4 AS added" + other;
    String refused = pipeline.run(retyped, "");
    assertTrue(refused.contains("the type of its column id changes"), refused);
    pipeline.complete(retyped, "refresh_selection: 'unrelated'");
    assertEquals("[2,3]", admin.run("TABLE retyped"));
    pipeline.complete(retyped, "full_refresh_selection: 'default.retyped'");
    assertEquals("[x,4]", admin.run("TABLE retyped"));
  }

  @Test
  void aPipelineReplacesNoExternalTable() {
    admin.run("CREATE TABLE outside USING parquet LOCATION 'file:" + root + "/out' AS SELECT 1 id");
    String events = pipeline.run("CREATE MATERIALIZED VIEW outside AS SELECT 2 AS id", "");
    assertFalse(events.contains(Pipeline.COMPLETED), events);
    assertEquals("[1]", admin.run("TABLE outside"));
  }

  @Test
  void aStreamingTableWithOtherFilesIsRefusedBeforeItGetsALog() {
    admin.run(
        "CREATE TABLE filled USING parquet AS SELECT 1 AS id", "CREATE TABLE feed LIKE filled");
    RemoteCalls.observer = (call, target) -> assertFalse(call.endsWith("mkdirs"), target);
    String events = pipeline.run("CREATE STREAMING TABLE filled AS SELECT * FROM STREAM feed", "");
    assertTrue(events.contains("files that no streaming query has written"), events);
    assertFalse(events.contains("Flow "), events);
  }

  private static List<String> names(Path directory) throws IOException {
    try (Stream<Path> entries = Files.list(directory)) {
      return entries.map(it -> it.getFileName().toString()).sorted().toList();
    }
  }

  @ParameterizedTest
  @ValueSource(strings = {"absolute link", "relative link", "file"})
  void anOverwriteReplacesALinkOrAFileOnlyAtItsCommit(String kind) throws IOException {
    Path parent = root.resolve("parent" + tables++);
    Path target = Files.createDirectories(parent.resolve("monday"));
    Path latest = parent.resolve("latest");
    Files.writeString(target.resolve("old.csv"), "1\n");
    if (kind.equals("file")) {
      Files.writeString(latest, "1\n");
    } else {
      Files.createSymbolicLink(latest, kind.startsWith("absolute") ? target : Path.of("monday"));
    }
    String overwrite = "INSERT OVERWRITE DIRECTORY 'file:" + latest + "' USING csv ";
    String read = "SELECT * FROM csv.`file:" + latest + "`";
    assertEquals("none", changesOf(admin, overwrite + FailedWrites.QUERY, "bad row"));
    assertEquals("[1]", admin.run(read));
    assertEquals(List.of("latest", "monday"), names(parent));
    assertEquals("[5]", admin.run(overwrite + "SELECT 5", read));
    assertFalse(Files.isSymbolicLink(latest));
    assertEquals(List.of("latest", "monday"), names(parent));
    assertEquals(List.of("old.csv"), names(target));
  }

  @Test
  void aFailedCommitRestoresTheFileThatItHasReplaced() throws IOException {
    Path file = Files.writeString(Files.createDirectory(root.resolve("undo")).resolve("f"), "1\n");
    RemoteCalls.observer =
        (call, target) -> {
          if (call.equals("file.rename") && target.startsWith(file + "/")) {
            throw new IOException("injected fault");
          }
        };
    String sql = "INSERT OVERWRITE DIRECTORY 'webhdfs://store" + file + "' USING csv SELECT 5";
    assertEquals("none", changesOf(admin, sql, "injected fault"));
    assertEquals("1\n", Files.readString(file));
    assertEquals(List.of("f"), names(file.getParent()));
  }

  @Test
  void anOverwriteReplacesTheLinkOfAPartitionOnlyAtItsCommit() throws IOException {
    Path target = Files.createDirectories(root.resolve("archive/_temporary")).getParent();
    Files.writeString(target.resolve("old.csv"), "1\n");
    Path table = Files.createDirectory(root.resolve("days"));
    Files.createSymbolicLink(table.resolve("p=1"), target);
    admin.run(
        "CREATE TABLE days (id LONG, p INT) USING csv PARTITIONED BY (p) LOCATION 'file:%s'"
            .formatted(table),
        "MSCK REPAIR TABLE days");
    String overwrite = "INSERT OVERWRITE days PARTITION (p = 1) ";
    assertEquals("none", changesOf(admin, overwrite + FailedWrites.QUERY, "bad row"));
    assertEquals("[1,1]", admin.run("TABLE days"));
    assertEquals("[5,1]", admin.run(overwrite + "SELECT 5", "TABLE days"));
    assertEquals(List.of("_temporary", "old.csv"), names(target));
  }

  private static boolean isInHivesReplacement() {
    return Arrays.toString(Thread.currentThread().getStackTrace()).contains("Hive.replaceFiles");
  }

  /** Each row has a call that fails in the table {@code a} or {@code b}, and what follows. */
  @ParameterizedTest
  @CsvSource({
    "file.list, a, could not delete the old files, in-commit|possible",
    "file.list, b, could not delete the old files, in-commit|possible",
    "file.rename, a/part-, injected fault, none",
    "file.rename, b/part-, injected fault, in-commit|possible"
  })
  void eachClauseOfHivesWriterIsChecked(String fault, String path, String error, String changes) {
    assumeTrue(RemoteWarehouse.HAS_HIVE);
    String t = "hive" + tables++;
    boolean overwrites = fault.equals("file.list");
    for (String table : List.of(t + "a", t + "b")) {
      admin.run("CREATE TABLE " + table + " STORED AS textfile AS SELECT 1L AS id");
    }
    RemoteCalls.observer =
        (call, target) -> {
          // Hive only logs that it cannot list the files that it must delete.
          if (call.equals(fault)
              && target.matches(".*/" + t + path + "[^/]*")
              && (!overwrites || isInHivesReplacement())) {
            throw new IOException("injected fault");
          }
        };
    String sql =
        "FROM range(2, 3) INSERT # $a SELECT id INSERT # $b SELECT id"
            .replace("#", overwrites ? "OVERWRITE" : "INTO")
            .replace("$", t);
    String reported = changesOf(admin, sql, error);
    assertTrue(reported.matches(changes), reported);
    stopObserving();
    assertEquals(reported.equals("none"), admin.run("TABLE " + t + "a").equals("[1]"));
    if (overwrites) {
      assertEquals("[2][2]", admin.run(sql, "TABLE $a UNION ALL TABLE $b".replace("$", t)));
    }
  }

  /** Makes a temporary view that keeps the plan of a DataFrame, as Spark Connect does. */
  private static Client withViewOf(String relation) {
    Client client = warehouse.server.client("admin");
    assertEquals(
        "",
        client.execute(
            "command { create_dataframe_view { name: 'kept' input { %s } } }".formatted(relation)));
    return client;
  }

  private static void assertKept(Client client, String expected) {
    String answer = client.sql("SELECT 'sum ' || sum(id) || '.' FROM kept");
    assertTrue(answer.contains(expected), answer);
  }

  /** Each row changes the external table {@code $t}, whose directory is {@code $d}. */
  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '"',
      textBlock =
          """
          USING csv | ALTER TABLE $t ADD COLUMN c INT; COMMENT ON TABLE $t IS 'x'; INSERT INTO $t VALUES (2, 2) | sum 3.
          USING csv | DROP TABLE $t; CREATE TABLE $t (id INT) USING CSV LOCATION '$d' | sum 1.
          USING csv | ALTER TABLE $t SET LOCATION '$d_new' | $t has another directory
          USING csv | DROP TABLE $t | $t was dropped
          USING csv | DROP TABLE $t; CREATE TABLE $t (id INT) USING json LOCATION '$d' | $t has another format
          USING csv | ALTER TABLE $t SET SERDEPROPERTIES ('header' = 'true') | $t has another format
          USING csv | DROP TABLE $t; CREATE TABLE $t (a INT, id INT) USING csv LOCATION '$d' | $t has other columns
          STORED AS textfile | ALTER TABLE $t SET LOCATION '$d_new' | $t has another directory
          """)
  void aKeptPlanReadsThePresentTableOrFails(String format, String changes, String expected) {
    assumeTrue(RemoteWarehouse.HAS_HIVE);
    String t = "t" + tables++;
    addFile(t + "/0");
    admin.run("CREATE TABLE %s (id INT) %s LOCATION '%s'".formatted(t, format, pathOf(t)));
    Client client = withViewOf("read { named_table { unparsed_identifier: '" + t + "' } }");
    assertKept(client, "sum 1.");
    for (String sql : changes.split(";")) {
      admin.run(sql.replace("$t", t).replace("$d", pathOf(t)));
    }
    assertKept(client, expected.replace("$t", t));
    run(client, "DROP VIEW kept");
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "read { data_source { format: 'csv' schema: 'id INT' paths: '$d/a*' } }",
        "read { data_source { format: 'csv' schema: 'id INT' paths: '$d/b*' paths: '$d/a1' } }",
        "read { data_source { format: 'csv' schema: 'id INT' options { key: 'path' value: '$d/a?/*'"
            + " } } }",
        "sql { query: 'SELECT int(_c0) AS id FROM csv.`$d/a[0-9]`' }"
      })
  void eachStatementExpandsTheWildcardsOfAKeptPlan(String relation) {
    String t = "t" + tables++;
    String prefix = relation.contains("b*") ? "/b" : "/a";
    List.of("/a1/0", prefix + "2/0").forEach(it -> addFile(t + it));
    Client client = withViewOf(relation.replace("$d", pathOf(t)));
    assertKept(client, "sum 2.");
    addFile(t + prefix + "3/0");
    assertKept(client, "sum 3.");
    assertTrue(new File(root.toFile(), "warehouse/" + t).renameTo(new File(root.toFile(), t)));
    assertKept(client, "PATH_NOT_FOUND");
  }

  @Test
  void aPathThatMatchesOnlyLaterNeedsItsPrivilege() {
    String t = "t" + tables++;
    addFile(t + "/a1/0");
    warehouse.server.spark.grant("PATH", pathOf(t + "/a1"), "bob");
    var owner = warehouse.server.spark.session("admin");
    var rows = owner.as(() -> owner.spark().read().schema("id INT").csv(pathOf(t) + "/a*"));
    var bob = new Session("bob", owner.spark());
    assertEquals(1, bob.as(rows::count));
    addFile(t + "/a2/0");
    String error = assertThrows(Exception.class, () -> bob.as(rows::count)).getMessage();
    assertTrue(error.contains(ServerWithAuthorization.DENIED), error);
  }

  @Test
  void cachedRowsAreRefusedWhileTheirDirectoryIsGone() {
    String t = "t" + tables++;
    addFile(t + "/0");
    Client client =
        withViewOf(
            "read { data_source { format: 'csv' schema: 'id INT' paths: '" + pathOf(t) + "' } }");
    run(client, "CACHE TABLE kept");
    File directory = new File(root.toFile(), "warehouse/" + t);
    assertTrue(directory.renameTo(new File(root.toFile(), t)));
    assertKept(client, "PATH_NOT_FOUND");
    assertTrue(new File(root.toFile(), t).renameTo(directory));
    assertKept(client, "sum 1.");
    assertTrue(directory.renameTo(new File(root.toFile(), t)));
    run(client, "UNCACHE TABLE kept");
  }

  @Test
  void anEmptyLogOfAStreamHidesNoRowsInSilence() {
    String t = "t" + tables++;
    admin.run("CREATE TABLE " + t + " USING csv AS SELECT 1 AS id");
    File log = new File(root.toFile(), "warehouse/" + t + "/_spark_metadata");
    assertTrue(log.mkdir());
    Client client = withViewOf("read { named_table { unparsed_identifier: '" + t + "' } }");
    assertKept(client, "An empty _spark_metadata log hides");
    assertTrue(log.delete());
    assertKept(client, "sum 1.");
    assertFalse(log.exists());
  }

  private static void run(Client client, String sql) {
    String answer = client.sql(sql);
    assertFalse(answer.startsWith("ERROR"), answer);
  }

  private static String pathOf(String name) {
    return "webhdfs://store" + root + "/warehouse/" + name;
  }

  /** Adds a file with the id 1, as a program without the plug-in would. */
  private static void addFile(String name) {
    Path file = root.resolve("warehouse/" + name);
    Errors.orThrow(() -> Files.createDirectories(file.getParent()));
    Errors.orThrow(() -> Files.writeString(file, "1\n"));
  }
}
