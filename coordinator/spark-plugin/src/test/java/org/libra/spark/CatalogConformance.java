package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeTrue;
import static org.libra.spark.ServerWithAuthorization.DENIED;

import java.nio.file.Path;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.spark.sql.classic.SparkSession;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.Assertions;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.calls.CatalogGuarantees;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.NameRules;
import org.libra.spark.common.Errors;
import org.libra.spark.protocol.GrantMessages;

/**
 * The rules that hold in every catalog. A subclass names the catalogs of one Spark server.
 *
 * <p>In each catalog, Alice owns the table {@code hr.pay}. Bob may create tables beside it, and is
 * hostile. In a statement, {@code $c} is the catalog, and {@code $using} is the clause for its
 * format.
 */
@TestInstance(TestInstance.Lifecycle.PER_CLASS)
abstract class CatalogConformance {
  static final String SECRET = "4711";

  /**
   * A catalog under test.
   *
   * @param settings those below {@code spark.sql.catalog.NAME}, as {@code KEY=VALUE}
   */
  record Subject(
      String name, CatalogAdapter adapter, String using, String className, String... settings) {
    boolean hasViews() {
      return name.equals("spark_catalog")
          || (adapter.isIceberg() && adapter != CatalogAdapter.ICEBERG_HADOOP);
    }

    boolean hasNestedSchemas() {
      return adapter.names == NameRules.NESTED && !name.equals("spark_catalog");
    }

    @Override
    public String toString() {
      return name + " (" + adapter.label() + ")";
    }
  }

  ServerWithAuthorization server;
  Subject subject;
  List<Subject> subjects;
  private final Map<String, Session> sessions = new HashMap<>();
  private final Set<Subject> prepared = new HashSet<>();

  abstract List<Subject> subjects(Path directory);

  Map<String, String> serverSettings() {
    return Map.of();
  }

  @BeforeAll
  void start(@TempDir Path directory) {
    System.setProperty("derby.stream.error.file", directory.resolve("derby.log").toString());
    Map<String, String> settings = new HashMap<>(serverSettings());
    // For tables of two rows, generated code costs more than it saves.
    settings.put("spark.sql.codegen.wholeStage", "false");
    settings.put("spark.sql.codegen.factoryMode", "NO_CODEGEN");
    subjects = subjects(directory);
    for (Subject it : subjects) {
      String key = "spark.sql.catalog." + it.name();
      settings.put(key, it.className());
      settings.put(CatalogAdapter.allowedOptionsKey(it.name()), "pushDownLimit");
      for (String setting : it.settings()) {
        settings.put(key + "." + setting.split("=")[0], setting.split("=", 2)[1]);
      }
    }
    server = new ServerWithAuthorization(directory.resolve("warehouse"), settings);
  }

  @AfterAll
  void stop() {
    server.close();
  }

  /** LIBRA_TEST_CASES selects catalogs by a regular expression. */
  List<Subject> all() {
    Pattern selected = Pattern.compile(System.getenv().getOrDefault("LIBRA_TEST_CASES", ""));
    return subjects.stream().filter(it -> selected.matcher(it.name()).find()).toList();
  }

  /** Makes this the catalog of the next statements. Returns whether it has an adapter. */
  boolean use(Subject catalog) {
    subject = catalog;
    boolean hasAdapter = catalog.adapter() != CatalogAdapter.NONE;
    if (prepared.add(catalog)) {
      run(
          "admin",
          "CREATE SCHEMA $c.hr",
          "GRANT CREATE ON " + hr() + " TO alice, bob",
          "GRANT SELECT ON " + hr() + " TO analyst",
          "GRANT CREATE ON CATALOG $c TO alice");
      run("alice", "CREATE TABLE $c.hr.pay $using AS VALUES (1, 4711), (2, 4712) AS t(id, salary)");
    }
    return hasAdapter;
  }

  /** Returns the smallest object with grants that has the schema {@code hr}. */
  private String hr() {
    return subject.adapter() == CatalogAdapter.NONE ? "CATALOG $c" : "SCHEMA $c.hr";
  }

  @ParameterizedTest
  @MethodSource("all")
  void tableAccessIsDeniedWithoutAGrant(Subject catalog) {
    boolean hasAdapter = use(catalog);
    denied(
        "carol",
        "SELECT * FROM $c.hr.pay",
        "DESCRIBE $c.hr.pay",
        "INSERT INTO $c.hr.pay VALUES (3, 0)",
        "ALTER TABLE $c.hr.pay ADD COLUMN x INT",
        "DROP TABLE $c.hr.pay",
        "GRANT SELECT ON $c.hr.pay TO carol",
        "CREATE TABLE $c.hr.x (id INT) $using");
    assertEquals("[2]", run("analyst", "SELECT count(*) FROM $c.hr.pay"));
    if (!hasAdapter) {
      fails("admin", "GRANT SELECT ON $c.hr.pay TO carol", "Only grants ON CATALOG");
      server.grant(new GrantMessages.Grant("SELECT", "TABLE", name("hr.pay"), "carol"));
      fails("carol", "SELECT * FROM $c.hr.pay", "GRANT SELECT ON CATALOG");
      return;
    }
    run("alice", "GRANT SELECT ON $c.hr.pay TO carol");
    assertEquals("[2]", run("carol", "SELECT count(*) FROM $c.hr.pay"));
    run("alice", "REVOKE SELECT ON $c.hr.pay FROM carol");
    denied("carol", "SELECT * FROM $c.hr.pay");
  }

  @ParameterizedTest
  @MethodSource("all")
  void aNewTableBelongsToItsCreator(Subject catalog) {
    if (!use(catalog)) {
      assertEquals("", owner("TABLE", "hr.pay"));
      denied("alice", "SELECT * FROM $c.hr.pay");
      fails("admin", "ALTER TABLE $c.hr.pay OWNER TO alice", "no adapter");
      return;
    }
    run("bob", "CREATE TABLE IF NOT EXISTS $c.hr.pay (id INT) $using");
    fails("bob", "CREATE TABLE $c.hr.pay (id INT) $using", "");
    assertEquals("alice", owner("TABLE", "hr.pay"));
    run("bob", "CREATE TABLE IF NOT EXISTS $c.hr.a (id INT) $using", "DESCRIBE $c.hr.a");
    run("admin", "ALTER TABLE $c.hr.a OWNER TO dan");
    denied("bob", "DESCRIBE $c.hr.a");
    if (!catalog.using().contains("parquet")) {
      run("admin", "CREATE OR REPLACE TABLE $c.hr.a (n INT) $using");
    }
    run("admin", "REASSIGN OWNED BY dan TO bob");
    assertEquals("bob", owner("TABLE", "hr.a"));
    String name = "a";
    if (catalog.adapter() != CatalogAdapter.ICEBERG_HADOOP && !catalog.name().equals("derby")) {
      fails("bob", "ALTER TABLE $c.hr.a RENAME TO hr.pay", "");
      assertEquals("alice", owner("TABLE", "hr.pay"));
      run("bob", "ALTER TABLE $c.hr.a RENAME TO hr.b");
      name = "b";
    }
    run("bob", "DROP TABLE $c.hr." + name);
    outsideOfLibra("CREATE TABLE $c.hr." + name + " (id INT) $using");
    denied("bob", "DESCRIBE $c.hr." + name);
  }

  @ParameterizedTest
  @MethodSource("all")
  void aFileIsLoadedWithThePrivilegesOnItsTable(Subject catalog) {
    var owner = server.session(use(catalog) ? "alice" : "admin");
    String table = sql("$c.hr.loaded");
    String rows = " SELECT * FROM $file";
    String append = "INSERT INTO " + table + " BY NAME" + rows;
    var file = new StagedFile("f.csv", "id\n1");
    assertTrue(file.attempt(owner, append).contains("TABLE_OR_VIEW_NOT_FOUND"));
    assertEquals(
        "", file.attempt(owner, "CREATE TABLE " + table + " " + catalog.using() + " AS" + rows));
    assertEquals("", file.attempt(owner, append));
    assertTrue(new StagedFile("f.csv", "id\n2\nx").attempt(owner, append).contains("line 3"));
    assertTrue(
        file.attempt(server.session("bob"), append).contains(ServerWithAuthorization.DENIED));
    assertEquals("[1][1]", owner.run("TABLE " + table));
    if (catalog.adapter() == CatalogAdapter.ICEBERG_HADOOP) {
      owner.run(
          "DROP TABLE " + table, "CREATE TABLE " + table + " (id INT NOT NULL) " + catalog.using());
      String error = new StagedFile("f.csv", "id\n2\n\n3").attempt(owner, append);
      assertTrue(error.contains("line 3 of f.csv: `id` is NULL"), error);
    }
    owner.run("DROP TABLE " + table);
  }

  @ParameterizedTest
  @MethodSource("all")
  void aNewSchemaBelongsToItsCreator(Subject catalog) {
    boolean hasAdapter = use(catalog);
    run("alice", "CREATE SCHEMA $c.Fin", "CREATE SCHEMA IF NOT EXISTS $c.hr");
    denied("alice", "DROP SCHEMA $c.hr");
    denied("bob", "DROP SCHEMA $c.Fin");
    assertEquals(hasAdapter ? "alice" : "", owner("SCHEMA", "Fin"));
    if (hasAdapter) {
      run(
          "admin",
          "CREATE TABLE $c.Fin.Tax (id INT, n INT) $using",
          "ALTER TABLE $c.Fin.Tax OWNER TO bob");
      run(
          "bob",
          "CREATE POLICY p ON $c.Fin.Tax HIDE COLUMNS (id)",
          "GRANT SELECT ON $c.Fin.Tax TO carol");
      fails("carol", "SELECT id FROM $c.Fin.Tax", "policy");
      run("alice", "DROP POLICY p ON $c.Fin.Tax", "DROP TABLE $c.Fin.Tax");
      // Spark's dialect for Derby cannot drop a schema.
      if (!catalog.name().equals("derby")) {
        run("alice", "DROP SCHEMA $c.Fin");
      }
    }
  }

  @ParameterizedTest
  @MethodSource("all")
  void aTableWithoutARecordedOwnerBelongsToTheSchemaOwner(Subject catalog) {
    assumeTrue(use(catalog) && catalog.adapter().tableOwners == CatalogAdapter.Owners.LIBRA);
    server.acceptsChanges = false;
    try {
      fails("bob", "CREATE TABLE $c.hr.lost (id INT) $using", "could not record the owner");
    } finally {
      server.acceptsChanges = true;
    }
    denied("bob", "DESCRIBE $c.hr.lost");
    run("admin", "ALTER SCHEMA $c.hr OWNER TO head");
    run("head", "ALTER TABLE $c.hr.lost OWNER TO head");
    // Only Unity has ids.
    outsideOfLibra("DROP TABLE $c.hr.lost", "CREATE TABLE $c.hr.lost (id INT) $using");
    assertEquals(
        catalog.adapter() == CatalogAdapter.UNITY ? "" : "head", owner("TABLE", "hr.lost"));
  }

  @ParameterizedTest
  @MethodSource("all")
  void privilegesFollowTheCaseSensitivityOfTheCatalog(Subject catalog) {
    assumeTrue(use(catalog));
    run("alice", "CREATE TABLE $c.hr.Bonus (id INT) $using");
    if (catalog.adapter().names.ignoresCase) {
      run("alice", "GRANT SELECT ON $c.HR.BONUS TO carol");
      run("carol", "DESCRIBE $c.hr.bonus");
      return;
    }
    fails("bob", "CREATE TABLE $c.hr.bonus (id INT) $using", "exists in another case");
    run("alice", "CREATE POLICY p ON $c.hr.Bonus ROW FILTER (id > 0)");
    run(
        "admin",
        "CREATE TABLE $c.hr.bonus (id INT) $using",
        "ALTER TABLE $c.hr.bonus OWNER TO bob");
    run("bob", "GRANT ALL ON $c.hr.bonus TO bob", "SELECT * FROM $c.hr.bonus");
    denied(
        "bob",
        "SELECT * FROM $c.hr.Bonus",
        "INSERT INTO $c.hr.Bonus VALUES (1)",
        "DROP TABLE $c.hr.Bonus",
        "DROP POLICY p ON $c.hr.bonus");
    run("alice", "SELECT * FROM $c.hr.Bonus");
    denied("alice", "SELECT * FROM $c.hr.bonus");
    run("admin", "DROP POLICY p ON $c.hr.Bonus");
  }

  @ParameterizedTest
  @MethodSource("all")
  void writingNeedsTheModifyPrivilegeButNotOwnership(Subject catalog) {
    assumeTrue(use(catalog));
    run("alice", "CREATE TABLE $c.hr.log (id INT) $using", "GRANT ALL ON $c.hr.log TO clerk");
    String write =
        catalog.using().contains("delta")
            ? "DELETE FROM $c.hr.log WHERE id = 1"
            : "INSERT INTO $c.hr.log VALUES (1)";
    fails("analyst", write, "GRANT MODIFY");
    run("clerk", write);
  }

  @ParameterizedTest
  @MethodSource("all")
  void aTableOrViewCannotTakeAnExistingName(Subject catalog) {
    assumeTrue(use(catalog) && catalog.hasViews());
    // In place of Spark's catalog, Iceberg keeps a CSV table apart from its own tables and views.
    String other = catalog.name().equals("spark_catalog") ? "USING csv" : "$using";
    run(
        "alice",
        "CREATE TABLE $c.hr.held (id INT) " + other,
        "CREATE VIEW $c.hr.shown AS SELECT 1 AS id",
        "CREATE VIEW IF NOT EXISTS $c.hr.shown AS SELECT 1 AS id");
    run(
        "bob",
        "CREATE TABLE $c.hr.one (id INT) $using",
        "CREATE TABLE $c.hr.two (id INT) " + other);
    fails("bob", "ALTER TABLE $c.hr.one RENAME TO hr.held", "");
    fails("bob", "ALTER TABLE $c.hr.two RENAME TO hr.shown", "");
    fails("bob", "CREATE TABLE $c.hr.shown (id INT) " + other, "");
    fails("bob", "CREATE VIEW $c.hr.held AS SELECT 1 AS id", "");
  }

  @ParameterizedTest
  @MethodSource("all")
  void aSchemaSharesNoGrantsWithATableOfTheSameName(Subject catalog) {
    use(catalog);
    server.grant(new GrantMessages.Grant("SELECT", "SCHEMA", name("hr.pay"), "eve"));
    server.grant(new GrantMessages.Grant("SELECT", "TABLE", name("hr"), "eve"));
    denied("eve", "SELECT * FROM $c.hr.pay");
    if (catalog.hasNestedSchemas()) {
      run("alice", "CREATE SCHEMA $c.hr.eu", "CREATE TABLE $c.hr.eu.pay (id INT)");
      run("admin", "GRANT SELECT ON TABLE $c.hr.eu TO bob");
      denied(
          "bob",
          "SELECT * FROM $c.hr.eu.pay",
          "CREATE TABLE $c.hr.eu (id INT)",
          "CREATE TABLE $c.hr.pay.data (id INT)");
      run("analyst", "SELECT * FROM $c.hr.eu.pay");
      fails("analyst", "SELECT * FROM $c.hr.`eu/pay`", "");
      denied("alice", "CREATE TABLE $c.`hr.eu`.x (id INT)");
    }
  }

  @ParameterizedTest
  @MethodSource("all")
  void noSpellingOfATableNameBypassesItsPolicies(Subject catalog) {
    String mask = "CREATE POLICY m ON $c.hr.pay COLUMN MASK salary USING (0) TO masked";
    boolean hasAdapter = use(catalog);
    run("admin", "GRANT SELECT ON CATALOG $c TO masked");
    if (hasAdapter) {
      run("alice", mask, "CREATE POLICY f ON $c.hr.pay ROW FILTER (id = 1) TO masked");
      assertEquals("[1,0]", run("masked", "SELECT * FROM $c.hr.pay"));
    } else {
      fails("admin", mask, "no adapter");
      server.addPolicy(
          new GrantMessages.Policy(
              name("hr.pay"),
              "m",
              "COLUMN_MASK",
              List.of("salary"),
              "0",
              List.of("masked"),
              List.of(),
              "admin",
              ""));
      fails("masked", "SELECT * FROM $c.hr.pay", "no adapter");
    }
    for (String name :
        List.of(
            "HR.PAY",
            "hr.`pay `",
            "hr.`pay@main`",
            "hr.pay.branch_main",
            "hr.pay.files",
            "hr.`pay@main`.files",
            "hr.`pay/`",
            "`hr.pay`",
            "pay",
            "postgres.hr.pay")) {
      String answer = attempt("masked", "SELECT * FROM $c." + name);
      assertTrue(answer.equals("[1,0]") || answer.startsWith("ERROR"), name + ": " + answer);
    }
    assertTrue(run("analyst", "SELECT * FROM $c.hr.pay").contains(SECRET));
    run("admin", "DROP POLICY m ON $c.hr.pay", "DROP POLICY IF EXISTS f ON $c.hr.pay");
  }

  @ParameterizedTest
  @MethodSource("all")
  void aViewRunsWithItsOwnersPrivileges(Subject catalog) {
    assumeTrue(use(catalog) && catalog.hasViews());
    run(
        "alice",
        "USE $c.hr",
        "CREATE VIEW ids AS WITH p AS (SELECT id FROM pay) SELECT * FROM p",
        "CREATE VIEW top (n) AS SELECT max(id) AS m FROM ids",
        "CREATE VIEW constant AS SELECT 7 AS n",
        "GRANT SELECT ON top TO viewer");
    run("viewer", "CREATE OR REPLACE TEMP VIEW ids AS SELECT 9 AS id");
    assertEquals("[2]", run("viewer", "SELECT n FROM $c.hr.top"));
    denied(
        "viewer",
        "SELECT * FROM $c.hr.constant",
        "SELECT (SELECT n FROM $c.hr.constant)",
        "SELECT * FROM $c.hr.ids",
        "DROP VIEW $c.hr.top");
    run("alice", "ALTER VIEW $c.hr.top RENAME TO hr.best", "GRANT OWN ON $c.hr.best TO bob");
    assertEquals("[2]", run("bob", "SELECT * FROM $c.hr.best"));
    String replace = "CREATE OR REPLACE VIEW $c.hr.best AS SELECT salary FROM $c.hr.pay";
    denied("bob", replace);
    outsideOfLibra(replace);
    if (catalog.adapter().isIceberg()) {
      denied("bob", "SELECT * FROM $c.hr.best");
      run("alice", "ALTER VIEW $c.hr.best OWNER TO alice");
    }
    assertTrue(run("bob", "SELECT * FROM $c.hr.best").contains(SECRET));
    run("bob", "ALTER VIEW $c.hr.best OWNER TO bob");
    denied("bob", "SELECT * FROM $c.hr.best");
    run("bob", "DROP VIEW $c.hr.best");
  }

  @ParameterizedTest
  @MethodSource("all")
  void optionsCannotRedirectAStatementToAnotherTable(Subject catalog) {
    boolean hasAdapter = use(catalog);
    run(
        "admin",
        "CREATE TABLE $c.hr.open (id INT, salary INT) $using",
        "GRANT ALL ON " + (hasAdapter ? "$c.hr.open" : hr()) + " TO writer");
    assertEquals("", run("writer", "SELECT * FROM $c.hr.open WITH ('pushDownLimit' = 'false')"));
    String other = " WITH ('dbtable' = '\"hr\".\"pay\"')";
    if (hasAdapter && catalog.adapter() != CatalogAdapter.JDBC) {
      assertEquals("", run("writer", "SELECT * FROM $c.hr.open" + other));
      return;
    }
    denied(
        "writer",
        "SELECT * FROM $c.hr.open" + other,
        "INSERT INTO $c.hr.open" + other + " VALUES (9, 9)",
        "SELECT * FROM IDENTIFIER('$c.hr.' || 'open')" + other,
        "SELECT * FROM $c.hr.open WITH ('sessionInitStatement' = 'VALUES 1')");
    denied("bob", "CREATE TABLE $c.hr.more (id INT) $using TBLPROPERTIES (a = 'b')");
    if (!hasAdapter) {
      return;
    }
    Session writer = session("writer");
    Exception error =
        Assertions.assertThrows(
            Exception.class,
            () ->
                writer.as(
                    () -> {
                      Errors.orThrow(
                          () ->
                              writer
                                  .spark()
                                  .sql("SELECT 9 AS id, 9 AS salary")
                                  .writeTo(sql("$c.hr.open"))
                                  .option("dbtable", "x")
                                  .append());
                      return null;
                    }));
    assertTrue(error.getMessage().contains("the option dbtable"), error.toString());
    run("writer", "INSERT INTO $c.hr.open WITH ('batchSize' = '5') VALUES (1, 1)");
    denied(
        "bob",
        "CREATE TABLE $c.hr.more (id INT) COMMENT \"Bob's\"",
        "CREATE TABLE $c.hr." + "x".repeat(64) + " (id INT)");
  }

  @ParameterizedTest
  @MethodSource("all")
  void listingsHideTablesAndViewsFromUnprivilegedUsers(Subject catalog) {
    use(catalog);
    String tables = run("analyst", "SHOW TABLES IN $c.hr");
    assertEquals(run("admin", "SHOW TABLES IN $c.hr"), tables);
    // In place of Spark's catalog, Iceberg lists only the metastore.
    assertTrue(
        tables.contains(",pay,false]") || catalog.className().endsWith("SessionCatalog"), tables);
    assertEquals("", run("stranger", "SHOW TABLES IN $c.hr"));
    String columns =
        "SHOW JDBC METADATA {\"what\": \"columns\", \"catalog\": \"$c\", \"schema\": \"hr\","
            + " \"name\": \"P_y\"}";
    assertEquals(
        tables.contains(",pay,") && catalog.adapter() != CatalogAdapter.NONE,
        run("alice", columns).contains("salary"));
    assertEquals("", run("stranger", columns));
    if (catalog.hasViews()) {
      run("alice", "CREATE VIEW $c.hr.listed AS SELECT 1 AS n");
      assertTrue(run("analyst", "SHOW VIEWS IN $c.hr").contains("listed"));
      assertEquals("", run("stranger", "SHOW VIEWS IN $c.hr"));
      assertTrue(run("alice", "SHOW VIEWS IN $c.hr LIKE 'l*'").contains("listed"));
    }
  }

  @ParameterizedTest
  @MethodSource("all")
  void informationSchemaHasWhatTheUserMaySeeIfTheCatalogHasAnAdapter(Subject catalog) {
    String columns =
        "SELECT lower(column_name), data_type FROM $c.information_schema.columns"
            + " WHERE lower(table_schema) = 'hr' AND lower(table_name) = 'pay'";
    if (!use(catalog)) {
      fails("admin", columns, "");
      return;
    }
    if (run("admin", "SHOW SCHEMAS IN $c").contains("information_schema")) {
      denied("stranger", columns);
      return;
    }
    if (!run("admin", "SHOW TABLES IN $c.hr").contains(",pay,")) {
      // Iceberg's SparkSessionCatalog lists only the tables of the metastore.
      assertTrue(catalog.className().endsWith("SessionCatalog"), catalog.className());
      assertEquals("", run("analyst", columns));
      return;
    }
    assertEquals("[id,int][salary,int]", run("analyst", columns));
    assertEquals("", run("stranger", columns));
    if (catalog.hasViews()) {
      run("alice", "CREATE VIEW $c.hr.described AS SELECT 4711 AS n");
      String views =
          "SELECT view_definition FROM $c.information_schema.views WHERE table_name = 'described'";
      assertEquals("[SELECT 4711 AS n]", run("analyst", views));
      assertEquals("", run("stranger", views));
    }
    if (catalog.hasNestedSchemas()) {
      run("admin", "CREATE SCHEMA $c.hr.inner_one", "CREATE TABLE $c.hr.inner_one.t (id INT)");
      String nested = "FROM $c.information_schema.tables WHERE table_schema = 'hr.inner_one'";
      assertEquals("[t]", run("analyst", "SELECT table_name " + nested));
    }
  }

  @ParameterizedTest
  @MethodSource("all")
  void aFailedOverwriteLosesNoRowsIfTheCatalogIsReportedSafe(Subject catalog) {
    use(catalog);
    boolean warns =
        CatalogGuarantees.of(session("admin").spark().sparkContext().conf()).stream()
            .anyMatch(
                it ->
                    it.guarantee().contains("OVERWRITE")
                        && it.reason().contains("catalog " + catalog.name() + " "));
    assertEquals(catalog.adapter().commits == CatalogAdapter.Commits.UNGUARDED, warns);
    run("admin", "CREATE TABLE $c.hr.kept $using AS SELECT 1 AS n");
    fails(
        "admin",
        "INSERT OVERWRITE $c.hr.kept SELECT int(raise_error('no' || id)) FROM range(1)",
        "");
    assertTrue(warns || run("admin", "SELECT * FROM $c.hr.kept").equals("[1]"));
  }

  @ParameterizedTest
  @MethodSource("all")
  void theSameAdapterIsChosenBeforeAndAfterACatalogLoads(Subject catalog) {
    SparkSession spark = session("admin").spark();
    assertEquals(
        catalog.adapter(), spark.withActive(() -> CatalogAdapter.of(catalog.name(), spark)));
    assertEquals(
        catalog.adapter(),
        CatalogAdapter.configured(spark.sparkContext().conf()).get(catalog.name()));
  }

  /** Returns the owner that a stranger is told; empty if there is none. */
  private String owner(String kind, String name) {
    Matcher row =
        Pattern.compile("(\\w+),OWN," + kind)
            .matcher(run("stranger", "SHOW GRANTS ON " + kind + " $c." + name));
    return row.find() ? row.group(1) : "";
  }

  /** Runs statements without a user, so that Libra records nothing. */
  private void outsideOfLibra(String... statements) {
    server.inMode("OFF", () -> run("", statements));
  }

  private List<String> name(String inCatalog) {
    return List.of(sql("$c." + inCatalog).split("\\."));
  }

  Session session(String user) {
    return sessions.computeIfAbsent(user, server::session);
  }

  private String sql(String text) {
    // Delta refuses a new table in the stand-in if Spark's own catalog has one of that name.
    String schema = subject.name().equals("unity") ? "people" : "hr";
    return text.replaceAll("\\bhr\\b", schema)
        .replace("$c", subject.name())
        .replace("$using", subject.using());
  }

  private String attempt(String user, String statement) {
    return session(user).attempt(sql(statement));
  }

  String run(String user, String... statements) {
    String rows = "";
    for (String statement : statements) {
      rows =
          Assertions.assertDoesNotThrow(
              () -> session(user).run(sql(statement)), user + ": " + statement);
    }
    return rows;
  }

  void fails(String user, String statement, String words) {
    String answer = attempt(user, statement);
    assertTrue(
        answer.startsWith("ERROR") && answer.contains(words),
        user + ": " + statement + ": " + answer);
  }

  void denied(String user, String... statements) {
    Stream.of(statements).forEach(it -> fails(user, it, DENIED));
  }
}
