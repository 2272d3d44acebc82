package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.DisabledIfEnvironmentVariable;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.BusyServer.Statement;
import org.libra.spark.common.NeedsLake;

/** Delta Lake replays a log under the monitor of its snapshot, which all sessions share. */
@NeedsLake
@DisabledIfEnvironmentVariable(named = "LIBRA_TEST_TIER", matches = "short")
class LakeSharedWorkTest {
  @Test
  void aLogIsReplayedAtThePriorityOfItsReader(@TempDir Path warehouse) throws Exception {
    Map<String, String> settings =
        Map.of(
            "spark.sql.extensions", "io.delta.sql.DeltaSparkSessionExtension",
            "spark.sql.catalog.spark_catalog", "org.apache.spark.sql.delta.catalog.DeltaCatalog",
            "spark.databricks.delta.snapshotPartitions", "2");
    try (BusyServer spark = new BusyServer(warehouse, settings)) {
      spark.start("default", "CREATE TABLE d USING delta AS SELECT 1 AS id, 'found' AS s").rows();
      spark.holdCore();
      try {
        Statement first = spark.start("low", "SELECT * FROM d");
        BusyServer.await(() -> spark.stagesIn("low") > 0);
        String rows = spark.start("interactive", "SELECT * FROM d WHERE id = 1").rows();
        assertTrue(rows.contains("found"), rows);
        assertFalse(first.answer().isDone(), "the scan of the low pool has got the reserved core");
      } finally {
        spark.releaseCore();
      }
    }
  }
}
