package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.libra.spark.FailedWrites.changesOf;
import static org.libra.spark.write.conflicts.WriteConflict.ERROR_CLASS;

import java.nio.file.Path;
import java.util.Map;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.DisabledIfEnvironmentVariable;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.libra.spark.ServerWithAuthorization.Session;

/**
 * Like {@link WriteConflictsTest}, with a Hive metastore, for each way in which files are listed.
 */
@DisabledIfEnvironmentVariable(named = "LIBRA_TEST_TIER", matches = "short")
@Timeout(300)
class HiveWriteConflictsTest {
  @TempDir static Path root;
  private static RemoteWarehouse warehouse;
  private static int tables;

  @BeforeAll
  static void start() {
    warehouse =
        new RemoteWarehouse(
            root,
            Map.of(
                "spark.master", "local[2]",
                "spark.hadoop.hive.exec.dynamic.partition.mode", "nonstrict",
                "spark.sql.sources.partitionOverwriteMode", "dynamic"));
  }

  @AfterAll
  static void stop() {
    warehouse.close();
  }

  /** Each row defines the table {@code $t} in the directory {@code $d}, and overwrites it. */
  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '"',
      textBlock =
          """
          STORED AS parquet LOCATION '$d' PARTITIONED BY (P) | INSERT OVERWRITE $t SELECT hold(id), p FROM $t WHERE p = 1
          USING csv LOCATION '$d' PARTITIONED BY (p) | INSERT OVERWRITE $t SELECT hold(id), p FROM $t WHERE p IN (SELECT 1)
          USING orc LOCATION '$d' PARTITIONED BY (p); ALTER TABLE $t ADD PARTITION (p = 1) LOCATION '$d_outside' | INSERT OVERWRITE $t SELECT hold(id), p FROM $t
          USING parquet LOCATION '$d' PARTITIONED BY (p) CLUSTERED BY (id) INTO 2 BUCKETS | INSERT OVERWRITE $t SELECT hold(id), p FROM $t
          USING parquet LOCATION '$d' | INSERT OVERWRITE $t SELECT hold((SELECT max(id) FROM $t)), 1 FROM range(1)
          USING json LOCATION '$d' PARTITIONED BY (p); SET spark.sql.sources.useV1SourceList = csv | INSERT OVERWRITE $t SELECT hold(int(id)), p FROM json.`$d` WHERE p = 1
          STORED AS textfile LOCATION '$d' | INSERT OVERWRITE DIRECTORY '$d' STORED AS textfile SELECT hold(id), p FROM $t
          """)
  void anOverwriteFailsOnlyBesideAnotherWrite(String definition, String overwrite) {
    String table = "t" + tables++;
    String directory = "file:" + root.resolve(table);
    String create = "CREATE TABLE $t (id INT, p INT) " + definition;
    String sql = overwrite.replace("$t", table).replace("$d", directory);
    Session writer = Overlap.withHold(warehouse.server.spark.session("admin"));
    Session other = warehouse.server.spark.session("admin");
    writer.run(create.replace("$t", table).replace("$d", directory).split(";"));
    writer.run("INSERT INTO " + table + " VALUES (1, 1)", sql);
    Overlap overlap =
        Overlap.of(
            () -> changesOf(writer, sql, ERROR_CLASS),
            () -> other.run("INSERT INTO " + table + " VALUES (2, 1)"));
    assertEquals(new Overlap("none", "", false), overlap);
    assertEquals("[1,1][2,1]", other.run("TABLE " + table));
  }
}
