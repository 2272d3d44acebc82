package org.libra.spark;

import static org.libra.spark.StackProbe.Place.CHECK;
import static org.libra.spark.StackProbe.Place.NORMALIZATION;
import static org.libra.spark.StackProbe.at;

import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;
import org.junit.jupiter.api.condition.DisabledIfEnvironmentVariable;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.StackProbe.Case;
import org.libra.spark.common.NeedsLake;

/** The cases of {@link CallStackTest} that need Delta Lake or Iceberg. */
@NeedsLake
@DisabledIfEnvironmentVariable(named = "LIBRA_TEST_TIER", matches = "short")
class LakeCallStackTest {
  private static ServerWithAuthorization server;
  private static Session admin;

  static final List<Case> CASES =
      List.of(
          new Case(
              "Delta's scan of its log",
              () -> admin.run("SELECT id AS top FROM of_delta"),
              at(NORMALIZATION, "Project.* AS top", "!isInDeltaOrIceberg"),
              at(
                  NORMALIZATION,
                  "(?s).*DeltaLogFileIndex|(?s).*deletionVector",
                  "isInDeltaOrIceberg")),
          new Case(
              "a MERGE into Delta",
              () ->
                  admin.run(
                      "MERGE INTO of_delta t USING (SELECT 1 AS id) s ON t.id = s.id"
                          + " WHEN MATCHED THEN UPDATE SET id = 2"),
              at(CHECK, "DeltaMergeInto|MergeIntoCommand", "!isInDeltaOrIceberg"),
              at(NORMALIZATION, "MergeIntoCommand", "!isInDeltaOrIceberg"),
              at(NORMALIZATION, "(?!MergeIntoCommand)(?s).*Join", "isInDeltaOrIceberg")),
          new Case(
              "a policy that is resolved for the source of a MERGE",
              LakeCallStackTest::mergeUnderPolicy,
              at(CHECK, "(?s).*in_policy", "!isInDeltaOrIceberg")),
          new Case(
              "VACUUM",
              () -> admin.run("VACUUM of_delta DRY RUN"),
              at(NORMALIZATION, "VacuumTableCommand", "!isInDeltaOrIceberg"),
              at(NORMALIZATION, "(?!VacuumTableCommand)", "isInDeltaOrIceberg")),
          new Case(
              "a compaction of Iceberg",
              () ->
                  admin.run(
                      "CALL ice.system.rewrite_data_files(table => 'db.t', options =>"
                          + " map('rewrite-all', 'true'))"),
              at(NORMALIZATION, "AppendData", "hasPropertiesOfItsOperation isInDeltaOrIceberg")),
          new Case(
              "a procedure of Iceberg",
              () -> admin.run("CALL ice.system.create_changelog_view('db.t')"),
              at(
                  NORMALIZATION,
                  "CreateViewCommand",
                  "isInCommandProcedureOrRefresh isInDeltaOrIceberg !hasPropertiesOfItsOperation")),
          new Case(
              "a write to Iceberg",
              () -> admin.run("INSERT INTO ice.db.t VALUES (2)"),
              at(NORMALIZATION, "AppendData", "!hasPropertiesOfItsOperation !isInDeltaOrIceberg")));

  @BeforeAll
  static void start(@TempDir Path root) {
    server =
        new ServerWithAuthorization(
            root,
            Map.of(
                "spark.sql.extensions",
                    StackProbe.class.getName()
                        + ",io.delta.sql.DeltaSparkSessionExtension"
                        + ",org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions",
                "spark.sql.catalog.spark_catalog",
                    "org.apache.spark.sql.delta.catalog.DeltaCatalog",
                "spark.sql.catalog.ice", "org.apache.iceberg.spark.SparkCatalog",
                "spark.sql.catalog.ice.type", "hadoop",
                "spark.sql.catalog.ice.warehouse", root + "/ice",
                "spark.sql.sources.parallelPartitionDiscovery.parallelism", "1",
                "spark.databricks.delta.snapshotPartitions", "1"));
    admin = server.session("admin");
    admin.run(
        "CREATE TABLE of_delta USING delta AS SELECT 1 AS id",
        "CREATE TABLE source USING csv AS SELECT 1 AS id",
        "CREATE TABLE ice.db.t USING iceberg AS SELECT 1 AS id");
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  @TestFactory
  Stream<DynamicTest> deltaAndIcebergGiveTheExpectedAnswers() {
    return StackProbe.tests(CASES);
  }

  private static void mergeUnderPolicy() {
    server.grant("SELECT", "default", "bob");
    server.grant("MODIFY", "default.of_delta", "bob");
    server.addPolicy("default.source", "", "id = length('in_policy')");
    server
        .session("bob")
        .run("MERGE INTO of_delta t USING source s ON t.id = s.id WHEN NOT MATCHED THEN INSERT *");
  }
}
