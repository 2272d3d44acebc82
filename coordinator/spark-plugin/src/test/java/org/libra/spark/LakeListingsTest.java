package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.libra.spark.CountedQuery.cached;
import static org.libra.spark.CountedQuery.run;
import static org.libra.spark.CountedQuery.sumOf;

import java.nio.file.Path;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.commons.lang3.StringUtils;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.RemoteWarehouse.Calls;
import org.libra.spark.common.NeedsLake;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.protocol.GrantMessages;
import scala.Option;

/** The remote calls of queries and lists on Delta Lake and Iceberg. */
@NeedsLake
class LakeListingsTest {
  private static RemoteWarehouse warehouse;

  @BeforeAll
  static void start(@TempDir Path root) {
    Map<String, String> settings =
        Map.of(
            "spark.sql.extensions", "io.delta.sql.DeltaSparkSessionExtension",
            "spark.sql.catalog.spark_catalog", "org.apache.spark.sql.delta.catalog.DeltaCatalog",
            "spark.sql.catalog.ice", "org.apache.iceberg.spark.SparkCatalog",
            "spark.sql.catalog.ice.type", "hadoop",
            "spark.sql.catalog.ice.cache-enabled", "false",
            "spark.sql.catalog.ice.warehouse", "webhdfs://store" + root + "/ice",
            "spark.delta.logStore.webhdfs.impl", "io.delta.storage.LocalLogStore",
            "spark.databricks.delta.snapshotPartitions", "1");
    warehouse = new RemoteWarehouse(root, settings);
    for (String format : List.of("iceberg", "delta", "parquet")) {
      warehouse.plain.sql(
          "CREATE TABLE %s USING %s PARTITIONED BY (p) AS SELECT id, id AS p FROM range(3)"
              .formatted(format.equals("iceberg") ? "ice.db.t" : "of_" + format, format));
    }
  }

  @AfterAll
  static void stop() {
    warehouse.close();
  }

  @Test
  void theCatalogCallsForTheColumnsOfDeltaTablesDoNotGrow() {
    var metastore = warehouse.plain.sharedState().externalCatalog();
    var model = metastore.getTable("default", "of_delta");
    var bob = warehouse.server.spark.session("bob");
    Set<Integer> counts = new HashSet<>();
    for (int size : List.of(2, 5)) {
      String schema = "s" + size;
      warehouse.plain.sql("CREATE SCHEMA " + schema);
      warehouse.server.spark.grant("SELECT", schema, "bob");
      for (int i = 0; i < size; i++) {
        var name = new TableIdentifier("t" + i, Option.apply(schema));
        metastore.createTable(CaseClass.copy(model, "identifier", name), false);
      }
      String sql =
          """
          SHOW JDBC METADATA {"what": "columns", "catalog": "spark_catalog", "schema": "%s"}\
          """
              .formatted(schema);
      Runnable list =
          () -> assertEquals(2 * size, StringUtils.countMatches(bob.run(sql), "BIGINT"));
      counts.add(Calls.of(list).count("catalog."));
    }
    assertEquals(1, counts.size(), counts.toString());
  }

  @Test
  void aListLoadsNoIcebergTableIfAGrantOnTheSchemaDecides() {
    warehouse.server.spark.grant(
        new GrantMessages.Grant("SELECT", "SCHEMA", List.of("ice", "db"), "ann"));
    var ann = warehouse.server.spark.session("ann");
    String sql = "SHOW TABLES IN ice.db";
    Calls own = Calls.of(() -> assertTrue(ann.run(sql).contains("db")));
    assertEquals(Calls.of(() -> warehouse.plain.sql(sql)), own);
  }

  /** {@link LakeResultCacheTest} has the other forms, and runs VACUUM. */
  @Test
  void timeTravelOnDeltaIsNotCached() {
    CountedQuery query =
        cached(warehouse.server.client("admin"), sumOf("of_delta VERSION AS OF 0"));
    assertEquals("3", query.value());
    assertTrue(query.report().refusal().contains("VACUUM"), query.toString());
  }

  @Test
  void aQueryLoadsNoMoreThanInPlainSparkAndAHitChecksOneFile() {
    var admin = warehouse.server.client("admin");
    for (String t : List.of("ice.db.t", "of_delta", "of_parquet")) {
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
