package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.params.provider.Arguments.arguments;
import static org.libra.spark.common.Errors.orThrow;

import com.github.luben.zstd.Zstd;
import java.math.BigDecimal;
import java.nio.file.Path;
import java.time.Instant;
import java.time.LocalDate;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import org.apache.spark.connect.proto.Relation;
import org.apache.spark.sql.Dataset;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.catalyst.expressions.Alias;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.expressions.Literal$;
import org.apache.spark.sql.catalyst.parser.NamedParameterContext;
import org.apache.spark.sql.catalyst.parser.ParserInterface;
import org.apache.spark.sql.catalyst.plans.logical.Project;
import org.apache.spark.sql.classic.ExpressionUtils;
import org.apache.spark.sql.execution.SparkSqlParser;
import org.apache.spark.sql.types.DecimalType;
import org.apache.spark.unsafe.types.UTF8String;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.MethodSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.compat.ForwardingProxy;
import org.libra.spark.parameters.DroppedParserCalls;
import org.sparkproject.connect.protobuf.TextFormat;
import scala.jdk.javaapi.CollectionConverters;

class ParametersTest {
  private static final String HARD_TEXT = "it's C:\\x ${spark.app.name} \\% \"😀\" --\n\\";

  /** Expressions for edge values. They use no parameter, and no text that a setting changes. */
  private static final List<String> VALUES =
      """
      NULL; true; -128Y; 32767S; -2147483648; -9223372036854775808L; CAST(NULL AS TIMESTAMP_LTZ)
      -0.0D; 4.9E-324D; -1.7976931348623157E308D; double('NaN'); float('-Infinity'); float(3.4028235E38)
      -0.00000000000000000000000000000000000001BD; 99999999999999999999999999999999999999BD; 0.000000000BD
      ''; string(X'27'); string(X'5C'); string(X'433A5C78'); string(X'2727'); string(X'247B617D'); string(X'00FF27')
      string(X'5C27') COLLATE UTF8_LCASE; X''; X'00FF'
      DATE '1582-10-10'; date_from_unix_date(-2147483648); date_from_unix_date(2147483647)
      TIMESTAMP_LTZ '2026-11-01T05:30:00Z'; TIMESTAMP_LTZ '2026-11-01T06:30:00Z'; TIMESTAMP_LTZ '1582-10-10T00:00:00Z'
      timestamp_micros(-9223372036854775808L); timestamp_micros(9223372036854775807L)
      TIMESTAMP_NTZ '2026-03-08T02:30:00'; TIMESTAMP_NTZ '-0001-01-01T00:00:00.000001'; TIME '23:59:59.999999'
      INTERVAL '-178956970-8' YEAR TO MONTH; INTERVAL '-1' MONTH; INTERVAL '-0.000001' SECOND; INTERVAL '25' HOUR
      INTERVAL '-106751991 04:00:54.775808' DAY TO SECOND; make_interval(0, -1, 0, 2, 0, 0, -0.5); make_interval(0)
      array(TIMESTAMP_LTZ '2026-11-01T06:30:00Z', NULL); CAST(array() AS ARRAY<DATE>); CAST(NULL AS ARRAY<INT>)
      map(string(X'5C'), array(-1)); CAST(map() AS MAP<INT, STRUCT<`a``b`: TIMESTAMP_LTZ>>)
      named_struct(string(X'272C'), -1, 'b', CAST(NULL AS MAP<INT, INT>)); parse_json(string(X'5B22275C5C222C315D'))
      """
          .lines()
          .flatMap(it -> Arrays.stream(it.split("; ")))
          .toList();

  private static ConnectServer server;

  @BeforeAll
  static void start(@TempDir Path warehouse) {
    server = new ConnectServer(warehouse, Map.of("spark.sql.timeType.enabled", "true"));
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  /** Runs statements, of which those with a marker get the values. Returns the last rows. */
  static String run(Session session, String statements, Object values) {
    return session.as(
        () -> {
          List<Row> rows = List.of();
          for (String sql : statements.split(" ;; ")) {
            rows = query(session, sql, values).collectAsList();
          }
          return String.join("", rows.stream().map(Row::toString).toList());
        });
  }

  @SuppressWarnings("unchecked")
  private static Dataset<Row> query(Session session, String sql, Object values) {
    return values instanceof List<?> list
        ? session.spark().sql(sql, sql.contains("?") ? list.toArray() : new Object[0])
        : session.spark().sql(sql, (Map<String, Object>) values);
  }

  static Stream<Arguments> statements() {
    Map<String, String> text = Map.of("s", HARD_TEXT);
    String same = "[" + HARD_TEXT + "]";
    return Stream.of(
        arguments("SELECT 10-?", List.of(-3), "[13]"),
        arguments("SELECT 1-?, ?", List.of(-1, "\n, 42 --"), "[2,\n, 42 --]"),
        arguments("SELECT * FROM range(3) LIMIT?OFFSET?", List.of(1, 2), "[2]"),
        arguments("SELECT -?::STRING::INT, ?::STRING", List.of(3, -3), "[-3,-3]"),
        arguments("SELECT '😀',?x, 'a'?, false OR?", List.of(1, "b", "true"), "[😀,1,ab,true]"),
        arguments("SELECT * FROM range(1) WHERE?", List.of(false), ""),
        arguments("SELECT '?', /* ? */ ? -- ?", List.of(1, 2), "[?,1]"),
        arguments("SELECT :n, count(*) FROM range(3) GROUP BY :n", Map.of("n", 7), "[7,3]"),
        arguments("SELECT count(*) FROM range(3) GROUP BY ROLLUP((?))", List.of(7), "[3][3]"),
        arguments("SELECT rank() OVER (ORDER BY ?)", List.of(7), "[1]"),
        arguments("SELECT id FROM range(2) ORDER BY id * ?", List.of(-1), "[1][0]"),
        arguments("SELECT IDENTIFIER(?)(IDENTIFIER(?)) FROM range(3)", List.of("max", "id"), "[2]"),
        arguments("SELECT CAST(1 AS DECIMAL(?,?))", List.of(3, 2L), "[1.00]"),
        arguments("SELECT INTERVAL ? DAY, INTERVAL-?HOUR", List.of(-1, "2"), "[PT-24H,PT-2H]"),
        arguments("SELECT 'a%' LIKE ? ESCAPE ?", List.of("a\\%", "\\"), "[true]"),
        arguments(
            "SELECT count(*) FROM (FROM range(3)) TABLESAMPLE (? PERCENT)",
            List.of(new BigDecimal("100.0")),
            "[3]"),
        arguments("SET a.b = 5 ;; SELECT ${a.b}-?, ?", List.of(-1, "${a.b}"), "[6,${a.b}]"),
        arguments("BEGIN DECLARE x = 1-:n; SELECT x-:n; END", Map.of("n", -1), "[3]"),
        arguments("EXECUTE IMMEDIATE 'SELECT 1-?' USING ?", List.of(-1), "[2]"),
        arguments("EXECUTE IMMEDIATE 'SELECT :t' USING :s AS t", text, same),
        arguments("DECLARE v STRING ;; SET VAR v = :s ;; SELECT v", text, same),
        arguments("CREATE TEMP VIEW v AS SELECT :s AS s ;; TABLE v", text, same),
        arguments("CREATE TEMP FUNCTION f(s STRING DEFAULT :s) RETURN s ;; SELECT f()", text, same),
        arguments(
            "CREATE TABLE d (a INT, s STRING DEFAULT :s) USING parquet ;; INSERT INTO d (a) VALUES"
                + " (1) ;; SELECT s FROM d",
            text,
            same),
        arguments(
            "CREATE TABLE c (a INT) USING parquet COMMENT :s TBLPROPERTIES ('k' = :s) ;; SHOW"
                + " TBLPROPERTIES c ('k')",
            text,
            "[k," + HARD_TEXT + "]"),
        arguments(
            "SET spark.sql.parser.escapedStringLiterals = true ;; CREATE TABLE p (a INT, s STRING)"
                + " USING parquet PARTITIONED BY (s) COMMENT :s ;; INSERT INTO p PARTITION (s = :s)"
                + " VALUES (1) ;; SELECT s FROM p",
            Map.of("s", "a\\x"),
            "[a\\x]"),
        arguments(
            "SET TIME ZONE 'America/New_York' ;; CREATE TABLE z (a INT, t TIMESTAMP DEFAULT ?)"
                + " USING parquet ;; SET TIME ZONE 'Asia/Tokyo' ;; INSERT INTO z (a) VALUES (1) ;;"
                + " SELECT unix_seconds(t) FROM z",
            List.of(Instant.ofEpochSecond(1_793_514_600)),
            "[1793514600]"));
  }

  @ParameterizedTest
  @MethodSource("statements")
  void aParameterIsAValueWhereverItStands(String statements, Object values, String rows) {
    assertEquals(rows, run(server.spark.session("admin"), statements, values));
  }

  /** The rows cover the rules of Spark's grammar that take a marker outside of an expression. */
  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      quoteCharacter = '~',
      textBlock =
          """
          CREATE SCHEMA IDENTIFIER(:s) COMMENT :s LOCATION :s WITH DBPROPERTIES (:s = :s)
          CREATE TABLE IDENTIFIER(:s '.' :s) (IDENTIFIER(:s) CHAR(:n) COMMENT :s, b DECIMAL(:n, :n) DEFAULT :m) USING csv OPTIONS (:s :s, b = :m)
          CREATE TABLE t (a INT) CLUSTERED BY (a) INTO :n BUCKETS PARTITIONED BY (bucket(:n, a)) TBLPROPERTIES (a = :n, b = :b, c :s, :s :s)
          CREATE TABLE t (a BIGINT GENERATED ALWAYS AS IDENTITY (START WITH :m INCREMENT BY :n), b INT GENERATED ALWAYS AS (a + :n))
          CREATE TABLE t (a INT) ROW FORMAT DELIMITED FIELDS TERMINATED BY :s ESCAPED BY :s NULL DEFINED AS :s STORED AS TEXTFILE
          CREATE TABLE t (a INT) ROW FORMAT SERDE :s STORED AS INPUTFORMAT :s OUTPUTFORMAT :s
          CREATE VIEW IDENTIFIER(:s) (a COMMENT :s) COMMENT :s AS SELECT :s, :m
          CREATE FUNCTION f AS :s USING JAR :s
          CREATE FUNCTION IDENTIFIER(:s)(a INT DEFAULT :m COMMENT :s) COMMENT :s RETURN a * :m
          ALTER TABLE t ADD CONSTRAINT c CHECK (a > :m)
          ALTER TABLE t ADD PARTITION (a = :s, b = :m, c = :d, e = :z) LOCATION :s
          ALTER TABLE t ALTER COLUMN IDENTIFIER(:s) COMMENT :s
          ALTER TABLE t RENAME COLUMN IDENTIFIER(:s) TO IDENTIFIER(:s)
          ALTER TABLE t UNSET TBLPROPERTIES (:s)
          ALTER TABLE t SET SERDE :s
          COMMENT ON TABLE t IS :s
          COMMENT ON TABLE t IS :z
          SHOW TABLES IN IDENTIFIER(:s) LIKE :s
          SHOW SCHEMAS :s
          SHOW FUNCTIONS LIKE :s
          SHOW TABLE EXTENDED LIKE :s PARTITION (a = :n)
          DESCRIBE TABLE IDENTIFIER(:s) PARTITION (a = :s)
          DESCRIBE QUERY SELECT :s
          EXPLAIN SELECT :n
          USE IDENTIFIER(:s)
          SET CATALOG :s
          SET TIME ZONE :s
          SET TIME ZONE INTERVAL :n HOURS
          SET a = :s
          REFRESH :s
          CACHE TABLE t OPTIONS (:s :s) AS SELECT :m
          LOAD DATA INPATH :s INTO TABLE t PARTITION (a = :s)
          INSERT OVERWRITE DIRECTORY :s USING csv SELECT :n
          INSERT INTO IDENTIFIER(:s) WITH (:s = :s) REPLACE WHERE a = :m VALUES (:n, :s), (:z, :s)
          CALL IDENTIFIER(:s)(:s, a => :m)
          DECLARE IDENTIFIER(:s) VARCHAR(:n) DEFAULT :s
          EXECUTE IMMEDIATE :s INTO v USING :m, :s AS a
          SELECT * FROM t VERSION AS OF :n, t VERSION AS OF :s, t TIMESTAMP AS OF :d
          SELECT * FROM t TABLESAMPLE (BUCKET :n OUT OF :n) REPEATABLE (:n), t TABLESAMPLE (:n ROWS)
          SELECT /*+ REPARTITION(:n) */ IDENTIFIER(:s).a, t.IDENTIFIER(:s), :s[:n], :s COLLATE UNICODE FROM IDENTIFIER(:s) AS IDENTIFIER(:s)
          SELECT TRANSFORM (a) USING :s FROM t
          SELECT * FROM t PIVOT (sum(a) FOR b IN (:m, :s))
          SELECT CASE :m WHEN :m THEN :b END, NOT :b, a BETWEEN :m AND :n, a IN (:m), trim(BOTH :s FROM :s) FROM t WHERE :b LIMIT :m
          SELECT DISTINCT :m, :z IS NULL, a LIKE ANY (:s), INTERVAL :n DAY :m HOURS, CAST(a AS TIME(:n)) FROM t HAVING :z
          WITH RECURSIVE r MAX RECURSION LEVEL :n AS (VALUES :m) TABLE r
          """)
  void anOrdinaryValueGivesThePlanOfPlainSpark(String sql) {
    Map<String, Expression> values =
        Map.of(
            "s", Literal$.MODULE$.apply("x"),
            "n", Literal$.MODULE$.apply(3),
            "m", Literal$.MODULE$.apply(-2),
            "b", Literal$.MODULE$.apply(true),
            "d", Literal$.MODULE$.apply(LocalDate.EPOCH),
            "z", Literal$.MODULE$.apply(null));
    var context =
        new NamedParameterContext(
            scala.collection.immutable.Map.from(CollectionConverters.asScala(values)));
    Session session = server.spark.session("admin");
    List<String> plans =
        Stream.of(new SparkSqlParser(), session.spark().sessionState().sqlParser())
            .map(it -> session.as(() -> orThrow(() -> it.parsePlanWithParameters(sql, context))))
            .map(it -> it.toString().replaceAll("#\\d+|@\\p{XDigit}+", ""))
            .toList();
    assertEquals(plans.get(0), plans.get(1));
  }

  static Stream<Arguments> mistakes() {
    String invalid = "LIBRA_INVALID_PARAMETER";
    return Stream.of(
        arguments("SELECT ?, ?", List.of(1), "UNBOUND_SQL_PARAMETER"),
        arguments("SELECT :a, :b", Map.of("a", 1), "UNBOUND_SQL_PARAMETER"),
        arguments("SELECT :a, ?", Map.of("a", 1), "MIXED_QUERY"),
        arguments("SELECT :a", Map.of(), "UNBOUND_SQL_PARAMETER"),
        arguments("EXECUTE IMMEDIATE 'SELECT :a, ?' USING 1 AS a", Map.of(), "MIXED_QUERY"),
        arguments("EXECUTE IMMEDIATE 'SELECT :a' USING 1 AS a, 2", Map.of(), "MUST_BE_NAMED"),
        arguments("SELECT 'a' ?", List.of(true), invalid),
        arguments("SELECT '1' ?", List.of(-1), invalid),
        arguments("SELECT 1, 2 ORDER BY (?) DESC", List.of(2), "pass its name to IDENTIFIER()"),
        arguments(
            "EXECUTE IMMEDIATE 'SELECT ?' USING DATE '2026-01-01'::VARIANT", Map.of(), invalid),
        arguments(
            "SET spark.sql.parser.escapedStringLiterals = true ;; SHOW PARTITIONS p PARTITION (s ="
                + " ?)",
            List.of("it's"),
            invalid),
        arguments("SELECT ?, 1 / ? AS x", List.of("long text", 0), "SELECT ?, 1 / ? AS x"));
  }

  @ParameterizedTest
  @MethodSource("mistakes")
  void aStatementFailsIfItsValuesDoNotFit(String statements, Object values, String expected) {
    Session session = server.spark.session("admin");
    Exception error = assertThrows(Exception.class, () -> run(session, statements, values));
    assertTrue(String.valueOf(error.getMessage()).contains(expected), error::toString);
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "spark.sql.session.timeZone = America/New_York",
        "spark.sql.parser.escapedStringLiterals = true",
        "spark.sql.legacy.consecutiveStringLiterals.enabled = true",
        "spark.sql.legacy.interval.enabled = true",
        "spark.sql.legacy.timeParserPolicy = LEGACY",
        "spark.sql.legacy.exponentLiteralAsDecimal.enabled = true",
        "spark.sql.legacy.parameterSubstitution.constantsOnly = true",
        "spark.sql.ansi.enforceReservedKeywords = true",
        "spark.sql.ansi.enabled = false",
        "spark.sql.timestampType = TIMESTAMP_NTZ"
      })
  void aValueKeepsItsTypeAndContentWithAnySetting(String setting) {
    Session session = server.spark.session("admin");
    String markers = "SELECT ? AS c" + ", ? AS c".repeat(VALUES.size() - 1);
    List<Literal> sent = constants(session, "SELECT " + String.join(", ", VALUES), List.of());
    session.run("SET " + setting);
    List<Literal> received =
        constants(session, markers, sent.stream().map(ExpressionUtils::column).toList());
    for (int i = 0; i < sent.size(); i++) {
      assertEquals(describe(sent.get(i)), describe(received.get(i)), VALUES.get(i));
    }
  }

  private static List<Literal> constants(Session session, String sql, List<?> values) {
    Project plan =
        (Project) session.as(() -> query(session, sql, values).queryExecution().optimizedPlan());
    return CollectionConverters.asJava(plan.projectList()).stream()
        .map(it -> ((Alias) it).child())
        .map(it -> new Literal(it.eval(null), it.dataType()))
        .toList();
  }

  /** A decimal has only as many digits as its value needs, as in plain Spark. */
  private static String describe(Literal literal) {
    Object value = literal.value() instanceof UTF8String text ? text.getBytes() : literal.value();
    return (literal.dataType() instanceof DecimalType ? "DECIMAL" : literal.dataType().sql())
        + " "
        + (value instanceof byte[] bytes ? HexFormat.of().formatHex(bytes) : value);
  }

  /** Spark Connect parses a relation itself, and with this setting it binds no value at all. */
  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void sparkConnectBindsTheValuesOfARelation(boolean constantsOnly) {
    ConnectServer.Client client = server.client("bob");
    client.sql("SET spark.sql.legacy.parameterSubstitution.constantsOnly = " + constantsOnly);
    String rows =
        client.execute(
            "root { sql { query: 'SELECT repeat(\"ab\", 1-?)' pos_arguments { literal { integer: -2"
                + " } } } }");
    assertTrue(rows.contains("ababab") && !rows.contains("abababab"), rows);
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "literal { date: -141432 }",
        "literal { timestamp: -12219681600000000 }",
        "unresolved_function { function_name: 'array' arguments { literal { date: -141432 } } }",
        "literal { array { element_type { date {} } elements { date: -141432 } } }",
        "literal { array { elements { null {} } elements { array {} } elements { array { elements {"
            + " date: -141432 } } } } data_type { array { contains_null: true element_type { array"
            + " { element_type { date {} } } } } } }",
        "literal { map { keys { date: -141432 } values { integer: 1 } keys { date: -141427 } values"
            + " { integer: 2 } } data_type { map { key_type { date {} } value_type { integer {} } }"
            + " } }",
        "literal { struct { elements { null {} } elements { timestamp: -12219681600000000 } }"
            + " data_type { struct { fields { name: 'a' nullable: true data_type { long {} } }"
            + " fields { name: 'b' data_type { timestamp {} } } } } }"
      })
  void sparkConnectKeepsADayThatTheJulianCalendarLacks(String value) throws Exception {
    String sql =
        "sql { query: 'SELECT string(:d)' named_arguments { key: 'd' value { %s } } }"
            .formatted(value);
    String column =
        "project { expressions { cast { type_str: 'string' expr { %s } } } }".formatted(value);
    String nested = "limit { limit: 1 input { limit { limit: 2 input { %s } } } }".formatted(sql);
    byte[] packed = Zstd.compress(TextFormat.parse(nested, Relation.class).toByteArray());
    for (String plan :
        List.of(
            "root { " + sql + " }",
            "root { " + column + " }",
            "root { " + nested + " }",
            "compressed_operation { op_type: OP_TYPE_RELATION compression_codec: COMPRESSION_CODEC_ZSTD data: '%s' }"
                .formatted(TextFormat.escapeBytes(packed)))) {
      String rows = server.client("bob").execute(plan);
      assertTrue(rows.contains("1582-10-10") && !rows.startsWith("ERROR"), plan + rows);
    }
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "sql { query: 'SELECT ?' pos_args { date: %d } }",
        "sample_by { input { sql { query: 'SELECT current_date() d' } } col { expression_string {"
            + " expression: 'd' } } fractions { stratum { date: %d } fraction: 1 } seed: 1 }"
      })
  void sparkConnectRefusesSuchADayWhereOnlyALiteralCanStand(String relation) {
    String error = server.client("bob").execute("root { " + relation.formatted(-141432) + " }");
    assertTrue(error.matches("(?s)ERROR.*LIBRA_INVALID_PARAMETER.*DATE '1582-10-10'.*"), error);
    String earlier = server.client("bob").execute("root { " + relation.formatted(-141438) + " }");
    assertFalse(earlier.startsWith("ERROR"), earlier);
  }

  @Test
  void aValueIsNoVariableAndNoPartOfAnError() {
    Session bob = server.spark.session("bob");
    assertEquals("[${env:HOME}]", run(bob, "SELECT ?", List.of("${env:HOME}")));
    Exception error =
        assertThrows(Exception.class, () -> run(bob, "SELECT 'a' ?", List.of(-987_654)));
    assertFalse(error.getMessage().contains("987654"), error::toString);
  }

  @Test
  void sparkAnswersWhatAnExtensionDoesNotImplementButNoRefusedStatement() throws Exception {
    ParserInterface refusing =
        ForwardingProxy.create(
            (ParserInterface) new SparkSqlParser(),
            (method, arguments, original) -> {
              throw new UnsupportedOperationException();
            });
    ParserInterface parser = DroppedParserCalls.wrapParser(refusing);
    assertEquals("x INT", parser.parseRoutineParam("x INT").toDDL());
    assertEquals("INT", parser.parseDataType("INT").sql());
    assertThrows(UnsupportedOperationException.class, () -> parser.parsePlan("SELECT 1"));
  }
}
