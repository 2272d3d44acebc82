package org.libra.spark.write.locks;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.nio.file.Path;
import java.util.stream.Collectors;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.execution.command.ExternalCommandExecutor;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.libra.spark.common.LocalSpark;

/** Each row is a statement, and the locks that it takes, in their order. */
class AddTableLocksTest {
  private static LocalSpark spark;

  @BeforeAll
  static void start(@TempDir Path warehouse) {
    spark = LocalSpark.start(warehouse);
    spark.createAs(
        "alice",
        "CREATE TABLE t (id INT) USING parquet",
        "CREATE TABLE u (id INT) USING parquet",
        "CREATE SCHEMA other",
        "CREATE TABLE other.o (id INT) USING parquet",
        "CREATE TABLE p (id INT, d INT, h INT) USING parquet PARTITIONED BY (d, h)",
        "CREATE TABLE dynamic (id INT, d INT) USING parquet OPTIONS (partitionOverwriteMode"
            + " 'dynamic') PARTITIONED BY (d)");
  }

  @AfterAll
  static void stop() {
    spark.session().stop();
  }

  @ParameterizedTest(name = "{0}")
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '"',
      textBlock =
          """
          # These need no lock.
          SELECT * FROM t                                        | -
          DESCRIBE TABLE t                                       | -
          INSERT INTO t VALUES (1)                               | -
          # Only what a statement replaces is exclusive.
          INSERT OVERWRITE t SELECT * FROM u                     | exclusive t
          INSERT OVERWRITE DEFAULT.T VALUES (1)                  | exclusive t
          WITH c AS (SELECT 1) INSERT OVERWRITE t SELECT * FROM c | exclusive t
          FROM VALUES (1) INSERT OVERWRITE u SELECT * INSERT OVERWRITE t SELECT * | exclusive t, exclusive u
          INSERT INTO p VALUES (1, 2, 3)                         | shared p
          INSERT INTO p PARTITION (d = 1, h = 2) VALUES (1)      | shared p
          INSERT OVERWRITE p VALUES (1, 2, 3)                    | exclusive p
          INSERT OVERWRITE p PARTITION (d = 1, h) VALUES (1, 2)  | exclusive p
          INSERT OVERWRITE p PARTITION (d = 1, h = 2) IF NOT EXISTS VALUES (1) | exclusive p
          INSERT OVERWRITE p PARTITION (d = 1, h = 2) VALUES (1) | shared p, shared p/d=1, exclusive p/d=1/h=2
          INSERT OVERWRITE dynamic VALUES (1, 2)                 | shared dynamic
          # Whole tables
          CREATE TABLE n (id INT) USING parquet                  | exclusive n
          CREATE TABLE n USING parquet AS SELECT * FROM t        | exclusive n
          DROP TABLE t                                           | exclusive t
          TRUNCATE TABLE t                                       | exclusive t
          ALTER TABLE t RENAME TO n                              | exclusive n, exclusive t
          ALTER TABLE other.o RENAME TO n                        | exclusive spark_catalog.other.n, exclusive spark_catalog.other.o
          CREATE TABLE n LIKE t                                  | exclusive n
          ALTER TABLE t ADD COLUMN c INT                         | exclusive t
          ALTER TABLE t ALTER COLUMN id COMMENT 'a'              | exclusive t
          ALTER TABLE t SET TBLPROPERTIES ('a' = 'b')            | exclusive t
          ALTER TABLE t UNSET TBLPROPERTIES IF EXISTS ('a')      | exclusive t
          ALTER TABLE t SET LOCATION '/elsewhere'                | exclusive t
          ALTER TABLE p ADD PARTITION (d = 1, h = 2)             | exclusive p
          ALTER TABLE p DROP PARTITION (d = 1, h = 2)            | exclusive p
          MSCK REPAIR TABLE p                                    | exclusive p
          """)
  void eachStatementTakesTheExpectedLocks(String sql, String expected) throws Exception {
    LogicalPlan plan = new AddTableLocks(spark.session()).apply(spark.analyze(sql));
    String locks = "";
    if (plan instanceof ExternalCommandExecutor executor) {
      locks =
          ((LockedCommand) executor.runner())
              .neededLocks().entrySet().stream()
                  .map(lock -> (lock.getValue() ? "exclusive " : "shared ") + lock.getKey())
                  .collect(Collectors.joining(", "));
    }
    assertEquals(
        expected, locks.isEmpty() ? "-" : locks.replace("spark_catalog.default.", ""), sql);
  }
}
