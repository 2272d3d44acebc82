package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeTrue;
import static org.libra.spark.CountedQuery.cached;
import static org.libra.spark.CountedQuery.run;
import static org.libra.spark.CountedQuery.sumOf;

import example.remote.RemoteCalls;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.commons.lang3.StringUtils;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.libra.spark.RemoteWarehouse.Calls;
import org.libra.spark.common.Errors;
import org.libra.spark.common.NeedsLake;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.protocol.GrantMessages;
import scala.Option;

/** The remote calls of queries and lists on Delta Lake and Iceberg. */
@NeedsLake
class LakeListingsTest {
  @TempDir static Path root;
  private static RemoteWarehouse warehouse;

  @BeforeAll
  static void start() {
    Map<String, String> settings =
        new HashMap<>(
            Map.of(
                "spark.sql.extensions", "io.delta.sql.DeltaSparkSessionExtension",
                "spark.sql.catalog.spark_catalog",
                    "org.apache.spark.sql.delta.catalog.DeltaCatalog",
                "spark.sql.catalog.ice", "org.apache.iceberg.spark.SparkCatalog",
                "spark.sql.catalog.ice.type", "hadoop",
                "spark.sql.catalog.ice.cache-enabled", "false",
                "spark.sql.catalog.ice.warehouse", "webhdfs://store" + root + "/ice",
                "spark.delta.logStore.webhdfs.impl", "io.delta.storage.LocalLogStore",
                "spark.databricks.delta.snapshotPartitions", "1"));
    for (String type : List.of("hive", "jdbc")) {
      String catalog = "spark.sql.catalog.in_" + type;
      settings.put(catalog, "org.apache.iceberg.spark.SparkCatalog");
      settings.put(catalog + ".type", type);
      settings.put(catalog + ".cache-enabled", "false");
      settings.put(catalog + ".warehouse", "webhdfs://store" + root + "/" + type);
    }
    settings.put("spark.sql.catalog.in_jdbc.uri", "jdbc:sqlite:" + root + "/catalog.db");
    // The default schema has no views, and fails each look-up of one.
    settings.put("spark.sql.catalog.in_jdbc.jdbc.schema-version", "V1");
    settings.put("spark.master", "local[2]");
    // An embedded metastore has no tables for locks.
    settings.put("spark.hadoop.iceberg.engine.hive.lock-enabled", "false");
    warehouse = new RemoteWarehouse(root, settings);
    for (String format : List.of("iceberg", "delta", "parquet")) {
      warehouse.plain.sql(
          "CREATE TABLE %s USING %s PARTITIONED BY (p) AS SELECT id, id AS p FROM range(3)"
              .formatted(format.equals("iceberg") ? "ice.db.t" : "of_" + format, format));
    }
  }

  @AfterEach
  void stopObserving() {
    RemoteCalls.observer = RemoteCalls.NO_OBSERVER;
  }

  @AfterAll
  static void stop() {
    warehouse.close();
  }

  @ParameterizedTest
  @CsvSource({"delta_view, delta", "ice.db.view, iceberg"})
  void aMaterializedViewKeepsItsRowsUntilTheNewOnesCommit(String view, String format) {
    // With USING, a second run sets the property `provider` again, which Delta Lake rejects.
    String using = format.equals("delta") ? "" : "USING " + format;
    new Pipeline(warehouse.server, "admin", root, format)
        .assertViewIsReplacedAtOnce(view, using + " PARTITIONED BY (p)");
    String details = warehouse.server.spark.session("admin").run("DESCRIBE EXTENDED " + view);
    assertTrue(details.contains("Provider," + format), details);
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "CONVERT TO DELTA of_parquet",
        "CONVERT TO DELTA parquet.`%s` PARTITIONED BY (p BIGINT)",
        "CALL ice.system.migrate('spark_catalog.default.of_parquet')",
        "CALL ice.system.snapshot(table => 'db.copy', source_table => 'default.of_parquet')",
        "CALL ice.system.add_files('db.t', 'parquet.`%s`')",
        "CALL ice.system.add_files('db.t', 'of_' || 'parquet')"
      })
  void anIncompleteTableIsNotImported(String sql) {
    String directory = "webhdfs://store" + root + "/warehouse/of_parquet";
    KnownWriters.during(
        registry -> {
          registry.marked.add(directory + "/p=1/");
          String answer = warehouse.server.client("admin").sql(sql.formatted(directory));
          assertTrue(answer.contains("LIBRA_TABLE_INCOMPLETE_COMMIT"), answer);
        });
  }

  @ParameterizedTest
  @CsvSource({
    "moved, delta, has another directory",
    "in_hive.default.moved_too, iceberg, TABLE_ID"
  })
  void aDataFrameOfATableThatWasCreatedAgainFails(String table, String format, String error) {
    var admin = warehouse.server.spark.session("admin");
    String create = "CREATE TABLE %s USING %s LOCATION 'file:%s/%2$s_%%d' AS SELECT 1 AS id";
    create = create.formatted(table, format, root);
    admin.run(create.formatted(1));
    var rows = admin.as(() -> admin.spark().table(table));
    admin.run("INSERT INTO " + table + " VALUES (2)");
    assertEquals(2, admin.as(rows::count));
    admin.run("DROP TABLE " + table, create.formatted(2));
    Exception failure = assertThrows(Exception.class, () -> admin.as(rows::count));
    assertTrue(failure.getMessage().contains(error), failure.getMessage());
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

  @ParameterizedTest
  @ValueSource(strings = {"delta", "iceberg"})
  void listsShowTheDefinitionThatTheFormatKeeps(String format) {
    assumeTrue(RemoteWarehouse.HAS_HIVE);
    String schema = "defined_by_" + format;
    warehouse.plain.sql("CREATE SCHEMA " + schema);
    warehouse.server.spark.grant("SELECT", schema, "bob");
    for (String user : List.of("admin", "bob")) {
      var session = warehouse.server.spark.session(user);
      if (format.equals("iceberg")) {
        String key = "spark.sql.catalog.spark_catalog";
        session.spark().conf().set(key, "org.apache.iceberg.spark.SparkSessionCatalog");
      }
      if (user.equals("admin")) {
        session.run(
            "CREATE TABLE %s.t (k INT NOT NULL, at TIMESTAMP_NTZ, p INT) USING %s PARTITIONED BY (p) COMMENT 'first'"
                .formatted(schema, format),
            "COMMENT ON TABLE %s.t IS 'second'".formatted(schema),
            "ALTER TABLE %s.t ALTER COLUMN k COMMENT 'key'".formatted(schema),
            "ALTER TABLE %s.t SET TBLPROPERTIES (a = 'b')".formatted(schema));
      }
      String from = " FROM information_schema.%s WHERE table_schema = '" + schema + "'";
      assertEquals("[second]", session.run("SELECT comment" + from.formatted("tables")));
      assertEquals(
          "[at,timestamp_ntz,YES,null][k,int,NO,key][p,int,YES,null]",
          session.run(
              "SELECT column_name, data_type, is_nullable, comment" + from.formatted("columns")));
      String forDrivers =
          session.run("SHOW JDBC METADATA {\"what\": \"tables\", \"schema\": \"" + schema + "\"}");
      assertTrue(forDrivers.contains("second"), forDrivers);
      String extended = session.run("SHOW TABLE EXTENDED IN " + schema + " LIKE '*'");
      for (String part :
          List.of(
              "Provider: " + format,
              "Comment: second",
              "Owner: admin",
              "a=b",
              "Partition Columns: [`p`]",
              "|-- at: timestamp_ntz")) {
        assertTrue(extended.contains(part), part + " in " + extended);
      }
    }
  }

  @Test
  void theColumnsOfOneTableNeedAtMostThreeTimesTheCallsOfDescribe() {
    assumeTrue(RemoteWarehouse.HAS_HIVE);
    var admin = warehouse.server.spark.session("admin");
    for (String table :
        List.of("spark_catalog.default.of_delta", createIceberg("in_hive", "described", 1))) {
      String sql =
          "SELECT column_name FROM %s.information_schema.columns WHERE table_schema = '%s' AND table_name = '%s'"
              .formatted((Object[]) table.split("[.]"));
      admin.run(sql);
      Calls ofQuery = Calls.of(() -> assertTrue(admin.run(sql).contains("[id]")));
      Calls ofDescribe = Calls.of(() -> admin.run("DESCRIBE " + table));
      System.out.println(table + ": " + ofQuery + " for " + ofDescribe);
      assertTrue(
          ofQuery.count("catalog.") <= 3 * ofDescribe.count("catalog."),
          ofQuery + " for " + ofDescribe);
    }
  }

  @ParameterizedTest
  @ValueSource(strings = {"spark_catalog", "in_hive"})
  void aConditionThatNamesSchemasSelectsTheSameTablesAsAListOfAllSchemas(String catalog) {
    assumeTrue(RemoteWarehouse.HAS_HIVE);
    String schema = createIceberg("in_hive", "in_" + catalog, 1).split("[.]")[1];
    String tables = "SELECT table_schema, table_name FROM %s.information_schema.tables WHERE ";
    String all = "reverse(table_schema) = reverse('%s') ORDER BY ALL".formatted(schema);
    String named =
        "upper(table_schema) IN ('%S', 'MISSING', 'GLOBAL_TEMP') ORDER BY ALL".formatted(schema);
    for (String user : List.of("admin", "stranger")) {
      var session = warehouse.server.spark.session(user);
      session.run("CREATE OR REPLACE TEMPORARY VIEW temporary AS SELECT 1");
      String expected = session.run(tables.formatted(catalog) + all);
      assertEquals(user.equals("admin"), expected.contains("in_" + catalog), expected);
      assertEquals(expected, session.run(tables.formatted(catalog) + named));
    }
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

  @ParameterizedTest
  @CsvSource({"ice, 5, 0", "in_hive, 0, 1", "in_jdbc, 0, 0"})
  void aRepeatedQueryAsksOnceWhetherAnIcebergTableHasChanged(
      String catalog, int fileCalls, int tableLoads) {
    assumeTrue(RemoteWarehouse.HAS_HIVE);
    String t = createIceberg(catalog, "repeated", 1);
    warehouse.server.spark.grant(
        new GrantMessages.Grant("SELECT", "TABLE", List.of(catalog, "lake", "repeated"), "cy"));
    var cy = warehouse.server.client("cy");
    run(cy, sumOf(t));
    run(cy, sumOf(t));
    AtomicInteger calls = new AtomicInteger();
    CyclicBarrier together = new CyclicBarrier(Math.max(1, fileCalls));
    RemoteCalls.observer =
        (call, target) -> {
          // Each scan reads the manifests, as in plain Spark.
          if (target.matches(".*/metadata/(snap-.*|.*(json|gz|text))")
              && calls.incrementAndGet() <= fileCalls) {
            Errors.orThrow(() -> together.await(1, TimeUnit.MINUTES));
          }
        };
    CountedQuery query = run(cy, sumOf(t, t));
    assertEquals(
        List.of("2", fileCalls, tableLoads),
        List.of(query.value(), calls.get(), query.calls().count("catalog.get_table")),
        query.toString());
    assertTrue(warehouse.server.client("eve").sql(sumOf(t)).contains("LIBRA_PERMISSION_DENIED"));
  }

  @ParameterizedTest
  @ValueSource(strings = {"ice", "in_hive", "in_jdbc"})
  void aSessionSeesEachChangeOfAnIcebergTableAtOnce(String catalog) {
    assumeTrue(RemoteWarehouse.HAS_HIVE);
    var admin = warehouse.server.client("admin");
    String t = createIceberg(catalog, "changed", 1);
    run(admin, sumOf(t));
    assertEquals("1", run(admin, sumOf(t)).value());
    // In a Hadoop catalog, the new table has the same version, in a file of the same name.
    warehouse.plain.sql("DROP TABLE " + t);
    createIceberg(catalog, "changed", 2);
    assertEquals("2", run(admin, sumOf(t)).value());
    warehouse.plain.sql("INSERT INTO " + t + " VALUES (1)");
    assertEquals("3", run(admin, sumOf(t)).value());
    String script = "BEGIN %s; INSERT INTO %s VALUES (1); %1$s; END".formatted(sumOf(t), t);
    assertEquals("4", run(admin, script).value());
    warehouse.plain.sql("ALTER TABLE " + t + " RENAME COLUMN id TO other");
    assertEquals("4", run(admin, sumOf("(SELECT other AS id FROM " + t + ")")).value());
    warehouse.plain.sql("DROP TABLE " + t);
    String error = admin.sql(sumOf(t));
    assertTrue(error.contains("TABLE_OR_VIEW_NOT_FOUND"), error);
  }

  @Test
  void aCommitToAHadoopCatalogIsSeenWithoutItsHintOrItsPredecessor() throws IOException {
    var admin = warehouse.server.client("admin");
    String t = createIceberg("ice", "gaps", 1);
    Path metadata = root.resolve("ice/lake/gaps/metadata");
    run(admin, sumOf(t));
    run(admin, sumOf(t));
    warehouse.plain.sql("INSERT INTO " + t + " VALUES (1)");
    Files.writeString(metadata.resolve("version-hint.text"), "1");
    assertEquals("2", run(admin, sumOf(t)).value());
    warehouse.plain.sql("INSERT INTO " + t + " VALUES (1)");
    warehouse.plain.sql("INSERT INTO " + t + " VALUES (1)");
    Files.delete(metadata.resolve("v3.metadata.json"));
    assertEquals("4", run(admin, sumOf(t)).value());
  }

  /** Creates a table with one row, as a program without the plug-in would. Returns its name. */
  private static String createIceberg(String catalog, String name, int id) {
    String table = catalog + ".lake." + name;
    warehouse.plain.sql("CREATE SCHEMA IF NOT EXISTS " + catalog + ".lake");
    warehouse.plain.sql("CREATE TABLE %s USING iceberg AS SELECT %d AS id".formatted(table, id));
    return table;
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
