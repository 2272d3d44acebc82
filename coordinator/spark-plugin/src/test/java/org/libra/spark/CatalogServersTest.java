package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.libra.spark.LakeCatalogsTest.ICEBERG;

import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.apache.spark.sql.execution.datasources.v2.jdbc.JDBCTableCatalog;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.common.NeedsLake;

/**
 * Runs the conformance suite on real servers. {@code tests/catalogs.sh} starts them on these ports.
 */
@NeedsLake
@EnabledIfEnvironmentVariable(named = "LIBRA_TEST_CATALOG_SERVERS", matches = ".+")
class CatalogServersTest extends CatalogConformance {
  private final Subject nessie =
      new Subject(
          "nessie",
          CatalogAdapter.ICEBERG,
          "",
          ICEBERG,
          "type=rest",
          "uri=http://127.0.0.1:19120/iceberg",
          "view-endpoints-supported=true",
          "header.X-Iceberg-Access-Delegation=vended-credentials");

  @Override
  List<Subject> subjects(Path directory) {
    return List.of(
        LakeCatalogsTest.onSqlite(
            "spark_catalog", "org.apache.iceberg.spark.SparkSessionCatalog", directory),
        new Subject(
            "pg",
            CatalogAdapter.JDBC,
            "",
            JDBCTableCatalog.class.getName(),
            "url=jdbc:postgresql://127.0.0.1/postgres?user=spark&currentSchema=hr"),
        new Subject(
            "rest", CatalogAdapter.ICEBERG, "", ICEBERG, "type=rest", "uri=http://127.0.0.1:8181"),
        new Subject(
            "hive",
            CatalogAdapter.ICEBERG_HIVE,
            "",
            ICEBERG,
            "uri=thrift://127.0.0.1:9083",
            "warehouse=" + directory.resolve("hive")),
        new Subject(
            "nessie_api",
            CatalogAdapter.ICEBERG,
            "",
            ICEBERG,
            "type=nessie",
            "uri=http://127.0.0.1:19120/api/v2",
            "ref=other",
            "warehouse=" + directory.resolve("nessie")),
        nessie);
  }

  @Override
  Map<String, String> serverSettings() {
    // The metastore has no tables for locks.
    return Map.of(
        "spark.sql.extensions",
        LakeCatalogsTest.ICEBERG_EXTENSION,
        "spark.hadoop.iceberg.engine.hive.lock-enabled",
        "false");
  }

  @Test
  void anOwnerCanUseMetadataTablesAndBranchesInTheSessionCatalog() {
    use(subjects.get(0));
    run(
        "alice",
        "CREATE TABLE $c.hr.parts $using AS SELECT 1 AS id",
        "ALTER TABLE $c.hr.parts CREATE BRANCH b");
    String[] statements = {
      "TABLE $c.hr.parts.snapshots", "INSERT INTO $c.hr.parts.branch_b VALUES (2)"
    };
    denied("bob", statements);
    run("alice", statements);
    assertEquals("[3]", run("alice", "SELECT sum(id) FROM $c.hr.parts.branch_b"));
    run("alice", "DROP TABLE $c.hr.parts");
  }

  @Test
  void readingANessieBranchIsDeniedOnlyIfAPolicyApplies() {
    use(nessie);
    String query = "SELECT * FROM $c.hr.`pay@main`";
    assertTrue(run("analyst", query).contains(SECRET));
    run("alice", "CREATE POLICY r ON $c.hr.pay COLUMN MASK salary USING (0)");
    denied("analyst", query);
    assertTrue(run("alice", query).contains(SECRET));
    run("alice", "DROP POLICY r ON $c.hr.pay");
  }
}
