package org.libra.spark.authorization.privileges;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.util.Collection;
import java.util.List;
import java.util.Locale;
import java.util.stream.Collectors;
import org.apache.hadoop.conf.Configuration;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.libra.spark.common.LocalSpark;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.RequiredPrivilege;
import org.libra.spark.protocol.CallerInfo;
import org.libra.spark.request.Caller;

/** Each row is a statement, and the privileges that bob needs for it. Nobody has any grant. */
class RequiredPrivilegesTest {
  private static LocalSpark spark;
  private static Path files;
  private static Path tables;

  @BeforeAll
  static void start(@TempDir Path warehouse, @TempDir Path directory) {
    files = directory;
    tables = warehouse;
    spark = LocalSpark.start(warehouse);
    spark.createAs(
        "alice",
        "CREATE SCHEMA s",
        "CREATE TABLE s.t (id INT) USING parquet",
        "CREATE TABLE s.u (id INT) USING parquet",
        "CREATE TABLE s.p (id INT, day INT) USING parquet PARTITIONED BY (day)",
        "CREATE VIEW s.by_alice AS SELECT * FROM s.t",
        "CREATE TEMPORARY VIEW temporary AS SELECT * FROM s.t");
    spark.createAs("carol", "CREATE VIEW s.by_carol AS SELECT * FROM s.t");
    spark.createAs(
        "bob",
        "CREATE TABLE s.own (id INT) USING parquet",
        "CREATE SCHEMA of_bob WITH DBPROPERTIES ('libra.owner' = 'bob')");
    spark.createAs("alice", "CREATE TABLE of_bob.t (id INT) USING parquet");
  }

  @AfterAll
  static void stop() {
    spark.session().stop();
  }

  private static RequiredPrivileges privilegesOf(String sql) throws Exception {
    RequiredPrivileges privileges = new RequiredPrivileges(spark.session(), Grants.current());
    privileges.add(
        spark.analyze(sql.replace("/FILES", files.toString())),
        Caller.of("bob", CallerInfo.PLAIN_USER));
    return privileges;
  }

  private static String describe(RequiredPrivilege privilege) {
    String user =
        privilege.caller().name().equals("bob") ? "" : " for " + privilege.caller().name();
    return (privilege.privilege() + " " + privilege.object()).strip() + user;
  }

  private static String list(Collection<String> names) {
    String all = names.stream().sorted().collect(Collectors.joining(", "));
    return all.isEmpty()
        ? "-"
        : all.replace("spark_catalog.", "")
            .replace("file:" + files, "/FILES")
            .replace("" + files, "/FILES")
            .replace("file:" + tables, "/WAREHOUSE");
  }

  @ParameterizedTest(name = "{0}")
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '"',
      textBlock =
          """
          # Queries
          SELECT 1                                                    | -
          SELECT * FROM s.t                                           | SELECT s.t
          SELECT * FROM S.T JOIN s.u USING (id)                       | SELECT s.t, SELECT s.u
          SELECT (SELECT max(id) FROM s.t)                            | SELECT s.t
          SELECT * FROM s.own WHERE id IN (SELECT id FROM s.t)        | SELECT s.t
          WITH c AS (SELECT * FROM s.t) SELECT * FROM c               | SELECT s.t
          SELECT * FROM IDENTIFIER('s.t')                              | SELECT s.t
          # Owners need no grant, and the owner of a schema owns its tables.
          SELECT * FROM s.own                                         | -
          DROP TABLE s.own                                            | -
          DROP TABLE of_bob.t                                         | -
          # A stored view reads with its owner's privileges, and a temporary one with the caller's.
          SELECT * FROM s.by_alice                                    | SELECT s.by_alice
          SELECT * FROM s.by_carol                                    | SELECT s.by_carol, SELECT s.t for carol
          SELECT * FROM temporary                                     | SELECT s.t
          # Writes
          INSERT INTO s.t VALUES (1)                                  | MODIFY s.t
          INSERT OVERWRITE s.t SELECT * FROM s.u                      | MODIFY s.t, SELECT s.u
          INSERT INTO s.own SELECT * FROM s.u                         | SELECT s.u
          INSERT INTO s.p PARTITION (day = 1) VALUES (1)              | MODIFY s.p
          FROM s.own INSERT INTO s.t SELECT * INSERT INTO s.u SELECT * | MODIFY s.t, MODIFY s.u
          TRUNCATE TABLE s.t                                          | MODIFY s.t
          ANALYZE TABLE s.t COMPUTE STATISTICS                        | MODIFY s.t
          # New objects
          CREATE SCHEMA n                                             | CREATE CATALOG spark_catalog
          CREATE TABLE s.n (id INT) USING parquet                     | CREATE SCHEMA s
          CREATE TABLE s.n USING parquet AS SELECT * FROM s.t         | CREATE SCHEMA s, SELECT s.t
          CREATE TABLE s.n LIKE s.t                                   | CREATE SCHEMA s, SELECT s.t
          CREATE TABLE of_bob.n (id INT) USING parquet                | -
          CREATE VIEW s.n AS SELECT * FROM s.t                        | CREATE SCHEMA s, SELECT s.t
          CREATE OR REPLACE VIEW s.by_alice AS SELECT 1 AS id         | OWN s.by_alice
          CREATE TEMPORARY VIEW n AS SELECT 1                         | -
          # Changes of objects
          DROP TABLE s.t                                              | OWN s.t
          DROP TABLE IF EXISTS s.missing                              | -
          DROP SCHEMA IF EXISTS missing                               | -
          DROP SCHEMA IF EXISTS s                                     | OWN SCHEMA s
          DROP VIEW s.by_alice                                        | OWN s.by_alice
          DROP SCHEMA s CASCADE                                       | OWN SCHEMA s
          ALTER TABLE s.t ADD COLUMN c INT                            | OWN s.t
          ALTER TABLE s.t RENAME TO s.n                               | OWN s.t
          ALTER TABLE s.t SET TBLPROPERTIES ('a' = 'b')               | OWN s.t
          ALTER TABLE s.p DROP PARTITION (day = 1)                    | OWN s.p
          # Descriptions
          DESCRIBE TABLE s.t                                          | SELECT s.t
          SHOW CREATE TABLE s.t                                       | SELECT s.t
          SHOW COLUMNS IN t FROM s                                    | SELECT s.t
          SHOW PARTITIONS s.p                                         | SELECT s.p
          SHOW TABLES IN s                                            | -
          SET spark.sql.ansi.enabled = false                          | -
          # Files
          SELECT * FROM text.`/FILES`                                 | PATH /FILES
          INSERT OVERWRITE DIRECTORY '/FILES' USING csv SELECT 1      | PATH /FILES
          CREATE TABLE of_bob.n (id INT) USING csv LOCATION '/FILES'  | PATH /FILES
          CREATE TEMPORARY VIEW n USING csv OPTIONS (path '/FILES')   | PATH /FILES
          ALTER TABLE s.own SET LOCATION '/FILES'                     | PATH /FILES
          ALTER TABLE s.p ADD PARTITION (day = 1) LOCATION '/FILES'   | OWN s.p, PATH /FILES
          ALTER TABLE s.p ADD PARTITION (day = 1) LOCATION 'loc1'     | OWN s.p
          ALTER TABLE s.p ADD PARTITION (day = 1) LOCATION '../t'     | OWN s.p, PATH /WAREHOUSE/s.db/t
          CREATE SCHEMA n LOCATION 'n'                                | CREATE CATALOG spark_catalog, PATH /WAREHOUSE/n
          LOAD DATA INPATH 'f' INTO TABLE s.own                       | PATH use the path 'f', because it is relative
          LOAD DATA INPATH '/FILES/{a/b,c}' INTO TABLE s.own          | PATH use the path '/FILES/{a/b,c}', because its pattern can match files in other directories
          CREATE TABLE of_bob.n (id INT) USING csv LOCATION '/FILES/{a/b,c}' | PATH use the path '/FILES/{a/b,c}', because its pattern can match files in other directories
          ALTER TABLE s.own SET TBLPROPERTIES ('avro.schema.url' = '/FILES') | PATH /FILES
          SELECT * FROM s.own WITH ('avroSchemaUrl' = '/FILES')       | PATH /FILES
          # Code
          SELECT reflect('java.lang.Math', 'abs', 1)                  | CODE
          SELECT TRANSFORM (id) USING 'cat' FROM s.own                | CODE
          ADD JAR '/FILES/a.jar'                                      | CODE
          CREATE TEMPORARY FUNCTION f AS 'a.B'                        | CODE
          """)
  void eachStatementRequiresTheExpectedPrivileges(String sql, String expected) throws Exception {
    assertEquals(
        expected,
        list(privilegesOf(sql).missing().stream().map(RequiredPrivilegesTest::describe).toList()),
        sql);
  }

  /** The default file system is HDFS, but the warehouse is on the driver's disk. */
  @ParameterizedTest(name = "{0}")
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '"',
      textBlock =
          """
          LOAD DATA INPATH '/data/f' INTO TABLE s.own                 |          | PATH hdfs://nn:9/data/f
          LOAD DATA LOCAL INPATH '/data/f' INTO TABLE s.own           |          | PATH file:/data/f
          INSERT OVERWRITE DIRECTORY '/data' USING csv SELECT 1       |          | PATH hdfs://nn:9/data
          INSERT OVERWRITE LOCAL DIRECTORY '/data' USING csv SELECT 1 |          | PATH file:/data
          INSERT OVERWRITE DIRECTORY 'file:///data' USING csv SELECT 1 |         | PATH file:/data
          INSERT OVERWRITE DIRECTORY '/data' USING csv SELECT 1       | file:/// | PATH file:/data, PATH hdfs://nn:9/data
          ALTER TABLE s.p ADD PARTITION (day = 1) LOCATION '/data'    |          | OWN s.p, PATH file:/data
          ALTER SCHEMA of_bob SET LOCATION '/data'                    |          | PATH file:/data
          """)
  void aPathIsCheckedInTheFileSystemThatSparkUses(String sql, String ofSession, String expected)
      throws Exception {
    Configuration hadoop = spark.session().sparkContext().hadoopConfiguration();
    hadoop.set("fs.defaultFS", "hdfs://nn:9");
    try {
      if (ofSession != null) {
        spark.session().conf().set("fs.defaultFS", ofSession);
      }
      eachStatementRequiresTheExpectedPrivileges(sql, expected);
    } finally {
      hadoop.set("fs.defaultFS", "file:///");
      spark.session().conf().unset("fs.defaultFS");
    }
  }

  @Test
  void anOptionCannotChooseAnotherFileSystem() throws Exception {
    for (String sql :
        List.of(
            "INSERT OVERWRITE DIRECTORY '/FILES' USING csv OPTIONS (fs.defaultFS 'file:///') SELECT"
                + " 1",
            "INSERT INTO s.own WITH ('fs.defaultFS' = 'file:///') VALUES (1)",
            "SELECT * FROM s.own WITH ('fs.defaultFS' = 'file:///')",
            "ALTER TABLE s.own SET TBLPROPERTIES ('fs.defaultFS' = 'file:///')",
            "CREATE TABLE of_bob.n (id INT) USING csv TBLPROPERTIES ('fs.defaultFS' = 'file:///')",
            "CREATE TABLE of_bob.n (id INT) USING csv OPTIONS (fs.defaultFS 'file:///')")) {
      String missing = privilegesOf(sql).missing().toString().toLowerCase(Locale.ROOT);
      assertTrue(missing.contains("use the option fs.defaultfs"), sql + ": " + missing);
    }
  }
}
