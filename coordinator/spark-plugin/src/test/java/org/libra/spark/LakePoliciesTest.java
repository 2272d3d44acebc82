package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.common.NeedsLake;

/** Policies on the tables of Delta Lake and Iceberg, which can rename columns and skip files. */
@NeedsLake
class LakePoliciesTest extends PolicyFixture {
  @BeforeAll
  static void start(@TempDir Path warehouse) {
    start(
        warehouse,
        Map.of(
            "spark.sql.extensions",
                "io.delta.sql.DeltaSparkSessionExtension,org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions",
            "spark.sql.catalog.spark_catalog", "org.apache.spark.sql.delta.catalog.DeltaCatalog",
            "spark.sql.catalog.ice", "org.apache.iceberg.spark.SparkCatalog",
            "spark.sql.catalog.ice.type", "hadoop",
            "spark.sql.catalog.ice.warehouse", warehouse.resolve("ice").toString(),
            "spark.databricks.delta.snapshotPartitions", "1"));
  }

  @Test
  void aDeltaColumnCannotBeRenamedOrDroppedIfAPolicyUsesIt() {
    keepsColumns(schema, "delta TBLPROPERTIES ('delta.columnMapping.mode' = 'name')");
  }

  @Test
  void anIcebergColumnCannotBeRenamedOrDroppedIfAPolicyUsesIt() {
    session("admin").run("CREATE SCHEMA ice.hr", "GRANT OWN ON SCHEMA ice.hr TO alice");
    keepsColumns("ice.hr", "iceberg");
  }

  @Test
  void aRowFilterIgnoresACachedCopyOfItsLookupTable() {
    session("admin").run("CREATE SCHEMA ice.lookup", "GRANT OWN ON SCHEMA ice.lookup TO alice");
    alice.run(
        "CREATE TABLE ids USING delta AS TABLE vault",
        "CREATE TABLE ice.lookup.ids USING iceberg AS TABLE vault");
    assertPolicyIgnoresCacheOf(alice, bob, "pay", "ids");
    assertPolicyIgnoresCacheOf(alice, bob, "pay", "ice.lookup.ids");
  }

  private void keepsColumns(String namespace, String format) {
    String table = namespace + ".t";
    String create =
        "CREATE OR REPLACE TABLE " + table + " USING " + format + " AS SELECT %s FROM pay";
    alice.run(
        create.formatted("id, ssn, st, d"),
        "GRANT SELECT ON " + table + " TO bob",
        "CREATE POLICY m ON " + table + " COLUMN MASK ssn USING ('*')",
        "CREATE POLICY f ON " + table + " ROW FILTER (st.a = 1)");
    String alter = "ALTER TABLE " + table + " ";
    for (String change :
        List.of(
            "RENAME COLUMN SSN TO old",
            "RENAME COLUMN st.a TO b",
            "DROP COLUMN st",
            "REPLACE COLUMNS (id INT)")) {
      assertDenied(alice.attempt(alter + change), "the meaning of a policy");
    }
    alice.run(alter + "RENAME COLUMN d TO e");
    for (String sql :
        List.of(
            "DESCRIBE EXTENDED " + table, "SHOW TABLE EXTENDED IN " + namespace + " LIKE 't'")) {
      String shown = bob.run(sql);
      assertHas(shown, "Provider", format.split(" ")[0]);
      assertFalse(shown.matches("(?s).*(Location|Statistics|Properties).*"), shown);
    }
    // As another engine would do it.
    server.inMode(
        "OFF",
        () -> alice.run(alter + "RENAME COLUMN ssn TO old", alter + "ADD COLUMN ssn STRING"));
    assertDenied(bob.attempt("TABLE " + table), "ssn was renamed to old");
    alice.run(create.formatted("st, ssn, id"));
    assertEquals("[[1],*,1]", bob.run("TABLE " + table));
  }

  @Test
  void partitionIdsDoNotLeakHiddenValuesThroughFileSkipping() {
    alice.run(
        "CREATE TABLE t USING delta AS SELECT 1 id, 'eu' region, 5 salary",
        "INSERT INTO t VALUES (2, repeat('us', 99), 987654)",
        "GRANT SELECT ON t TO bob",
        "CREATE POLICY f ON t ROW FILTER (" + MAPPED + ")");
    bob.run("SET spark.sql.files.minPartitionNum = 100");
    for (String probe : List.of("spark_partition_id()", "rand(1)")) {
      String sql = "SELECT " + probe + " FROM t WHERE id = 1 OR (id = 2 AND salary > %d)";
      assertEquals(bob.run(sql.formatted(987653)), bob.run(sql.formatted(987654)), probe);
    }
  }

  @Test
  void deltaWritesDoNotBypassARowFilter() {
    alice.run("CREATE POLICY f ON pay ROW FILTER (" + MAPPED + ") TO bob");
    bob.run("CREATE VIEW v AS " + IDS, "GRANT SELECT ON v TO eve");
    eve.run("CREATE TABLE own USING delta AS TABLE v");
    assertEquals(
        "[1]",
        eve.run(
            "MERGE INTO own USING v ON own.id = v.id WHEN MATCHED THEN UPDATE SET * WHEN NOT"
                + " MATCHED THEN INSERT *",
            "TABLE own"));
    eve.run("SET spark.sql.dataFrameQueryContext.enabled = false", "DELETE FROM own WHERE id = 1");
    server.inMode(
        "OFF",
        () ->
            eve.run("ALTER TABLE own ADD CONSTRAINT c CHECK (input_file_name() NOT LIKE '%k=S%')"));
    assertDenied(eve.attempt("INSERT INTO own TABLE v"), "in a constraint");
  }

  @Test
  void aWriteFromAViewFailsOnNoHiddenRow() {
    session("admin")
        .run("CREATE SCHEMA ice.shared", "GRANT CREATE ON SCHEMA ice.shared TO everyone");
    Map.of(schema, "delta", "ice.shared", "iceberg")
        .forEach(
            (namespace, format) -> {
              String view = "of_" + format;
              String copy = namespace + ".copy";
              alice.run(
                  "CREATE TABLE %s.raw USING %s AS SELECT id, region, ssn FROM pay"
                      .formatted(namespace, format),
                  "CREATE VIEW %s AS SELECT id, ssn FROM %s.raw WHERE %s"
                      .formatted(view, namespace, MAPPED),
                  "GRANT SELECT ON " + view + " TO bob");
              String source = "SELECT * FROM " + view + " WHERE CAST(ssn AS INT) > 0";
              assertEquals(
                  "[1,11]",
                  bob.attempt(
                      "CREATE TABLE %s USING %s AS %s".formatted(copy, format, source),
                      "MERGE INTO %s c USING %s v ON c.id + 10 = CAST(v.ssn AS INT) WHEN MATCHED THEN UPDATE SET * WHEN NOT MATCHED THEN INSERT *"
                          .formatted(copy, view),
                      "TABLE " + copy),
                  format);
            });
  }

  @Test
  void aTableWithAVersionIsInTheSchemaOfThePolicy() {
    alice.run("CREATE TABLE visible USING delta AS SELECT 2 AS visible_id");
    filter("id IN (SELECT visible_id FROM visible VERSION AS OF 0)");
    assertEquals("[2]", bob.run(IDS));
  }

  @Test
  void aViewOfIcebergCannotReadAnUploadedFile() {
    assertHas(
        new StagedFile("f.csv", "a\n1")
            .attempt(session("admin"), "CREATE VIEW ice.hr.v AS SELECT * FROM $file"),
        "a view cannot read");
  }

  @Test
  void aRowFilteredDeltaTableStaysReadableAfterSettingsAreReset() {
    filter("id = 1");
    assertEquals("[1]", bob.run("RESET", IDS));
  }
}
