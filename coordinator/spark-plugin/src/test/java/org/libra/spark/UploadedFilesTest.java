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
import org.apache.parquet.example.data.Group;
import org.apache.parquet.example.data.simple.SimpleGroup;
import org.apache.parquet.hadoop.example.ExampleParquetWriter;
import org.apache.parquet.io.LocalOutputFile;
import org.apache.parquet.schema.MessageType;
import org.apache.parquet.schema.MessageTypeParser;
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
          csv  | \ufeffa;"b,c,d"/1,5;2            | [double,1.5]
          csv  | ,a//0,"x,""ä""/y"/1,""           | [string,][string,x,"ä"/y]
          tsv  | a/x,y                            | [string,x,y]
          csv  | a                                | ''
          csv  | a/99999999999999.99              | [decimal(18,2),99999999999999.99]
          csv  | a/0.30000000000000004/1e-05      | [double,0.30000000000000004][double,1.0E-5]
          csv  | a/1.50/2.25/3                    | [decimal(18,2),1.50][decimal(18,2),2.25][decimal(18,2),3.00]
          csv  | a/1.0/2.25/NaN                   | [double,1.0][double,2.25][double,NaN]
          csv  | a/1.10/1.1                       | [string,1.10][string,1.1]
          csv  | a/12E3                           | [string,12E3]
          csv  | a/-0                             | [double,-0.0]
          csv  | a/INF                            | [string,INF]
          csv  | a/1.5e999                        | [string,1.5e999]
          csv  | a/2026-02-28T10:30:00.123456001  | [string,2026-02-28T10:30:00.123456001]
          csv  | a/2026-02-28/2026-03-01 10:30    | [timestamp,2026-02-28 00:00:00][timestamp,2026-03-01 10:30:00]
          json | {"a": 9007199254740993}/{"a": 1.5} | [decimal(18,1),1.5][decimal(18,1),9007199254740993.0]
          json | {"a": {}}                        | [map<string,string>,{}]
          json | {"a": [1, "x", {"b": 1.10}]}     | [array<string>,[1, x, {"b":1.10}]]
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
          csv     | a,c/1,2              | f.csv has the column `c`, which the table lacks; the table's columns are: a, b
          csv     | ''                   | f.csv has no columns
          json    | {"a": 5}/{"A": 6}    | line 2 of f.json: `A` differs from the earlier key `a` only in its case
          json    | {"b": "\\ud800"}    | line 1 of f.json: a string has half of a surrogate pair
          json    | {"a": 1}/{"a": 2/{}  | line 2 of f.json
          json    | {"a": 1}//nonsense   | line 3 of f.json
          json    | [{"a": 1},/{"a": 2}  | line 2 of f.json
          json    | {"a": 1}/{"a": "x"}  | line 2 of f.json
          json    | {"a": 1}/7           | line 2 of f.json: a row must be a JSON object
          parquet | only some text       | Spark cannot read f.parquet: the file is not a Parquet file
          xls     | a                    | f.xls must end with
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
        "line 3 of f.csv: `V` is 'abc', which is not a valid VARCHAR(2)",
        new StagedFile("f.csv", "V\nab\nabc\na").attempt(alice, insert));
    assertHas(
        "line 2 of f.json: `s[0].t` is '200', which is not a valid TINYINT",
        new StagedFile("f.json", "{'s': [{'t': 1}]}\n{'s': [{'t': 200}]}\n{}")
            .attempt(alice, insert));
    assertHas(
        "line 2 of f.json", new StagedFile("f.json", "{}\n{'d': 7.5}").attempt(alice, insert));
    assertHas(
        "row 1 of f.parquet: `d` is '7', which is not a valid DECIMAL(1,1)",
        parquet(files.resolve("f"), "d").attempt(alice, insert));
    assertEquals("", alice.run("TABLE narrow"));
  }

  /** Each row has a declared type, a value in JSON, and what is stored or why it is refused. */
  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '~',
      textBlock =
          """
          DATE                      | "2026-03-01 00:00:00"        | [2026-03-01]
          DATE                      | "2026-03-01 to 2026-04-01"   | `a` is '2026-03-01 to 2026-04-01', which is not a valid DATE
          DATE                      | "20260301"                   | not a valid DATE
          TIMESTAMP                 | 1767225600000                | not a valid TIMESTAMP
          TIMESTAMP                 | "2026-03-29 02:30:00"        | not a valid TIMESTAMP
          TIMESTAMP                 | "2026-03-01T10:00:00.5000000Z" | [2026-03-01 11:00:00.5]
          TIMESTAMP_NTZ             | "2026-03-01T10:00:00+02:00"  | not a valid TIMESTAMP_NTZ
          INT                       | 2.0                          | [2]
          INT                       | 1e-999999999                 | not a valid INT
          DECIMAL(5,2)              | 1.005                        | [1.01]
          DECIMAL(5,2)              | 1e999999999                  | not a valid DECIMAL(5,2)
          FLOAT                     | 1e39                         | not a valid FLOAT
          DOUBLE                    | "1d"                         | not a valid DOUBLE
          VARCHAR(2)                | "ab "                        | not a valid VARCHAR(2)
          INT NOT NULL              | null                         | `a` is NULL
          INTERVAL SECOND           | "1.0000001"                  | not a valid INTERVAL SECOND
          TIME(3)                   | "10:00:00.1230"              | [10:00:00.123]
          TIME(3)                   | "10:00:00.1234"              | not a valid TIME(3)
          MAP<INT, STRUCT<x: INT>>  | {"1": {"X": 2}}              | [{1 -> {2}}]
          MAP<INT, INT>             | {"1": 1, "01": 2}            | `a.01` equals another key
          MAP<STRING, INT>          | {}                           | [{}]
          STRUCT<x: INT>            | {"y": 1}                     | `a.y` is no field of STRUCT<x: INT>
          STRUCT<x: INT>            | {"x": 1, "X": 2}             | `a.X` differs from another key
          VARIANT                   | {"x": [1.10]}                | [{"x":[1.1]}]
          VARIANT                   | [1.00000000000000000001e5]   | not a valid VARIANT
          WHATEVER                  | 1                            | a column is declared as 'a WHATEVER'
          INT, b INT                | 1                            | f.json has no column `b`; its columns are: a
          """)
  void aDeclaredTypeHoldsAValueOrRefusesIt(String type, String json, String outcome) {
    var berlin = server.session("alice");
    berlin.run("SET TIME ZONE 'Europe/Berlin'", "SET spark.sql.timeType.enabled = true");
    var file = new StagedFile("f.json", "{\"a\": " + json + "}");
    String call = "uploaded_file('staged~1~f.json', 'a " + type + "')";
    assertHas(outcome, file.attempt(berlin, "SELECT string(a) FROM " + call));
  }

  /**
   * Each row has a table, a value in JSON that it would change, and a similar one that it keeps.
   */
  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '~',
      textBlock =
          """
          STRING) USING csv                            | "x\\ny"                       | "x y"
          STRING) USING csv                            | " x"                          | "x"
          STRING) USING csv                            | ""                            | null
          ARRAY<TIMESTAMP>) USING json                 | ["2026-03-01 10:00:00.0001"]  | ["2026-03-01 10:00:00.001"]
          TIMESTAMP_NTZ) USING json                    | "2026-03-01 10:00:00.0001"    | "2026-03-01 10:00:00.001"
          TIMESTAMP) USING csv OPTIONS (timestampFormat 'yyyy-MM-dd HH:mm') | "2026-03-01 10:00:01" | "2026-03-01 10:01"
          DATE) USING csv OPTIONS (dateFormat 'dd.MM.yy') | "1999-03-01"               | "2026-03-01"
          DATE) USING orc                              | "1582-10-10"                  | "1582-10-04"
          TIMESTAMP) USING orc                         | "1582-10-10 12:00"            | "1582-10-01 12:00"
          TIMESTAMP) USING parquet                     | "2026-03-01 10:00:00.0001"    | "2026-03-01 10:00:00.001"
          STRING) USING parquet PARTITIONED BY (a)     | ""                            | " "
          BINARY) USING parquet PARTITIONED BY (a)     | "/w=="                        | "QQ=="
          TIMESTAMP) USING parquet PARTITIONED BY (a)  | "2026-10-25T01:30:00Z"        | "2026-10-25T00:30:00Z"
          """)
  void aValueThatTheFilesOfATableWouldChangeIsRefused(String table, String changed, String kept) {
    var berlin = server.session("alice");
    berlin.run(
        "SET TIME ZONE 'Europe/Berlin'",
        "SET spark.sql.parquet.outputTimestampType = TIMESTAMP_MILLIS",
        "DROP TABLE IF EXISTS lossy",
        "CREATE TABLE lossy (n INT, a " + table);
    String insert = "INSERT INTO lossy BY NAME SELECT * FROM $file";
    String error = new StagedFile("f.json", "{\"a\": " + changed + "}").attempt(berlin, insert);
    assertHas("line 1 of f.json: `a", error);
    assertHas("cannot hold", error);
    var file = new StagedFile("f.json", "{\"n\": 1, \"a\": " + kept + "}");
    assertEquals("", file.attempt(berlin, insert));
  }

  /** Each row has the type and the value in a Parquet file, a declared column, and the outcome. */
  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '~',
      textBlock =
          """
          double a                      | 4.611686018427387904e18 | a BIGINT          | [4611686018427387904]
          double a                      | 1.9                     | a INT             | `a` is '1.9', which is not a valid INT
          double a                      | NaN                     | a INT             | not a valid INT
          double a                      | 0.1                     | a DECIMAL(20,19)  | [0.1000000000000000000]
          int64 a                       | 5000000                 | a INTERVAL SECOND | not a valid INTERVAL SECOND
          int64 a (TIME(MICROS,false))  | 36000123456             |                   | [10:00:00.123456]
          int64 a (TIMESTAMP(NANOS,false)) | 1000                 |                   | [1970-01-01 00:00:00.000001]
          int64 a (TIMESTAMP(NANOS,false)) | 1001                 |                   | not a valid TIMESTAMP_NTZ
          """)
  void aValueOfAParquetFileIsKeptOrRefused(
      String field, String value, String column, String outcome, @TempDir Path files)
      throws IOException {
    var row = new SimpleGroup(schemaOf("required " + field + ";"));
    if (field.startsWith("double")) {
      row.add("a", Double.parseDouble(value));
    } else {
      row.add("a", Long.parseLong(value));
    }
    String declared = column == null ? "" : ", '" + column + "'";
    String query = "SELECT string(a) FROM uploaded_file('staged~1~f.parquet'" + declared + ")";
    assertHas(outcome, parquet(files.resolve("f"), row).attempt(alice, query));
  }

  @Test
  void theNumbersOfAParquetFileStayNumbersInAVariant(@TempDir Path files) throws IOException {
    var row =
        new SimpleGroup(
            schemaOf(
                "required group a { required boolean b; required int32 n; required binary s"
                    + " (STRING); }"));
    row.addGroup("a").append("b", true).append("n", 7).append("s", "7");
    String query = "SELECT to_json(a) FROM uploaded_file('staged~1~f.parquet', 'a VARIANT')";
    assertEquals(
        "[{\"b\":true,\"n\":7,\"s\":\"7\"}]",
        parquet(files.resolve("f"), row).attempt(alice, query));
  }

  private static MessageType schemaOf(String fields) {
    return MessageTypeParser.parseMessageType("message row { " + fields + " }");
  }

  @Test
  void onlyTheOverwriteOfAWholeTableCanReplaceAllRows() {
    String query = " SELECT * FROM uploaded_file('staged~1~f.csv', replace_all_rows => true)";
    for (String start : List.of("", "INSERT INTO kept BY NAME", "INSERT OVERWRITE kept")) {
      assertHas("is only for", new StagedFile("f.csv", "a,b\n2,y").attempt(alice, start + query));
    }
  }

  @Test
  void aLoadFailsIfItsTableGetsOtherTypesWhileTheFileIsRead() {
    alice.run("CREATE TABLE retyped (a DOUBLE) USING parquet");
    Runnable replace =
        () ->
            server
                .session("alice")
                .run("DROP TABLE retyped", "CREATE TABLE retyped (a INT) USING parquet");
    String insert = "INSERT INTO retyped BY NAME SELECT * FROM $file";
    assertHas(
        "LIBRA_WRITE_CONFLICT", new StagedFile("f.csv", "a\n1.9").attempt(alice, insert, replace));
    assertEquals("", alice.run("TABLE retyped"));
  }

  @Test
  void aLoadIntoAComputedNameOrAViewChangesNoValue() {
    alice.run("CREATE TEMP VIEW of_kept AS TABLE kept");
    for (String target : List.of("IDENTIFIER('ke' || 'pt')", "of_kept")) {
      String insert = "INSERT INTO " + target + " BY NAME SELECT * FROM $file";
      assertHas("LIBRA_INVALID_FILE", new StagedFile("f.csv", "a\n1.9").attempt(alice, insert));
    }
  }

  /**
   * Each row has a column of a table, a number that it rounds, one that it holds, and both as
   * stored.
   */
  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          DECIMAL(18,2)        | 1.999            | 1.990  | [1.99][2.00]
          ARRAY<DECIMAL(3,0)>  | [15e-1]          | [15e1] | [[150]][[2]]
          DOUBLE               | 9007199254740993 | 0.1    | [0.1][9.007199254740992E15]
          FLOAT                | 16777217         | 0.1    | [0.1][1.6777216E7]
          """)
  void aNumberIsRoundedOnlyToATypeThatItsLoadNames(
      String type, String number, String exact, String rows) {
    alice.run(
        "DROP TABLE IF EXISTS rounded", "CREATE TABLE rounded (a " + type + ") USING parquet");
    String insert = "INSERT INTO rounded BY NAME SELECT * FROM uploaded_file('staged~1~f.csv'%s)";
    var file = new StagedFile("f.csv", "a\n" + number);
    for (String declaration : List.of("", ", 'a STRING'")) {
      assertHas(
          "add --column 'a " + type + "'", file.attempt(alice, insert.formatted(declaration)));
    }
    assertEquals("", file.attempt(alice, insert.formatted(", 'A " + type + "'")));
    assertEquals("", new StagedFile("f.csv", "a\n" + exact).attempt(alice, insert.formatted("")));
    assertEquals(rows, alice.run("SELECT string(a) FROM rounded"));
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
    assertHas(
        "not a valid TINYINT", new StagedFile("f.json", "{\"t\": 200}").attempt(alice, insert));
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
    return parquet(file, new SimpleGroup(type).append(column, 7));
  }

  private static StagedFile parquet(Path file, Group row) throws IOException {
    var type = (MessageType) row.getType();
    try (var writer =
        ExampleParquetWriter.builder(new LocalOutputFile(file)).withType(type).build()) {
      writer.write(row);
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
  void explainFindsTheErrorsOfATablesNameOnlyForItsPossibleCreator() {
    var file = new StagedFile("f.csv", "a\n1");
    String explain = "EXPLAIN CREATE TABLE %s AS SELECT * FROM $file";
    assertHas("TABLE_OR_VIEW_ALREADY_EXISTS", file.attempt(alice, explain.formatted("kept")));
    assertHas("INVALID_SCHEMA_OR_RELATION_NAME", file.attempt(alice, explain.formatted("`a-b`")));
    assertHas("SCHEMA_NOT_FOUND", file.attempt(server.session("admin"), explain.formatted("no.t")));
    for (String table : List.of("kept", "free", "no.t")) {
      assertHas(
          ServerWithAuthorization.DENIED,
          file.attempt(server.session("bob"), explain.formatted(table)));
    }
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
