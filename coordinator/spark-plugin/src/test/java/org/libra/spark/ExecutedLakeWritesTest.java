package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.libra.spark.FailedWrites.FAILING;
import static org.libra.spark.FailedWrites.QUERY;
import static org.libra.spark.FailedWrites.changesOf;

import example.turbo.TurboExtension;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.apache.hadoop.fs.LocalFileSystem;
import org.apache.spark.SparkEnv;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.common.Errors;
import org.libra.spark.common.NeedsLake;

/** Like {@link ExecutedWritesTest}, for Delta Lake and Iceberg. */
@NeedsLake
class ExecutedLakeWritesTest {
  private static ServerWithAuthorization server;

  /** Answers the commits of one table as Iceberg's REST client does after the status 403. */
  public static final class ForbiddingFileSystem extends LocalFileSystem {
    @Override
    public boolean rename(org.apache.hadoop.fs.Path from, org.apache.hadoop.fs.Path to)
        throws IOException {
      if (to.toString().endsWith("/forbidden/metadata/v2.metadata.json")) {
        throw (RuntimeException)
            Errors.orThrow(
                () ->
                    Class.forName("org.apache.iceberg.exceptions.ForbiddenException")
                        .getConstructor(String.class, Object[].class)
                        .newInstance("no commits", new Object[0]));
      }
      return super.rename(from, to);
    }
  }

  @BeforeAll
  static void start(@TempDir Path warehouse) {
    server =
        new ServerWithAuthorization(
            warehouse,
            Map.of(
                "spark.sql.extensions",
                    "io.delta.sql.DeltaSparkSessionExtension,"
                        + "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions,"
                        + TurboExtension.class.getName(),
                "spark.sql.catalog.spark_catalog",
                    "org.apache.spark.sql.delta.catalog.DeltaCatalog",
                "spark.sql.catalog.ice", "org.apache.iceberg.spark.SparkCatalog",
                "spark.sql.catalog.ice.type", "hadoop",
                "spark.sql.catalog.ice.warehouse", warehouse.resolve("ice").toString(),
                "spark.sql.catalog.ice.hadoop.fs.file.impl", ForbiddingFileSystem.class.getName(),
                "spark.sql.catalog.ice.hadoop.fs.file.impl.disable.cache", "true",
                "spark.databricks.delta.snapshotPartitions", "1",
                "spark.sql.codegen.wholeStage", "false",
                "spark.sql.codegen.factoryMode", "NO_CODEGEN"));
    server
        .session("admin")
        .run(
            "CREATE TABLE d USING delta AS SELECT 1L AS id",
            "CREATE TABLE ice.db.i USING iceberg AS SELECT 1L AS id");
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  @ParameterizedTest
  @ValueSource(strings = {"optimizer", "strategy", "pre-columnar", "post-columnar"})
  void aFailedLakeWriteReportsPossibleChangesIfAnExtensionRanIt(String rule) {
    Session session = server.session("admin");
    session.spark().conf().set(TurboExtension.RULE_KEY, rule);
    for (String table : List.of("d", "ice.db.i")) {
      for (String sql :
          List.of("INSERT INTO " + table + " VALUES (2)", "UPDATE " + table + " SET id = 2")) {
        assertEquals("possible", changesOf(session, sql, TurboExtension.FAILURE), sql);
      }
    }
  }

  @Test
  void aFailedV2WriteReportsPossibleChangesIfItsCommitHookIsMissing() {
    Session session = server.session("admin");
    session.spark().conf().set(TurboExtension.RULE_KEY, "v2");
    for (String start : List.of("INSERT INTO ice.db.i ", "CREATE TABLE ice.db.n AS ")) {
      assertEquals("possible", changesOf(session, start + QUERY, "bad row"), start);
    }
  }

  @ParameterizedTest
  @ValueSource(strings = {"d", "ice.db.i"})
  void aWriteThatFailsOnABadRowReportsNoChanges(String table) {
    Session session = server.session("admin");
    String using = table.equals("d") ? " USING delta AS " : " USING iceberg AS ";
    for (String sql :
        List.of(
            "INSERT INTO " + table + " SELECT " + FAILING + " FROM d WHERE id > 0",
            "INSERT OVERWRITE " + table + " " + QUERY,
            "UPDATE " + table + " SET id = " + FAILING,
            "DELETE FROM " + table + " WHERE " + FAILING + " = 1",
            "MERGE INTO "
                + table
                + " t USING ("
                + QUERY
                + ") s ON t.id = s.id WHEN NOT MATCHED THEN INSERT *",
            "CREATE TABLE " + table + "2" + using + QUERY,
            "REPLACE TABLE " + table + using + QUERY)) {
      assertEquals("none", changesOf(session, sql, "bad row"), sql);
    }
  }

  @ParameterizedTest
  @CsvSource({"spark_catalog, d", "ice, ice.db.i"})
  void aFailedLakeWriteReportsPossibleChangesIfItsCatalogHasNoAdapter(
      String catalog, String table) {
    Session session = server.session("admin");
    String key = CatalogAdapter.adapterKey(catalog);
    SparkEnv.get().conf().set(key, "none");
    try {
      for (String sql :
          List.of(
              "INSERT INTO " + table + " " + QUERY,
              "DELETE FROM " + table + " WHERE " + FAILING + " = 1")) {
        assertEquals("possible", changesOf(session, sql, "bad row"), sql);
      }
    } finally {
      SparkEnv.get().conf().remove(key);
    }
  }

  @Test
  void aCommitRejectedByTheCatalogReportsNoChanges() {
    Session session = server.session("admin");
    session.run("CREATE TABLE ice.db.forbidden (id INT)");
    assertEquals(
        "none", changesOf(session, "INSERT INTO ice.db.forbidden VALUES (1)", "no commits"));
  }
}
