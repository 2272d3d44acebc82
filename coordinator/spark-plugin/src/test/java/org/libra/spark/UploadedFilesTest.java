package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.concurrent.FutureTask;
import org.apache.parquet.example.data.simple.SimpleGroup;
import org.apache.parquet.hadoop.example.ExampleParquetWriter;
import org.apache.parquet.io.LocalOutputFile;
import org.apache.parquet.schema.PrimitiveType.PrimitiveTypeName;
import org.apache.parquet.schema.Types;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.libra.spark.common.DriverContext;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.write.WriteAttempts;
import org.libra.spark.write.load.Transfers;
import scala.Option;

/** How {@code uploaded_file()} reads each format. In the tables, a slash is a line break. */
class UploadedFilesTest {
  @TempDir static Path directory;
  private static ServerWithAuthorization server;
  private static ServerWithAuthorization.Session alice;

  @BeforeAll
  static void start() {
    server =
        new ServerWithAuthorization(
            directory,
            Map.of(
                "spark.libra.load.maxBytes",
                "100k",
                "spark.sql.codegen.wholeStage",
                "false",
                "spark.sql.codegen.factoryMode",
                "NO_CODEGEN"));
    server.grant("CREATE", "default", "alice");
    alice = server.session("alice");
    alice.run("CREATE TABLE kept USING parquet AS SELECT 1 AS a, 'x' AS b");
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  private static void assertHas(String part, String text) {
    assertTrue(text.contains(part), text);
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          csv  | a,b/1,x/,y                       | [bigint,1][bigint,null]
          csv  | a/1/2.5/                         | [double,1.0][double,2.5]
          csv  | a/01067/10115                    | [string,01067][string,10115]
          csv  | a/12345678901234567890           | [string,12345678901234567890]
          csv  | /a//1/                           | [bigint,1][bigint,null]
          csv  | a/TRUE                           | [boolean,true]
          csv  | a/2026-02-28                     | [date,2026-02-28]
          csv  | a/2026-02-30                     | [string,2026-02-30]
          csv  | a/2026-02-28T10:30:00            | [timestamp,2026-02-28 10:30:00]
          csv  | \ufeffa;"b,c,d"/1,5;2            | [string,1,5]
          csv  | ,a//0,"x,""ä""/y"/1,""           | [string,][string,x,"ä"/y]
          tsv  | a/x,y                            | [string,x,y]
          csv  | a                                | ''
          json | {"a": 1}/{"a": 2.5, "b": 1}      | [double,1.0][double,2.5]
          json | [/{"a":/{"b": [1]}}/]            | [struct<b:array<bigint>>,{[1]}]
          """)
  void aColumnGetsTheTypeThatFitsAllItsValues(String format, String text, String rows) {
    var file = new StagedFile("f." + format, text.replace("/", "\r\n"));
    assertEquals(
        rows.replace("/", "\r\n"), file.attempt(alice, "SELECT typeof(a), string(a) FROM $file"));
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          csv     | a,b/1,"x/y"//2       | line 5 of f.csv: the header has 2 fields, but this line has 1
          csv     | a,b/1,x,y            | line 2 of f.csv: the header has 2 fields, but this line has 3
          csv     | a,b/1,"x/2,y         | line 2 of f.csv: a quote is never closed
          csv     | a,b/1,"x"y           | line 2 of f.csv: text follows a closing quote
          csv     | b,A/x,1/y,1.5        | line 3 of f.csv: `A` is '1.5', which is not a valid INT
          csv     | a,b/1,x/2,ä          | line 3 of f.csv: the text is not UTF-8
          csv     | a,A                  | line 1 of f.csv: the header has the column `A` twice
          csv     | a,c/1,2              | `c`
          csv     | ''                   | f.csv has no columns
          json    | {"a": 1}/{"a": 2/{}  | line 2 of f.json
          json    | {"a": 1}//nonsense   | line 3 of f.json
          json    | [{"a": 1},/{"a": 2}  | line 2 of f.json
          json    | {"a": 1}/{"a": "x"}  | line 2 of f.json
          json    | {"a": 1}/7           | line 2 of f.json: a row must be a JSON object
          parquet | only some text       | Spark cannot read f.parquet: the file is not a Parquet file
          xlsx    | a                    | f.xlsx must end with
          """)
  void aBadLineIsNamedAndChangesNoTable(String format, String text, String error) {
    var file =
        new StagedFile(
            "f." + format, text.replace("/", "\r\n").getBytes(StandardCharsets.ISO_8859_1));
    assertHas(error, file.attempt(alice, "INSERT OVERWRITE kept BY NAME SELECT * FROM $file"));
    assertEquals("[1,x]", alice.run("TABLE kept"));
  }

  @Test
  void aValueThatDoesNotFitItsColumnIsNamedWithItsLine(@TempDir Path files) throws IOException {
    alice.run(
        "CREATE TABLE narrow (v VARCHAR(2), d DECIMAL(1,1), s ARRAY<STRUCT<t: TINYINT>>) USING"
            + " parquet");
    String insert = "INSERT INTO narrow BY NAME SELECT * FROM $file";
    assertHas(
        "line 3 of f.csv: `v` does not fit",
        new StagedFile("f.csv", "V\nab\nabc\na").attempt(alice, insert));
    assertHas(
        "line 2 of f.json: `s` does not fit",
        new StagedFile("f.json", "{'s': [{'t': 1}]}\n{'s': [{'t': 200}]}\n{}")
            .attempt(alice, insert));
    assertHas(
        "line 2 of f.json", new StagedFile("f.json", "{}\n{'d': 7.5}").attempt(alice, insert));
    assertHas(
        "row 1 of f.parquet: `d` does not fit",
        parquet(files.resolve("f"), "d").attempt(alice, insert));
    assertEquals("", alice.run("TABLE narrow"));
  }

  @Test
  void anExistingTableDecidesTheTypes() {
    alice.run("CREATE TABLE typed (v VARCHAR(5), d DECIMAL(30,2)) USING parquet");
    String insert = "INSERT INTO typed BY NAME SELECT * FROM $file";
    assertEquals("", new StagedFile("f.csv", "d,v\n1,1.10").attempt(alice, insert));
    assertEquals(
        "", new StagedFile("f.json", "{\"d\": 12345678901234567.89}").attempt(alice, insert));
    assertEquals("[1.10,1.00][null,12345678901234567.89]", alice.run("TABLE typed"));
  }

  @Test
  @Timeout(120)
  void aCancellationEndsTheWaitForAFile() throws Exception {
    var load =
        new FutureTask<>(
            () -> {
              DriverContext.setLocalProperty(DriverContext.SESSION_ID_PROPERTY, "s");
              DriverContext.setLocalProperty(DriverContext.OPERATION_ID_PROPERTY, "waiting");
              return alice.attempt("INSERT INTO kept SELECT * FROM uploaded_file('staged~f.csv')");
            });
    new Thread(load).start();
    Transfers.Wanted wanted = null;
    while (wanted == null) {
      wanted = Transfers.exchange(new Transfers.Exchange("s", "waiting", null));
    }
    WriteAttempts.cancelOperation("s", "waiting", true);
    assertHas("SPARK_JOB_CANCELLED", load.get());
  }

  @Test
  void aJsonNumberIsKeptExactlyOrRefused() {
    alice.run("CREATE TABLE exact (s STRING, t TINYINT) USING parquet");
    String insert = "INSERT INTO exact BY NAME SELECT * FROM $file";
    assertHas("overflow", new StagedFile("f.json", "{\"t\": 200}").attempt(alice, insert));
    var file = new StagedFile("f.json", "{\"s\": 12345678901234567.80, \"t\": 7}");
    assertEquals("", file.attempt(alice, insert));
    assertEquals("[12345678901234567.80,7]", alice.run("TABLE exact"));
  }

  @Test
  void theNameOfAColumnCannotReferToAVariable(@TempDir Path files) throws IOException {
    String query = "SELECT * FROM $file";
    assertEquals("[7]", parquet(files.resolve("1"), "a$").attempt(alice, query));
    assertHas("must not contain ${", parquet(files.resolve("2"), "${a}").attempt(alice, query));
    assertHas(
        "variable reference",
        new StagedFile("f.csv", "a${\n1")
            .attempt(alice, "CREATE TABLE odd USING parquet AS " + query));
  }

  private static StagedFile parquet(Path file, String column) throws IOException {
    var type = Types.buildMessage().required(PrimitiveTypeName.INT32).named(column).named("row");
    try (var writer =
        ExampleParquetWriter.builder(new LocalOutputFile(file)).withType(type).build()) {
      writer.write(new SimpleGroup(type).append(column, 7));
    }
    return new StagedFile("f.parquet", Files.readAllBytes(file));
  }

  @Test
  void aUserWithoutPrivilegesLearnsNoTypeOfATable() {
    String insert = "INSERT INTO kept BY NAME SELECT * FROM $file";
    assertHas(
        ServerWithAuthorization.DENIED,
        new StagedFile("f.csv", "a\nx").attempt(server.session("bob"), insert));
  }

  @Test
  void aViewCannotReadAFile() {
    alice.run("CREATE VIEW altered AS SELECT 1 AS a");
    for (String start :
        List.of(
            "CREATE VIEW v",
            "CREATE TEMP VIEW v",
            "CREATE GLOBAL TEMP VIEW v",
            "CREATE VIEW IDENTIFIER('v' || 1)",
            "CREATE TEMP VIEW IDENTIFIER('v' || 1)",
            "ALTER VIEW altered",
            "CACHE TABLE v")) {
      for (String query :
          List.of(
              "SELECT * FROM $file",
              "SELECT (SELECT max(a) FROM $file) AS a",
              "WITH c AS (SELECT * FROM $file) SELECT a FROM kept WHERE a IN (TABLE c)",
              "SELECT 1 AS a WHERE EXISTS (WITH c AS (SELECT * FROM $file) TABLE c)",
              "SELECT f.a FROM kept, LATERAL (SELECT * FROM $file) AS f")) {
        String sql = start + " AS " + query;
        String answer = new StagedFile("f.csv", "a\n1").attempt(alice, sql);
        assertTrue(answer.contains("a view cannot read"), sql + ": " + answer);
      }
    }
  }

  @Test
  void aFunctionAMetricViewOrAPolicyCannotReadAFile() {
    var file = new StagedFile("f.csv", "a\n1");
    for (String sql :
        List.of(
            "CREATE FUNCTION f() RETURN (SELECT max(a) FROM $file)",
            "CREATE FUNCTION IDENTIFIER('f' || 1)() RETURN SELECT max(a) FROM $file",
            "CREATE TEMP FUNCTION f() RETURNS TABLE RETURN WITH c AS (SELECT * FROM $file)"
                + " TABLE c")) {
      assertHas("a function cannot read", file.attempt(alice, sql));
    }
    assertHas(
        "it uses an uploaded file",
        file.attempt(alice, "CREATE POLICY p ON kept ROW FILTER (a IN (SELECT f.a FROM $file f))"));
    if (ViewPrivilegesTest.isNewerThan41()) {
      String yaml =
          "{version: 0.1, source: \"SELECT * FROM $file\", dimensions: [{name: k, expr: a}],"
              + " measures: [{name: n, expr: count(1)}]}";
      assertHas(
          "a view cannot read",
          file.attempt(alice, "CREATE VIEW m WITH METRICS LANGUAGE YAML AS $$" + yaml + "$$"));
    }
  }

  /** Each use would otherwise wait for a file that no coordinator sends. */
  @Test
  void aStoredDefinitionWithAFileIsRefusedAtOnce() {
    var file = new StagedFile("f.csv", "a\n1");
    alice.run("CREATE VIEW earlier AS SELECT 1 AS a");
    var catalog = alice.spark().sharedState().externalCatalog();
    String text = "SELECT (SELECT max(a) FROM uploaded_file('staged~1~f.csv')) AS a";
    catalog.alterTable(
        CaseClass.copy(catalog.getTable("default", "earlier"), "viewText", Option.apply(text)));
    assertHas("a view cannot read", file.attempt(alice, "TABLE earlier"));

    String body = "WITH c AS (SELECT * FROM uploaded_file /**/ ('staged~1~f.csv')) TABLE c";
    assertEquals("", file.attempt(alice, "CREATE FUNCTION g() RETURNS TABLE RETURN " + body));
    assertHas("a function cannot read", file.attempt(alice, "SELECT * FROM g()"));
  }

  @Test
  void aSubqueryOrAVariableCanReadAFile() {
    var file = new StagedFile("f.csv", "a\n1");
    assertEquals("[x]", file.attempt(alice, "SELECT b FROM kept WHERE a IN (SELECT * FROM $file)"));
    alice.run("DECLARE largest = 0");
    assertEquals("", file.attempt(alice, "SET VAR largest = (SELECT max(a) FROM $file)"));
    assertEquals("[1]", alice.run("SELECT largest"));
    String create = "CREATE TABLE IDENTIFIER('named' || 1) USING parquet AS SELECT * FROM $file";
    assertEquals("", file.attempt(alice, create));
  }

  @Test
  @Timeout(120)
  void aLoadIsLimitedForEachUserAndLeavesNothingOnTheDriver() throws InterruptedException {
    String count = "SELECT count(*) FROM $file";
    assertHas(
        "spark.libra.load.maxBytes",
        new StagedFile("f.csv", "a" + "\n1".repeat(10_000)).attempt(server.session("eve"), count));
    assertEquals(
        "[2000]", new StagedFile("f.csv", "a" + "\n1".repeat(2_000)).attempt(alice, count));
    var disk = alice.spark().sparkContext().env().blockManager().diskBlockManager();
    while (disk.getAllFiles().exists(it -> it.getName().startsWith("temp_local"))) {
      Thread.sleep(20);
    }
  }
}
