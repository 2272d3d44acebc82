package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.libra.spark.CountedQuery.cached;
import static org.libra.spark.CountedQuery.run;
import static org.libra.spark.CountedQuery.sumOf;

import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.RemoteWarehouse.Calls;
import org.libra.spark.common.NeedsLake;

/** The file calls of queries on Delta Lake and Iceberg. */
@NeedsLake
class LakeListingsTest {
  @Test
  void aQueryLoadsNoMoreThanInPlainSparkAndAHitChecksOneFile(@TempDir Path root) {
    Map<String, String> settings =
        Map.of(
            "spark.sql.catalogImplementation", "in-memory",
            "spark.sql.extensions", "io.delta.sql.DeltaSparkSessionExtension",
            "spark.sql.catalog.spark_catalog", "org.apache.spark.sql.delta.catalog.DeltaCatalog",
            "spark.sql.catalog.ice", "org.apache.iceberg.spark.SparkCatalog",
            "spark.sql.catalog.ice.type", "hadoop",
            "spark.sql.catalog.ice.cache-enabled", "false",
            "spark.sql.catalog.ice.warehouse", "webhdfs://store" + root + "/ice",
            "spark.delta.logStore.webhdfs.impl", "io.delta.storage.LocalLogStore",
            "spark.databricks.delta.snapshotPartitions", "1");
    try (var warehouse = new RemoteWarehouse(root, settings)) {
      var admin = warehouse.server.client("admin");
      for (String format : List.of("iceberg", "delta", "parquet")) {
        String t = format.equals("iceberg") ? "ice.db.t" : "of_" + format;
        warehouse.plain.sql(
            "CREATE TABLE %s USING %s PARTITIONED BY (p) AS SELECT id, id AS p FROM range(3)"
                .formatted(t, format));
        String sql = sumOf(t, t, t);
        String key = cached(admin, sql).report().key();
        Calls plain = Calls.of(() -> warehouse.plain.sql(sql).collect());
        CountedQuery own = run(admin, sql);
        CountedQuery hit = cached(admin, sql, key);
        assertEquals("9", own.value());
        for (String call : List.of("file.list", "file.open")) {
          assertTrue(own.calls().count(call) <= plain.count(call), own + " against " + plain);
        }
        assertTrue(hit.report().isSkipped(), hit.toString());
        assertEquals(1, hit.calls().count("file.access"));
      }
    }
  }
}
