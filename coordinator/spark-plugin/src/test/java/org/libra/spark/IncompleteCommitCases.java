package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeTrue;
import static org.libra.spark.CommitsTest.admin;
import static org.libra.spark.CommitsTest.publishes;
import static org.libra.spark.CommitsTest.root;
import static org.libra.spark.CommitsTest.run;
import static org.libra.spark.CommitsTest.tables;
import static org.libra.spark.common.Errors.orThrow;

import example.remote.RemoteCalls;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.FileTime;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.libra.spark.registry.LockRegistries;

/** The cases of {@link CommitsTest} for the marks of incomplete tables. */
abstract class IncompleteCommitCases extends ReplacementCases {
  /** Runs a statement whose file system fails for good at its first visible change. */
  private static void failWithoutRollback(KnownWriters registry, String sql) {
    AtomicBoolean isDown = new AtomicBoolean();
    AtomicBoolean wasAnnounced = new AtomicBoolean();
    RemoteCalls.observer =
        (call, target) -> {
          boolean isVisible =
              sql.startsWith("TRUNCATE")
                  ? call.equals("file.delete")
                  : publishes(call, target) && !target.contains("-staging");
          if (isVisible && !isDown.getAndSet(true)) {
            wasAnnounced.set(
                registry.openCommits.values().stream().anyMatch(it -> !it.directories().isEmpty()));
          }
          if (isDown.get() && call.startsWith("file.")) {
            throw new IOException("injected fault");
          }
        };
    String answer = admin.sql(sql);
    RemoteCalls.observer = RemoteCalls.NO_OBSERVER;
    assertTrue(answer.startsWith("ERROR") && wasAnnounced.get(), sql + ": " + answer);
  }

  private static void assertIncomplete(String sql) {
    String answer = admin.sql(sql);
    assertTrue(answer.contains("LIBRA_TABLE_INCOMPLETE_COMMIT"), sql + ": " + answer);
  }

  /**
   * Each table begins with the rows (1, 1) and (2, 2). The last repair must be the first to help.
   */
  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          USING csv | INSERT OVERWRITE # VALUES (3, 1) | INSERT INTO # VALUES (4, 1); INSERT OVERWRITE # VALUES (5, 1) | 5
          USING csv | TRUNCATE TABLE #                 | DROP TABLE #; CREATE TABLE # (id INT) USING csv               | 0
          USING csv PARTITIONED BY (p) | INSERT INTO # VALUES (3, 1), (3, 2) | INSERT OVERWRITE # PARTITION (p = 1) VALUES (4); TRUNCATE TABLE # PARTITION (P = 2) | 4
          USING csv PARTITIONED BY (p) | INSERT OVERWRITE # PARTITION (p = 1) VALUES (3) | TRUNCATE TABLE # PARTITION (p = 2); ALTER TABLE # DROP PARTITION (p = 1) | 0
          USING csv PARTITIONED BY (p) | INSERT INTO # VALUES (3, 3) | TRUNCATE TABLE #                                | 0
          USING csv OPTIONS (partitionOverwriteMode 'dynamic') PARTITIONED BY (p) | INSERT OVERWRITE # VALUES (3, 1) | INSERT OVERWRITE # VALUES (4, 2); INSERT OVERWRITE # VALUES (5, 1) | 9
          STORED AS textfile | INSERT OVERWRITE # VALUES (3, 1) | INSERT OVERWRITE # VALUES (4, 1)                     | 4
          """)
  void aCommitThatIsNotRolledBackMarksItsTableUntilItIsRepaired(
      String format, String write, String repairs, int sum) {
    assumeTrue(RemoteWarehouse.HAS_HIVE || format.startsWith("USING"));
    String table = "marked" + tables++;
    String read = "SELECT 'sum ' || ifnull(sum(id), 0) || '.' FROM " + table;
    run(admin, "CREATE TABLE %s (id INT, p INT) %s".formatted(table, format));
    run(admin, "INSERT INTO " + table + " VALUES (1, 1), (2, 2)");
    KnownWriters.during(
        registry -> {
          failWithoutRollback(registry, write.replace("#", table));
          assertIncomplete("ALTER TABLE " + table + " RENAME TO escaped");
          for (String repair : repairs.replace("#", table).split("; ")) {
            if (!repair.startsWith("CREATE")) {
              assertIncomplete(read);
            }
            run(admin, repair);
            assertTrue(!repair.startsWith("DROP") || registry.marked.isEmpty());
          }
          assertTrue(run(admin, read).contains("sum " + sum + "."));
          assertEquals(Set.of(), registry.marked);
        });
  }

  @Test
  void aMarkedTableKeepsItsReplacedFilesAndTruncateRemovesUnlistedPartitions() throws IOException {
    Path directory = root.resolve("warehouse/spared");
    run(admin, "CREATE TABLE spared (id INT, p INT) USING csv PARTITIONED BY (p)");
    for (String file : List.of("_temporary/replaced-1/0", "_temporary/17/part", "p=9/part")) {
      StagedJob.touch(directory + "/" + file);
      Files.setLastModifiedTime(directory.resolve(file).getParent(), FileTime.fromMillis(1000));
    }
    KnownWriters.during(
        registry -> {
          run(admin, "CACHE TABLE spared");
          registry.marked.add("webhdfs://store" + directory + "/p=9/");
          assertIncomplete("SELECT * FROM spared");
          run(admin, "INSERT INTO spared VALUES (1, 1)");
          assertTrue(Files.exists(directory.resolve("_temporary/replaced-1/0")));
          assertFalse(Files.exists(directory.resolve("_temporary/17")));
          run(admin, "TRUNCATE TABLE spared");
          assertFalse(Files.exists(directory.resolve("p=9/part")));
          run(admin, "INSERT INTO spared VALUES (1, 1)");
          assertFalse(Files.exists(directory.resolve("_temporary/replaced-1")));
        });
  }

  @ParameterizedTest
  @CsvSource({"USING csv", "USING parquet PARTITIONED BY (p)"})
  void aNewTableAndSaveAsTableClearTheMarkOfTheirDirectory(String format) {
    String table = "renewed" + tables++;
    String overwrite =
        """
        command { write_operation { input { sql { query: 'SELECT 7 AS id, 1 AS p' } } source: 'parquet'
          mode: SAVE_MODE_OVERWRITE table { table_name: '%s' save_method: TABLE_SAVE_METHOD_SAVE_AS_TABLE } } }
        """;
    KnownWriters.during(
        registry -> {
          String create = "CREATE TABLE %s %s AS SELECT 1 AS id, 1 AS p".formatted(table, format);
          failWithoutRollback(registry, create);
          assertFalse(registry.marked.isEmpty());
          run(admin, create);
          run(admin, "SELECT * FROM " + table);
          failWithoutRollback(registry, "INSERT INTO " + table + " VALUES (2, 1)");
          assertIncomplete("SELECT * FROM " + table);
          String answer = admin.execute(overwrite.formatted(table));
          assertTrue(admin.sql("SELECT 'sum ' || sum(id) FROM " + table).contains("sum 7"), answer);
        });
  }

  @Test
  void aFailureThatChangesNothingLeavesNoMark() {
    run(admin, "CREATE TABLE whole (id INT, p INT) USING csv PARTITIONED BY (p)");
    run(admin, "INSERT INTO whole VALUES (1, 1)");
    KnownWriters.during(
        registry -> {
          RemoteCalls.observer =
              (call, target) -> {
                if (call.equals("file.create") && target.endsWith("/_SUCCESS")
                    || (call.equals("file.delete") && target.endsWith("/whole/p=1"))) {
                  throw new IOException("injected fault");
                }
              };
          for (String sql :
              List.of(
                  "INSERT OVERWRITE whole SELECT int(raise_error('no')), 1",
                  "TRUNCATE TABLE whole PARTITION (id = 1)",
                  "TRUNCATE TABLE whole",
                  "CREATE TABLE never USING csv AS SELECT 1")) {
            assertTrue(admin.sql(sql).startsWith("ERROR"), sql);
            assertTrue(run(admin, "SELECT 'sum ' || sum(id) FROM whole").contains("sum 1"), sql);
            assertEquals(Set.of(), registry.marked, sql);
          }
        });
  }

  @Test
  void aCommitStaysOpenUntilTheCatalogHasItsPartitions() {
    assumeTrue(RemoteWarehouse.HAS_HIVE);
    KnownWriters.during(
        registry -> {
          List<Integer> open = new ArrayList<>();
          AtomicBoolean hasMovedFiles = new AtomicBoolean();
          RemoteCalls.observer =
              (call, target) -> {
                if (call.equals("file.create") && target.endsWith("/_SUCCESS")) {
                  hasMovedFiles.set(true);
                } else if (call.startsWith("catalog.") && hasMovedFiles.getAndSet(false)) {
                  orThrow(() -> LockRegistries.OF_PROCESS.current().refresh(System.nanoTime()));
                  open.add(registry.openCommits.size());
                }
              };
          run(admin, "CREATE TABLE late USING csv PARTITIONED BY (p) AS SELECT 1 AS id, 1 AS p");
          run(admin, "INSERT OVERWRITE late VALUES (2, 2)");
          run(admin, "INSERT INTO late VALUES (3, 3)");
          assertEquals(List.of(1, 1, 1), open);
        });
  }
}
