package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.DisabledIfEnvironmentVariable;
import org.junit.jupiter.api.io.TempDir;

/** Like {@link NoEffectsTest}, with a Hive metastore. */
@DisabledIfEnvironmentVariable(named = "LIBRA_TEST_TIER", matches = "short")
class HiveSourcesTest {
  @Test
  void deniedStatementsHaveNoSideEffects(@TempDir Path root) throws IOException {
    Map<String, String> hive =
        Map.of(
            "spark.sql.catalogImplementation",
            "hive",
            "spark.hadoop.hive.exec.scratchdir",
            root + "/scratch",
            "spark.hadoop.javax.jdo.option.ConnectionURL",
            "jdbc:derby:memory:effects;create=true");
    try (PrivateDirectory test = new PrivateDirectory(root, hive)) {
      test.run(
          "ann",
          "CREATE TABLE hr.pay (id INT) STORED AS TEXTFILE PARTITIONED BY (r STRING)",
          "CREATE TABLE hr.staff (id INT) STORED AS PARQUET",
          "CREATE VIEW hr.names AS SELECT * FROM hr.staff");
      test.assertNoFaults("eve", PrivateDirectory.requests("hive.txt"));
      test.assertNoFaults("eve", PrivateDirectory.requests("statements.txt"));
      for (String sql : List.of("UPDATE hr.pay SET id = 1", "DELETE FROM hr.staff")) {
        assertEquals("none", test.changesOfFailure("ann", sql, "USING delta"), sql);
      }
      // Spark's analyzer refuses a DELETE from a table that Hive's own reader reads.
      assertEquals("none", test.changesOfFailure("ann", "DELETE FROM hr.pay", "TABLE_OPERATION"));
      assertLoadsChangeNoValue(test.server.spark.session("ann"));
      test.run(
          "ann",
          "CREATE TABLE hr.people STORED AS TEXTFILE AS SELECT id FROM range(1, 3)",
          "CREATE TABLE hr.ids STORED AS TEXTFILE AS SELECT id vid FROM range(1, 3)",
          "GRANT SELECT ON hr.people TO bob");
      PolicyFixture.assertPolicyIgnoresCacheOf(
          test.server.spark.session("ann"),
          test.server.spark.session("bob"),
          "hr.people",
          "hr.ids");
    }
  }

  /** This is no test of its own, because a JVM can have only one embedded metastore. */
  private static void assertLoadsChangeNoValue(ServerWithAuthorization.Session ann) {
    String replace =
        "INSERT OVERWRITE hr.%s BY NAME SELECT * FROM uploaded_file('staged~1~f.csv',"
            + " replace_all_rows => true)";
    for (String format : List.of("parquet", "textfile")) {
      ann.run(
          "CREATE TABLE hr.%s (v STRING) PARTITIONED BY (p STRING) STORED AS %<s".formatted(format),
          "INSERT INTO hr.%s PARTITION (p = 'old') VALUES ('x')".formatted(format));
    }
    var twoLines = new StagedFile("f.csv", "v,p\n\"a\nb\",new");
    assertEquals("", twoLines.attempt(ann, replace.formatted("parquet")));
    assertEquals("[a\nb,new]", ann.run("TABLE hr.parquet"));
    assertEquals("[p=new]", ann.run("SHOW PARTITIONS hr.parquet"));
    String error = twoLines.attempt(ann, "INSERT INTO hr.textfile BY NAME SELECT * FROM $file");
    assertTrue(error.contains("files cannot hold"), error);
    // In its strict mode, Hive refuses each load into a partitioned table by itself.
    ann.run("SET hive.exec.dynamic.partition.mode = nonstrict");
    error = new StagedFile("f.csv", "v,p\na,new").attempt(ann, replace.formatted("textfile"));
    assertTrue(error.contains("Use TRUNCATE TABLE"), error);
    assertEquals("[x,old]", ann.run("TABLE hr.textfile"));
  }
}
