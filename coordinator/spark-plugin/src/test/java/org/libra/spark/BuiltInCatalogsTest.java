package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.unitycatalog.spark.OwnerlessCatalog;
import io.unitycatalog.spark.UCSingleCatalog;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.apache.spark.sql.execution.datasources.v2.jdbc.JDBCTableCatalog;
import org.junit.jupiter.api.Test;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.compat.CaseClass;
import scala.Option;

/** Runs the conformance suite on the catalogs that need only Spark's jars. */
class BuiltInCatalogsTest extends CatalogConformance {
  /** A subclass may behave differently, so it gets no adapter unless the operator names one. */
  public static class UnknownCatalog extends UCSingleCatalog {}

  @Override
  List<Subject> subjects(Path directory) {
    return List.of(
        new Subject("spark_catalog", CatalogAdapter.HIVE, "USING parquet", "builtin"),
        new Subject(
            "derby",
            CatalogAdapter.JDBC,
            "",
            JDBCTableCatalog.class.getName(),
            "url=jdbc:derby:memory:conformance;create=true;password=sesame"),
        new Subject(
            "declared",
            CatalogAdapter.UNITY,
            "USING parquet",
            UnknownCatalog.class.getName(),
            "directory=" + directory.resolve("declared")),
        new Subject(
            "unknown",
            CatalogAdapter.NONE,
            "USING parquet",
            UnknownCatalog.class.getName(),
            "directory=" + directory.resolve("unknown")));
  }

  @Override
  Map<String, String> serverSettings() {
    return Map.of(CatalogAdapter.adapterKey("declared"), "unity");
  }

  @Test
  void listingsLoadNoTableWhereLibraKnowsTheOwners() {
    for (Subject catalog : subjects.subList(2, 4)) {
      use(catalog);
      long before = OwnerlessCatalog.LOADS.get();
      assertTrue(run("analyst", "SHOW TABLES IN $c.hr").contains("pay"));
      assertEquals("", run("stranger", "SHOW TABLES IN $c.hr"));
      assertEquals(before, OwnerlessCatalog.LOADS.get());
    }
  }

  @Test
  void aTemporaryViewCannotOverrideTheOptionsOfAJdbcTable() {
    use(subjects.get(1));
    run("admin", "CREATE TABLE $c.hr.empty (id INT, salary INT)");
    use(subjects.get(0));
    run(
        "admin",
        "CREATE TABLE $c.hr.remote USING jdbc OPTIONS (url 'jdbc:derby:memory:conformance', dbtable"
            + " '\"hr\".\"empty\"')",
        "GRANT SELECT ON $c.hr.remote TO bob");
    String other = " WITH ('dbtable' = '\"hr\".\"pay\"')";
    run(
        "bob",
        "CREATE TABLE $c.hr.own (id INT, salary INT) $using",
        "DECLARE name = 'hr.own'",
        "CREATE TEMP VIEW chosen AS SELECT name, * FROM IDENTIFIER(name)" + other,
        "SET VAR name = 'hr.remote'",
        "CREATE TEMP VIEW plain AS SELECT * FROM hr.remote");
    denied("bob", "SELECT * FROM hr.remote" + other);
    fails("bob", "SELECT * FROM chosen", "the option dbtable");
    assertEquals("", run("bob", "SELECT * FROM plain" + other));
  }

  @Test
  void copyingAJdbcTableRequiresAGrantOnItsUrl() {
    String url = "jdbc:derby:memory:conformance";
    String copy = "CREATE TABLE hr.copy LIKE hr.linked";
    String change = "ALTER TABLE hr.linked SET SERDEPROPERTIES (dbtable = 'other')";
    use(subjects.get(1));
    use(subjects.get(0));
    run(
        "admin",
        "CREATE TABLE hr.linked USING jdbc OPTIONS (url '" + url + "', dbtable '\"hr\".\"pay\"')",
        "GRANT CREATE ON SCHEMA hr TO lou",
        "GRANT OWN ON hr.linked TO lou");
    denied("lou", copy, copy + " USING jdbc", copy + " USING parquet", change);
    run("lou", "ALTER TABLE hr.linked SET SERDEPROPERTIES (fetchSize = '5')");

    server.grant("PATH", url, "lou");
    run("lou", copy, change);
  }

  @Test
  void errorOfJdbcCatalogHidesPasswordInUrl() {
    use(subjects.get(1));
    String error =
        session("bob").attempt("CREATE TABLE derby.hr.wide (" + "c".repeat(200) + " INT)");
    assertTrue(error.contains("FAILED_JDBC") && !error.contains("sesame"), error);
  }

  @Test
  void optionsCannotPointKafkaTableAtAnotherTopic() {
    use(subjects.get(0));
    run("alice", "CREATE TABLE $c.hr.events (value BINARY) USING parquet");
    // The refusal precedes the analysis, so the test needs no connector.
    var metastore = session("admin").spark().sharedState().externalCatalog();
    metastore.alterTable(
        CaseClass.copy(metastore.getTable("hr", "events"), "provider", Option.apply("kafka")));
    fails(
        "analyst", "SELECT * FROM hr.events WITH ('subscribe' = 'other')", "the option subscribe");
    fails(
        "analyst",
        "SELECT * FROM hr.events WITH ('startingOffsets' = 'earliest')",
        "Failed to find data source: kafka");
    metastore.dropTable("hr", "events", false, false);
  }
}
