package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.libra.spark.ServerWithAuthorization.DENIED;

import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.libra.spark.ServerWithAuthorization.Session;

/**
 * Runs each kind of statement with and without its grants. Alice owns the schema, and Bob one
 * table.
 */
class StatementKindsTest {
  private static final String DATABASE = "url 'jdbc:derby:memory:kinds;create=true'";

  private static ServerWithAuthorization server;
  private static Session admin;
  private static Session alice;
  private static Session bob;
  private static Path files;

  @BeforeAll
  static void start(@TempDir Path warehouse, @TempDir Path directory) {
    files = directory;
    System.setProperty("derby.stream.error.file", directory.resolve("derby.log").toString());
    server = new ServerWithAuthorization(warehouse, Map.of("spark.sql.scripting.enabled", "true"));
    admin = server.session("admin");
    alice = server.session("alice");
    bob = server.session("bob");
    server.grant("CREATE", "", "alice");
    alice.run(
        "CREATE SCHEMA sales",
        "CREATE TABLE sales.parts (id INT, day INT) USING parquet PARTITIONED BY (day)");
    restoreObjects();
    admin.run(
        "INSERT OVERWRITE DIRECTORY '%s/rows' USING parquet SELECT 1 AS id".formatted(files),
        "CREATE TABLE sales.remote USING jdbc OPTIONS (%s, dbtable '(VALUES 1) AS t(a)')"
            .formatted(DATABASE),
        "CREATE TABLE sales.stored USING jdbc OPTIONS (%s, dbtable 'stored') AS VALUES (1, 2)"
            .formatted(DATABASE),
        "CREATE TABLE sales.of_bob (id INT) USING parquet",
        "GRANT OWN ON sales.of_bob TO bob");
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  private static void restoreObjects() {
    alice.run(
        "DROP TABLE IF EXISTS sales.made",
        "DROP TABLE IF EXISTS sales.renamed",
        "DROP VIEW IF EXISTS sales.made_view",
        "DROP VIEW IF EXISTS sales.cheap",
        "DROP TABLE IF EXISTS sales.orders",
        "CREATE TABLE sales.orders (id INT, price INT) USING parquet",
        "CREATE VIEW sales.cheap AS SELECT id FROM sales.orders WHERE price < 5",
        "CREATE FUNCTION IF NOT EXISTS sales.count_orders() RETURN SELECT count(*) FROM"
            + " sales.orders");
  }

  private static void assertDenied(String outcome) {
    assertTrue(outcome.contains(DENIED), outcome);
  }

  @ParameterizedTest(name = "{1}")
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '"',
      textBlock =
          """
          SELECT ON sales.orders                             | SELECT * FROM sales.orders
          SELECT ON sales.orders                             | SELECT (SELECT max(id) FROM sales.orders)
          SELECT ON sales.orders                             | SELECT sales.count_orders()
          SELECT ON sales.cheap                              | SELECT * FROM sales.cheap
          SELECT ON SCHEMA sales                             | SELECT * FROM sales.orders
          SELECT ON CATALOG spark_catalog                    | SELECT * FROM sales.orders
          SELECT ON sales.orders                             | DESCRIBE TABLE EXTENDED sales.orders
          SELECT ON sales.orders                             | DESCRIBE sales.orders price
          SELECT ON sales.orders                             | DESCRIBE QUERY SELECT * FROM sales.orders
          SELECT ON sales.orders                             | SHOW COLUMNS IN sales.orders
          SELECT ON sales.orders                             | SHOW CREATE TABLE sales.orders
          SELECT ON sales.parts                              | SHOW PARTITIONS sales.parts
          SELECT ON sales.orders                             | SHOW TBLPROPERTIES sales.orders
          SELECT ON sales.orders                             | CACHE TABLE sales.orders
          SELECT ON sales.orders                             | REFRESH TABLE sales.orders
          SELECT ON sales.orders                             | CREATE OR REPLACE TEMPORARY VIEW mine AS SELECT * FROM sales.orders
          SELECT ON sales.orders                             | EXECUTE IMMEDIATE 'SELECT * FROM sales.orders'
          SELECT ON sales.orders                             | BEGIN SELECT 1; SELECT * FROM sales.orders; END
          MODIFY ON sales.orders                             | INSERT INTO sales.orders VALUES (1, 2)
          MODIFY ON sales.orders, SELECT ON sales.parts      | INSERT INTO sales.orders SELECT * FROM sales.parts
          MODIFY ON sales.orders                             | INSERT OVERWRITE sales.orders VALUES (1, 2)
          MODIFY ON sales.parts                              | INSERT INTO sales.parts PARTITION (day = 1) VALUES (1)
          MODIFY ON sales.orders                             | TRUNCATE TABLE sales.orders
          MODIFY ON sales.orders                             | ANALYZE TABLE sales.orders COMPUTE STATISTICS
          CREATE ON SCHEMA sales                             | CREATE TABLE sales.made (id INT) USING parquet
          CREATE ON SCHEMA sales, SELECT ON sales.orders     | CREATE TABLE sales.made USING parquet AS SELECT * FROM sales.orders
          CREATE ON SCHEMA sales, SELECT ON sales.orders     | CREATE TABLE sales.made LIKE sales.orders
          CREATE ON SCHEMA sales, PATH ON '/FILES'           | CREATE TABLE sales.made (id INT) USING parquet LOCATION '/FILES/rows'
          CREATE ON SCHEMA sales, PATH ON '/FILES'           | CREATE TABLE sales.made (id INT) USING parquet OPTIONS (path '/FILES/rows')
          CREATE ON SCHEMA sales, SELECT ON sales.orders     | CREATE VIEW sales.made_view AS SELECT * FROM sales.orders
          CREATE ON SCHEMA sales                             | CREATE OR REPLACE FUNCTION sales.one() RETURNS INT RETURN 1
          OWN ON SCHEMA sales                                | CREATE OR REPLACE FUNCTION sales.count_orders() RETURNS BIGINT RETURN SELECT count(*) FROM sales.orders
          CREATE ON SCHEMA sales, PATH ON 'source:rate'      | CREATE TABLE sales.made USING rate
          PATH ON '/FILES'                                   | ALTER TABLE sales.of_bob SET SERDEPROPERTIES (path = '/FILES/new')
          OWN ON sales.orders                                | DROP TABLE sales.orders
          OWN ON sales.cheap                                 | DROP VIEW sales.cheap
          OWN ON SCHEMA sales                                | DROP FUNCTION sales.count_orders
          OWN ON sales.orders                                | ALTER TABLE sales.orders ADD COLUMNS (more INT)
          OWN ON sales.orders                                | ALTER TABLE sales.orders RENAME TO sales.renamed
          OWN ON sales.orders                                | ALTER TABLE sales.orders SET TBLPROPERTIES (a = 'b')
          OWN ON sales.parts                                 | ALTER TABLE sales.parts ADD IF NOT EXISTS PARTITION (day = 2)
          OWN ON sales.orders                                | COMMENT ON TABLE sales.orders IS 'x'
          OWN ON sales.parts                                 | MSCK REPAIR TABLE sales.parts
          OWN ON sales.cheap                                 | ALTER VIEW sales.cheap AS SELECT 1 AS id
          OWN ON SCHEMA sales                                | ALTER SCHEMA sales SET DBPROPERTIES (a = 'b')
          CREATE ON CATALOG spark_catalog                    | CREATE SCHEMA IF NOT EXISTS more
          PATH ON '/FILES'                                   | SELECT * FROM parquet.`/FILES/rows`
          PATH ON '/FILES'                                   | INSERT OVERWRITE DIRECTORY '/FILES/new' USING parquet SELECT 1 AS id
          PATH ON '/FILES'                                   | CREATE OR REPLACE TEMPORARY VIEW f USING parquet OPTIONS (path '/FILES/rows')
          SELECT ON sales.remote                             | SELECT * FROM sales.remote
          MODIFY ON sales.stored                             | INSERT INTO sales.stored VALUES (1, 2)
          SELECT ON sales.stored                             | DESCRIBE sales.stored
          OWN ON sales.stored                                | ALTER TABLE sales.stored SET TBLPROPERTIES (a = 'b')
          CODE                                               | SELECT reflect('java.lang.Math', 'abs', -1)
          CODE                                               | SELECT TRANSFORM(id) USING 'cat' AS (id) FROM VALUES (1) AS t(id)
          """)
  void aStatementRunsOnlyAfterItsPrivilegesAreGranted(String needed, String statement) {
    String sql = statement.replace("/FILES", files.toString());
    List<String> grants = List.of(needed.replace("/FILES", files.toString()).split(", "));
    assertDenied(bob.attempt(sql));

    Session reader = admin.withReadOnlyToken();
    if (grants.stream().allMatch(it -> it.startsWith("SELECT"))) {
      reader.run(sql);
    } else {
      assertDenied(reader.attempt(sql));
    }

    grants.forEach(grant -> admin.run("GRANT " + grant + " TO bob"));
    try {
      bob.run(sql);
    } finally {
      // This comes first: Bob owns a view that he has altered, and an owner cannot lose OWN.
      if (needed.startsWith("CREATE") || needed.startsWith("OWN")) {
        restoreObjects();
      }
      grants.forEach(grant -> admin.run("REVOKE " + grant + " FROM bob"));
    }
  }

  @ParameterizedTest(name = "{0}")
  @ValueSource(
      strings = {
        "SELECT 1",
        "SET spark.sql.shuffle.partitions = 4",
        "USE sales; USE default",
        "SHOW SCHEMAS",
        "DESCRIBE FUNCTION abs",
        "DECLARE OR REPLACE VARIABLE x INT DEFAULT 1",
        "CREATE TEMPORARY VIEW one AS SELECT 1 AS a; SELECT * FROM one"
      })
  void aStatementThatAccessesNoStoredDataNeedsNoGrant(String statements) {
    bob.run(statements.split("; "));
  }

  @ParameterizedTest(name = "{0}")
  @ValueSource(
      strings = {
        "SELECT * FROM `SPARK`.sales.orders",
        "SELECT * FROM spark_catalog.a.sales.orders",
        "SELECT * FROM sales.orders.id",
        "DESCRIBE a.sales.orders",
        "SHOW COLUMNS IN a.sales.orders",
        "INSERT INTO a.sales.orders VALUES (1, 2)",
        "ALTER TABLE a.sales.orders ADD COLUMNS (more INT)",
        "DROP TABLE a.sales.orders",
        "DROP VIEW a.sales.cheap",
        "CREATE TABLE a.sales.made (id INT) USING parquet",
        "CREATE TABLE a.sales.made USING parquet AS SELECT 1 AS id",
        "CREATE TABLE a.sales.made LIKE sales.of_bob",
        "CREATE VIEW a.sales.made AS SELECT 1 AS id",
        "CREATE FUNCTION a.sales.made() RETURNS INT RETURN 1",
        "ALTER TABLE sales.of_bob RENAME TO a.sales.made",
        "CREATE SCHEMA a.sales",
        "DROP SCHEMA a.sales",
        "ALTER SCHEMA a.sales SET DBPROPERTIES (a = 'b')"
      })
  void aNameWithTooManyPartsGetsTheErrorThatAnAdministratorGets(String statement) {
    String error = admin.attempt(statement);
    assertTrue(error.startsWith("ERROR"), error);
    assertEquals(error, bob.attempt(statement));
  }

  @ParameterizedTest(name = "{0}")
  @ValueSource(strings = {"OWN", "CREATE", "SELECT"})
  void onlyAUserOfASchemaLearnsFromCreateSchemaThatItExists(String privilege) {
    String refusal = bob.attempt("CREATE SCHEMA IF NOT EXISTS absent");
    assertDenied(refusal);
    assertEquals(refusal, bob.attempt("CREATE SCHEMA IF NOT EXISTS sales"));

    admin.run("GRANT " + privilege + " ON SCHEMA sales TO bob");
    server.grant(privilege, "absent", "bob");
    try {
      bob.run("CREATE SCHEMA IF NOT EXISTS Sales");
      String error = bob.attempt("CREATE SCHEMA sales");
      assertTrue(error.contains("SCHEMA_ALREADY_EXISTS"), error);
      assertEquals(refusal, bob.attempt("CREATE SCHEMA IF NOT EXISTS absent"));
    } finally {
      admin.run("REVOKE " + privilege + " ON SCHEMA sales FROM bob");
    }
  }

  @Test
  void theOwnerOfASchemaNeedsNoGrantForCreateSchemaIfNotExists() {
    admin.run("CREATE SCHEMA lab", "ALTER SCHEMA lab OWNER TO bob");
    bob.run("CREATE SCHEMA IF NOT EXISTS lab");
  }
}
