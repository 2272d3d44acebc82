package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeTrue;
import static org.libra.spark.CommitsTest.admin;
import static org.libra.spark.CommitsTest.partitions;
import static org.libra.spark.CommitsTest.publishes;
import static org.libra.spark.CommitsTest.root;
import static org.libra.spark.CommitsTest.run;
import static org.libra.spark.CommitsTest.tables;
import static org.libra.spark.CommitsTest.tree;
import static org.libra.spark.CommitsTest.warehouse;

import example.remote.RemoteCalls;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.spark.sql.DataFrameWriter;
import org.apache.spark.sql.Dataset;
import org.apache.spark.sql.Row;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** The cases of {@link CommitsTest} for {@code saveAsTable} and views that replace an object. */
abstract class ReplacementCases {
  /** Returns a write with these changes of the defaults, such as {@code format=json by=p}. */
  private static DataFrameWriter<Row> writer(Dataset<Row> rows, String how, String table) {
    DataFrameWriter<Row> writer = rows.write().mode("overwrite");
    for (String part : how.split(" +")) {
      String[] pair = part.split("=");
      switch (pair[0]) {
        case "" -> {}
        case "format" -> writer.format(pair[1]);
        case "by" -> writer.partitionBy(pair[1].split("/"));
        case "buckets" -> writer.bucketBy(2, pair[1]);
        case "path" -> writer.option("path", pair[1] + "://store" + root + "/at/" + table);
        default -> writer.option(pair[0], pair[1]);
      }
    }
    return writer;
  }

  /** Saves the rows of a query in Libra. Returns "ok", or the text of the exception. */
  private static String saveAsTable(String query, String how, String table) {
    var session = warehouse.server.spark.session("admin");
    return session.as(
        () -> {
          try {
            writer(session.spark().sql(query), how, table).saveAsTable(table);
            return "ok";
          } catch (Exception error) {
            return error.toString();
          }
        });
  }

  /** Returns a table's definition, partitions, files and rows, without its name. */
  private static String stateOf(String name) throws IOException {
    var table = warehouse.plain.sharedState().externalCatalog().getTable("default", name);
    List<Object> state =
        new ArrayList<>(
            List.of(
                table.tableType(),
                table.provider(),
                table.storage(),
                table.schema().json(),
                table.partitionColumnNames(),
                table.bucketSpec(),
                table.properties().removed("transient_lastDdlTime"),
                table.partitionColumnNames().isEmpty() ? "" : partitions(name),
                warehouse.server.spark.session("admin").run("SELECT * FROM " + name)));
    for (Path directory : List.of(root.resolve("warehouse/" + name), root.resolve("at/" + name))) {
      state.add(Files.exists(directory) ? tree(directory) : List.of());
    }
    // Plain Spark writes no marker in the mode for dynamic overwrites.
    return state.toString().replace(name, "@").replace("_SUCCESS, ", "");
  }

  private static final String OLD_ROWS =
      "SELECT id, id % 2 AS p, 'old' AS Note FROM range(0, 4, 1, 1)";

  @ParameterizedTest
  @CsvSource({
    "'', '', 'id, p, Note'",
    "by=p, by=p partitionOverwriteMode=dynamic, 'id, p + 1 AS p, Note'",
    "by=p, format=json by=Note/p, 'nullif(p, 1) AS p, \"a/%\" AS Note, array(id) AS ids'",
    "path=oss by=p, path=oss format=csv sep=; buckets=id, 'id, Note'",
    "by=p, path=webhdfs, id",
    "path=webhdfs, '', id",
    "by=p, format=hive, 'id, Note'"
  })
  void saveAsTableKeepsTheOldTableUntilItReplacesItAsPlainSparkDoes(
      String first, String second, String columns) throws Exception {
    assumeTrue(RemoteWarehouse.HAS_HIVE || !second.contains("hive"));
    String plain = "plain_saved" + tables;
    String ours = "ours_saved" + tables++;
    String query = "SELECT %s FROM (%s)".formatted(columns, OLD_ROWS.replace("old", "new"));
    writer(warehouse.plain.sql(OLD_ROWS), first, plain).saveAsTable(plain);
    assertEquals("ok", saveAsTable(OLD_ROWS, first, ours));
    String before = stateOf(ours);

    String answer =
        saveAsTable(query + " WHERE id < 3 OR raise_error('bad row') = 1", second, ours);
    assertTrue(answer.contains("bad row"), answer);
    assertEquals(before, stateOf(ours));

    writer(warehouse.plain.sql(query), second, plain).saveAsTable(plain);
    assertEquals("ok", saveAsTable(query, second, ours));
    assertEquals(stateOf(plain), stateOf(ours));
    assertFalse(run(admin, "SHOW TABLES").contains("libra_new_"));
  }

  @ParameterizedTest
  @CsvSource({
    // The files cannot move, after the entry has changed or stayed.
    "format=json by=Note, file.rename, injected fault",
    "by=p, file.rename, injected fault",
    // A Hive metastore takes no such entry in place of the old one.
    "format=json by=col, '', CONFLICTING_PARTITION_COLUMN_NAME"
  })
  void aFailedCommitOfSaveAsTableRestoresTheEntry(String how, String failingCall, String error)
      throws Exception {
    assumeTrue(RemoteWarehouse.HAS_HIVE || !failingCall.isEmpty());
    String table = "restored" + tables++;
    assertEquals("ok", saveAsTable(OLD_ROWS, "by=p", table));
    String before = stateOf(table);
    AtomicBoolean hasFailed = new AtomicBoolean();
    RemoteCalls.observer =
        (call, target) -> {
          if (call.equals(failingCall) && publishes(call, target) && !hasFailed.getAndSet(true)) {
            throw new IOException("injected fault");
          }
        };
    String query = failingCall.isEmpty() ? "SELECT 1 AS id, 2 AS col" : OLD_ROWS;
    String answer = saveAsTable(query.replace("old", "new"), how, table);
    assertTrue(answer.contains(error), answer);
    assertEquals(before, stateOf(table));
  }

  @Test
  void saveAsTableDoesNotTakeTheFilesOfAnExternalTableForAManagedOne() throws Exception {
    run(
        admin,
        "CREATE TABLE kept USING csv LOCATION 'webhdfs://store%s/warehouse/kept' AS SELECT 1 id"
            .formatted(root));
    String before = stateOf("kept");
    String answer = saveAsTable(OLD_ROWS, "", "kept");
    assertTrue(answer.contains("LOCATION_ALREADY_EXISTS"), answer);
    assertEquals(before, stateOf("kept"));
  }

  @Test
  void aFailedReplacementOfAViewKeepsIt() {
    run(admin, "CREATE VIEW stays AS SELECT 'old' AS a");
    String answer = admin.sql("CREATE OR REPLACE VIEW stays AS SELECT 1 AS a, 2 AS a");
    assertTrue(answer.contains("COLUMN_ALREADY_EXISTS"), answer);
    assertEquals("[old]", warehouse.server.spark.session("admin").run("SELECT * FROM stays"));
  }
}
