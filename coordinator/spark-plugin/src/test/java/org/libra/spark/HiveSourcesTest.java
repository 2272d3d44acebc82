package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;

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
    }
  }
}
