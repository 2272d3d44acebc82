package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.libra.spark.AnalysisRequests.succeeded;
import static org.libra.spark.ScanLimitCases.assertRefused;
import static org.libra.spark.ScanLimitCases.limited;

import java.nio.file.Path;
import java.util.Map;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.condition.DisabledIfEnvironmentVariable;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.libra.spark.common.NeedsLake;

/** The limits on scans of Hive's own formats, Delta Lake and Iceberg. */
@NeedsLake
class LakeScanLimitsTest {
  private static AnalysisRequests requests;

  @BeforeAll
  static void start(@TempDir Path root) {
    requests =
        new AnalysisRequests(
            root.resolve("warehouse"),
            Map.of(
                "spark.sql.catalogImplementation", "hive",
                "spark.hadoop.hive.exec.scratchdir", root + "/scratch",
                "spark.hadoop.hive.exec.dynamic.partition.mode", "nonstrict",
                "spark.hadoop.javax.jdo.option.ConnectionURL",
                    "jdbc:derby:memory:scans;create=true",
                "spark.sql.extensions",
                    "io.delta.sql.DeltaSparkSessionExtension,"
                        + "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions",
                "spark.sql.catalog.spark_catalog",
                    "org.apache.spark.sql.delta.catalog.DeltaCatalog",
                "spark.sql.catalog.ice", "org.apache.iceberg.spark.SparkCatalog",
                "spark.sql.catalog.ice.type", "hadoop",
                "spark.sql.catalog.ice.warehouse", root + "/ice"));
  }

  @AfterAll
  static void stop() {
    requests.close();
  }

  private static void create(String table, String format) {
    String rows = "SELECT concat('name ', id) name, int(id) day FROM range(0, 5, 1, 1)";
    succeeded(
        requests.client.sql(
            "CREATE TABLE %s USING %s PARTITIONED BY (day) AS %s".formatted(table, format, rows)));
  }

  @ParameterizedTest
  @CsvSource({"default.text, hive", "default.log, delta", "ice.db.tree, iceberg"})
  void aScanCountsAfterTheFormatHasPrunedIt(String table, String format) {
    create(table, format);
    String query = "SELECT name FROM " + table;
    ConnectServer.Client user = limited(requests.client, 0, 3);
    assertRefused(user.sql(query), "5 partitions", table, "the partition column day");
    assertRefused(user.sql(query + " WHERE day > 0"), "4 partitions");
    assertRefused(user.sql("INSERT INTO %s TABLE %1$s".formatted(table)), "5 partitions");
    assertTrue(succeeded(user.sql(query + " WHERE day > 1")).contains("name 4"));
    assertRefused(limited(requests.client, 6, 0).sql(query + " WHERE day = 1"), "bytes", table);
    // The log of a format is no scan of its table.
    succeeded(limited(requests.client, 1, 0).sql(query + " WHERE day = 9"));
    succeeded(limited(requests.client, 1, 0).sql("INSERT INTO " + table + " VALUES ('new', 9)"));
  }

  @ParameterizedTest
  @CsvSource({"default.changed, delta", "ice.db.changed, iceberg"})
  @DisabledIfEnvironmentVariable(named = "LIBRA_TEST_TIER", matches = "short")
  void aChangeOfRowsCountsTheScanOfItsTarget(String table, String format) {
    create(table, format);
    ConnectServer.Client user = limited(requests.client, 0, 3);
    String update = "UPDATE " + table + " SET name = 'changed' WHERE length(name) > 0";
    assertRefused(user.sql(update), "5 partitions");
    String merge =
        "MERGE INTO %s t USING (SELECT concat('name ', id) name FROM range(1, 2)) s ON t.name ="
            + " s.name %s WHEN MATCHED THEN DELETE";
    assertRefused(user.sql(merge.formatted(table, "")), "5 partitions");
    succeeded(user.sql(merge.formatted(table, "AND t.day = 1")));
    succeeded(user.sql(update + " AND day = 2"));
    String rows =
        requests.client.sql("SELECT concat_ws(',', sort_array(collect_list(name))) FROM " + table);
    assertTrue(rows.contains("changed,name 0,name 3,name 4"), rows);
  }
}
