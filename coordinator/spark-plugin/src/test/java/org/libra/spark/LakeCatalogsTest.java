package org.libra.spark;

import io.unitycatalog.spark.UCSingleCatalog;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Assertions;
import org.junit.jupiter.api.Test;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.common.NeedsLake;

/** Runs the conformance suite on the catalogs of Delta Lake and Iceberg that need no server. */
@NeedsLake
class LakeCatalogsTest extends CatalogConformance {
  static final String ICEBERG = "org.apache.iceberg.spark.SparkCatalog";
  static final String ICEBERG_EXTENSION =
      "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions";

  @Override
  List<Subject> subjects(Path directory) {
    return List.of(
        new Subject(
            "spark_catalog",
            CatalogAdapter.DELTA,
            "USING delta",
            "org.apache.spark.sql.delta.catalog.DeltaCatalog"),
        new Subject(
            "unity",
            CatalogAdapter.UNITY,
            "USING delta",
            UCSingleCatalog.class.getName(),
            "directory=" + directory.resolve("unity")),
        onSqlite("Lake", ICEBERG, directory),
        new Subject(
            "hadoop",
            CatalogAdapter.ICEBERG_HADOOP,
            "",
            ICEBERG,
            "type=hadoop",
            "warehouse=" + directory.resolve("hadoop")));
  }

  static Subject onSqlite(String name, String className, Path directory) {
    return new Subject(
        name,
        CatalogAdapter.ICEBERG,
        "USING iceberg",
        className,
        "type=jdbc",
        "jdbc.schema-version=V1",
        "uri=jdbc:sqlite:" + directory.resolve("catalog.db"),
        "warehouse=" + directory.resolve("iceberg"));
  }

  @Override
  Map<String, String> serverSettings() {
    return Map.of(
        "spark.sql.extensions",
        "io.delta.sql.DeltaSparkSessionExtension," + ICEBERG_EXTENSION,
        "spark.databricks.delta.snapshotPartitions",
        "1");
  }

  @Test
  void grantsApplyEvenIfTableMetadataOmitsTheCatalog() {
    String table = "$c.hr." + UCSingleCatalog.WITHOUT_CATALOG;
    use(subjects.get(1));
    run("admin", "CREATE TABLE " + table + " (id INT) $using");
    run("analyst", "SELECT * FROM " + table);
    denied("analyst", "DELETE FROM " + table);
  }

  @Test
  void tablePrivilegesApplyToAnIcebergTagWithADottedName() {
    use(subjects.get(2));
    run("alice", "ALTER TABLE $c.hr.pay CREATE TAG `v1.0`", "TABLE $c.hr.pay.`tag_v1.0`");
    denied("bob", "TABLE $c.hr.pay.`tag_v1.0`", "CREATE TABLE $c.hr.new.`tag_v1.0` (id INT)");
  }

  @Test
  void renamingATableChecksTheTargetSchemaIfTheNewNameIncludesTheCatalog() {
    use(subjects.get(2));
    run("bob", "CREATE TABLE $c.hr.draft (id INT)");
    // Libra lets it pass. Unlike Iceberg's catalog for Hive, this one does not accept the form.
    fails("bob", "ALTER TABLE $c.hr.draft RENAME TO $c.hr.done", "Namespace does not exist");
    denied("bob", "ALTER TABLE $c.hr.draft RENAME TO $c.other.done");
  }

  @Test
  void aNewIcebergTableDoesNotGetTheDirectoryOfARenamedOne() {
    use(subjects.get(2));
    String directory =
        "SELECT DISTINCT split(file, '/metadata/')[0] FROM $c.hr.%s.metadata_log_entries";
    run("bob", "CREATE TABLE $c.hr.day (id INT)", "ALTER TABLE $c.hr.day RENAME TO hr.yesterday");
    run("bob", "CREATE TABLE $c.hr.day (id INT)");
    Assertions.assertNotEquals(
        run("bob", directory.formatted("yesterday")), run("bob", directory.formatted("day")));
  }

  @Test
  void aTableNamedLikeABranchDoesNotRevealAnotherTablesPolicies() {
    use(subjects.get(2));
    run(
        "alice",
        "CREATE TABLE $c.hr.plan (id INT)",
        "CREATE POLICY p ON $c.hr.plan ROW FILTER (id = 4711) TO carol");
    run("bob", "CREATE TABLE $c.hr.`plan@a` (id INT)");
    Assertions.assertEquals("", run("bob", "SHOW POLICIES ON $c.hr.`plan@a`"));
    Assertions.assertTrue(run("alice", "SHOW POLICIES ON $c.hr.plan").contains(SECRET));
    run("alice", "DROP POLICY p ON $c.hr.plan");
  }

  @Test
  void tableInHadoopCatalogCannotContainASchema() {
    use(subjects.get(3));
    run("alice", "CREATE TABLE $c.top (id INT)");
    denied(
        "alice",
        "CREATE SCHEMA $c.top",
        "CREATE TABLE $c.top.t (id INT)",
        "CREATE TABLE $c.hr (id INT)",
        "CREATE TABLE $c.hr.metadata.`a@.metadata.json` (id INT)");
  }
}
