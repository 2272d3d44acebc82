package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.Statement;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;
import java.util.regex.Pattern;
import org.apache.spark.ml.feature.StringIndexer;
import org.apache.spark.sql.Dataset;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.SparkSessionExtensions;
import org.apache.spark.sql.catalyst.plans.logical.Filter;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.SparkStrategy;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.authorization.policies.rules.ApplyPolicies;
import org.libra.spark.authorization.policies.rules.PolicyChecks;
import org.libra.spark.authorization.privileges.PrivilegeCheck;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRewrite;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.RequestGrants;
import org.libra.spark.grants.policies.PolicyBarrier;
import org.libra.spark.protocol.GrantMessages;
import org.libra.spark.request.RequestContext;
import scala.collection.immutable.Seq;
import scala.runtime.BoxedUnit;

/** A policy keeps its meaning, whatever happens to views, schemas, settings and extensions. */
class PolicyMeaningTest extends PolicyFixture {
  private static final String UNRESOLVED =
      """
      {"columns":[{"table":"","path":[],"type":"unresolved"}],"tables":[],"columnIds":{}}\
      """;

  private static volatile UnaryOperator<LogicalPlan> foreignRule = it -> it;
  private static volatile boolean skipsUnknownNodes;

  /** An extension that takes each node which only passes its columns on for harmless. */
  public static final class Careless
      implements org.apache.spark.sql.SparkSessionExtensionsProvider {
    @Override
    public BoxedUnit apply(SparkSessionExtensions extensions) {
      PlanRule rule = plan -> plan.transformUp(new PlanRewrite<LogicalPlan>(foreignRule::apply));
      extensions.injectOptimizerRule(session -> rule.forSpark());
      extensions.injectPlannerStrategy(
          session ->
              new SparkStrategy() {
                @Override
                public Seq<SparkPlan> apply(LogicalPlan plan) {
                  return Plans.seq(
                      skipsUnknownNodes
                              && plan instanceof Filter filter
                              && filter.child() instanceof PolicyBarrier it
                          ? List.of(planLater(new Filter(filter.condition(), it.child())))
                          : List.of());
                }
              });
      return BoxedUnit.UNIT;
    }
  }

  @BeforeAll
  static void start(@TempDir Path warehouse) {
    start(warehouse, Map.of("spark.sql.extensions", Careless.class.getName()));
  }

  @AfterEach
  void tameTheExtension() {
    foreignRule = it -> it;
    skipsUnknownNodes = false;
  }

  @Test
  void aPlanGetsThePoliciesOfTheStateThatHasAllowedIt() {
    filter("region = 'eu'");
    LogicalPlan plan =
        bob.as(
            () -> {
              LogicalPlan query = bob.spark().sql(IDS).queryExecution().analyzed();
              new PrivilegeCheck(bob.spark()).apply(query);
              server.prune(schema + ".pay");
              return new ApplyPolicies(bob.spark()).apply(query);
            });
    assertTrue(plan.exists(PolicyBarrier.class::isInstance));
  }

  @Test
  void aPlanKeepsItsGroupsAndPoliciesWhenAnotherThreadOfItsRequestAdvances() {
    alice.run("CREATE POLICY f ON pay ROW FILTER (id = 1) TO GROUP one");
    server.setGroups("bob", "one");
    LogicalPlan plan =
        bob.as(
            () -> {
              RequestContext request = RequestContext.ofThread();
              request.setExternalGroups(List.of());
              LogicalPlan query = bob.spark().sql(IDS).queryExecution().analyzed();
              new PrivilegeCheck(bob.spark()).apply(query);
              server.prune(schema + ".pay");
              server.setGroups("bob");
              CompletableFuture.runAsync(
                      () -> RequestGrants.advance(request), work -> new Thread(work).start())
                  .join();
              return new ApplyPolicies(bob.spark()).apply(query);
            });
    assertTrue(plan.exists(PolicyBarrier.class::isInstance));
  }

  @Test
  void theNextAnalysisOfARunningRequestHasTheLatestGroups() {
    alice.run("GRANT SELECT ON vault TO GROUP keepers");
    int columns =
        bob.as(
            () -> {
              RequestContext.ofThread().setExternalGroups(List.of());
              RequestGrants.advance(RequestContext.ofThread());
              server.setGroups("bob", "keepers");
              return bob.spark().sql("TABLE vault").columns().length;
            });
    assertEquals(2, columns);
  }

  @Test
  void aRunningRequestGetsTheGroupsOfTheLatestState() {
    alice.run(
        "CREATE POLICY f ON pay ROW FILTER (id = 1 AND is_member('ldap')) TO GROUP one",
        "CREATE POLICY g ON pay ROW FILTER (id = 2) TO GROUP two");
    String rows =
        bob.as(
            () -> {
              RequestContext.ofThread().setExternalGroups(List.of("ldap"));
              server.setGroups("bob", "one");
              String first = bob.spark().sql(IDS).collectAsList().toString();
              server.setGroups("bob", "two");
              return first + bob.spark().sql(IDS).collectAsList();
            });
    assertEquals("[[1]][[2]]", rows);
  }

  @Test
  void aStreamStopsWhenItsUserJoinsAGroupWithAPolicy() {
    alice.run("CREATE POLICY f ON pay ROW FILTER (id = 1) TO GROUP joined");
    Supplier<Optional<String>> refusal = bobsStreamOf("pay");
    server.setGroups("bob", "joined");
    assertTrue(refusal.get().orElseThrow().contains("in a stream"));
  }

  @Test
  void aStreamSurvivesTheRenamingOfItsGroupButNotItsLoss() {
    alice.run("GRANT SELECT ON vault TO GROUP former");
    server.setGroups("bob", "former");
    Supplier<Optional<String>> refusal = bobsStreamOf("vault");
    server.prune(schema + ".vault");
    alice.run("GRANT SELECT ON vault TO GROUP renamed");
    server.setGroups("bob", "renamed");
    assertEquals(Optional.empty(), refusal.get());
    server.setGroups("bob");
    assertTrue(refusal.get().orElseThrow().contains("vault"));
  }

  private Supplier<Optional<String>> bobsStreamOf(String table) {
    Grants before = Grants.current();
    Function<Grants, Optional<String>> check =
        bob.as(
            () -> {
              RequestContext.ofThread().setExternalGroups(List.of());
              RequestGrants.advance(RequestContext.ofThread());
              return PrivilegeCheck.checkOfStream(
                  bob.spark().readStream().table(table).queryExecution().analyzed(), bob.spark());
            });
    return () -> bob.as(() -> check.apply(before));
  }

  @Test
  void aMaskOfAMissingColumnHasTheProblemThatTheCoordinatorKnows() {
    var mask =
        new GrantMessages.Policy(
            List.of("spark_catalog", schema, "pay"),
            "m",
            "COLUMN_MASK",
            List.of("snn"),
            "NULL",
            List.of("bob"),
            List.of(),
            "alice",
            "");
    assertEquals("the table has no column snn", bind(mask).problem());
  }

  @Test
  void aPolicyFromAFileMayLackItsTablesButMustFitThoseThatExist() {
    var waits = new GrantMessages.PolicyBinding("", "");
    assertEquals(waits, bind(fromFile("later", "id = 1", "")));
    assertEquals(waits, bind(fromFile("pay", "id IN (SELECT id FROM later)", "")));
    assertTrue(bind(fromFile("later", "id = = 1", "")).problem().contains("PARSE_SYNTAX_ERROR"));
    assertTrue(bind(fromFile("pay", "idd = 1", "")).problem().contains("UNRESOLVED_COLUMN"));
    assertTrue(bind(fromFile("pay", MAPPED, "")).bindings().contains(schema + ".acl"));
  }

  @Test
  void anUnresolvedPolicyRefusesReadersAndTrustsNoTableOfTheirs() {
    GrantMessages.Policy policy = fromFile("pay", "id IN (SELECT id FROM later)", UNRESOLVED);
    server.addPolicy(policy);
    bob.run("CREATE TABLE later (id INT) USING parquet", "GRANT SELECT ON later TO alice");
    assertTrue(bind(policy).problem().contains("belongs to bob"));
    assertTrue(bob.attempt(IDS).contains("was created after it"));
    bob.run("DROP TABLE later");
    alice.run("CREATE TABLE later (other INT) USING parquet");
    assertEquals("", bind(policy).bindings());
    alice.run("DROP TABLE later", "CREATE TABLE later (id INT) USING parquet");
    assertTrue(bind(policy).bindings().contains(schema + ".later"));
    assertTrue(bob.attempt(IDS).contains("has not resolved it yet"));
    server.prune(schema + ".pay");
  }

  @Test
  void aRestrictedUserCannotGiveAwayATableThatAnUnresolvedPolicyWaitsFor() {
    server.addPolicy(fromFile("pay", "id IN (SELECT id FROM later)", UNRESOLVED));
    bob.run("CREATE TABLE later (id INT) USING parquet");
    assertTrue(bob.attempt("ALTER TABLE later OWNER TO admin").contains("policy"));
    server.prune(schema + ".pay");
  }

  private GrantMessages.Policy fromFile(String table, String condition, String bindings) {
    return new GrantMessages.Policy(
        List.of("spark_catalog", schema, table),
        "f",
        "ROW_FILTER",
        List.of(),
        condition,
        List.of("bob"),
        List.of(),
        "alice",
        bindings);
  }

  private static GrantMessages.PolicyBinding bind(GrantMessages.Policy policy) {
    return server.session("").as(() -> PolicyChecks.bindFromFile(policy));
  }

  @Test
  void aViewExposesOnlyDataVisibleToItsOwner() {
    alice.run(
        "CREATE POLICY f ON pay ROW FILTER (region = 'eu') TO bob",
        "CREATE POLICY m ON pay COLUMN MASK ssn USING ('*') TO bob",
        "CREATE POLICY h ON pay HIDE COLUMNS (d) TO bob");
    bob.run("CREATE VIEW v AS SELECT id, ssn, d FROM pay", "GRANT SELECT ON v TO eve");
    assertEquals("[1,*]", eve.run("SELECT id, ssn FROM v"));
    assertEquals(
        "[1,*]", eve.run("CREATE TABLE copy USING parquet AS SELECT id, ssn FROM v", "TABLE copy"));
    assertEquals(
        "[1]", eve.run("DECLARE x INT", "SET VAR x = (SELECT max(id) FROM v)", "SELECT x"));
    assertEquals(
        "[1]",
        eve.run(
            "CACHE TABLE c AS SELECT id FROM v",
            "INSERT INTO copy SELECT id, ssn FROM v",
            "TABLE c UNION SELECT id FROM copy"));
    eve.run("DROP VIEW c");
    assertEquals(
        "[*][]",
        eve.run(
            "WITH RECURSIVE r(s) AS (SELECT '' UNION ALL SELECT ssn FROM r, v WHERE s = '')"
                + " TABLE r"));
    assertDenied(eve.attempt("SELECT d FROM v"), "the column d");
    assertDenied(eve.attempt("SELECT input_file_name() FROM v"), "input_file_name");
    alice.run("GRANT SELECT ON pay TO eve");
    assertEquals("[1,11][2,SECRET]", eve.run("SELECT id, ssn FROM v"));
  }

  @Test
  void policiesAreEvaluatedForEachOwnerInAViewChain() {
    filter(MAPPED);
    alice.run(
        "CREATE VIEW base AS SELECT id, ssn FROM pay",
        "GRANT SELECT ON base TO bob",
        "REVOKE SELECT ON pay FROM bob");
    bob.run("CREATE VIEW v AS TABLE base", "GRANT SELECT ON v TO eve");
    mask("if(is_member('hr'), ssn, '*')");
    assertEquals("[1,*]", eve.run("TABLE v"));
    mask("if(current_user() = 'eve', ssn, '*')");
    assertDenied(eve.attempt("TABLE v"), "different masks");
    assertEquals("[1]", eve.run("SELECT id FROM v"));
  }

  @Test
  void aQueryIsDeniedIfTheColumnsOfItsRowFilterHaveChanged() {
    filter(MAPPED);
    recreate("acl", "usr STRING, region_code STRING");
    assertDenied(bob.attempt(IDS), "the columns that it uses have changed");
    assertHas(alice.run("SHOW POLICIES ON pay"), "acl.region (string)", "CREATE OR REPLACE");
    assertFalse(bob.run("SHOW POLICIES ON pay").contains("(string)"));
    recreate("acl", "usr STRING, region STRING COLLATE UTF8_LCASE");
    assertDenied(bob.attempt(IDS), "does not work");

    filter("EXISTS (SELECT * FROM vault WHERE vid = id AND clear = '7')");
    alice.run("ALTER TABLE vault ADD COLUMN other CHAR(3)");
    assertEquals("[1]", bob.run(IDS));
    alice.run("ALTER TABLE vault ADD COLUMN id INT");
    assertDenied(bob.attempt(IDS), "have changed");

    filter("current_user IS NULL");
    alice.run("ALTER TABLE pay ADD COLUMN `current_user` STRING");
    assertDenied(bob.attempt(IDS), "have changed");
  }

  @Test
  void aPolicySurvivesWhenItsTablesAreCreatedAgain() {
    filter(MAPPED + " AND id > 0");
    mask("left(ssn, 1)");
    recreate("pay", "usr STRING, SSN VARCHAR(9), region STRING, id BIGINT");
    recreate("acl", "id INT, region STRING, usr STRING");
    assertEquals("[1,1]", bob.run("SELECT id, ssn FROM pay"));
    assertHas(alice.run("SHOW POLICIES ON pay"), "alice,][");
  }

  @Test
  void aRestrictedUserCannotReplaceTheLookupTableOfARowFilter() {
    filter(MAPPED);
    alice.run("DROP TABLE acl");
    bob.run(
        "CREATE TABLE acl USING parquet AS SELECT 'bob' usr, 'us' region",
        "GRANT SELECT ON acl TO alice");
    assertDenied(bob.attempt(IDS), "was replaced");
    assertDenied(bob.attempt("ALTER TABLE acl OWNER TO admin"), "the policy f");
    bob.run(
        "ALTER TABLE acl RENAME TO gift",
        "GRANT OWN ON gift TO bob",
        "ALTER TABLE gift OWNER TO admin");
    assertDenied(bob.attempt("ALTER TABLE gift RENAME TO acl"), "the policy f");
  }

  @Test
  void joinExecutionDoesNotLeakHiddenValues() {
    bob.run("SET spark.sql.autoBroadcastJoinThreshold = -1");
    // The division runs only if the other side has a task.
    String sql = "SELECT * FROM (" + IDS + " WHERE ssn = '%s'), (SELECT 1 / id FROM range(1))";
    for (String condition :
        List.of(MAPPED, "(SELECT min(usr) FROM acl WHERE acl.region = pay.region) = 'bob'")) {
      filter(condition);
      assertEquals(
          bob.attempt(sql.formatted("SECRET")).isEmpty(),
          bob.attempt(sql.formatted("OTHER")).isEmpty(),
          condition);
    }
    filter(MAPPED);
    assertHas(bob.run("EXPLAIN " + IDS + " WHERE id = 1"), "EqualTo(id,1)");
    alice.run("DROP POLICY f ON pay");
    mask("(SELECT max(clear) FROM vault WHERE vid = id AND region = 'eu')");
    String plan = bob.run("EXPLAIN " + IDS + " WHERE ssn = 'GUESS'");
    assertTrue(plan.lastIndexOf("GUESS") < plan.indexOf("Join"), plan);
  }

  @Test
  void readOptionsDoNotAffectTablesInsideAView() {
    alice.run(
        "CREATE VIEW v AS SELECT ssn FROM pay WHERE region NOT IN (SELECT max(region) FROM acl"
            + " HAVING count(*) > 0)",
        "GRANT SELECT ON v TO eve",
        "GRANT SELECT ON acl TO eve");
    assertEquals(
        "[11]",
        eve.run(
            "SELECT usr FROM acl WITH ('pathGlobFilter' = 'none') WHERE false UNION ALL TABLE v"));
  }

  @Test
  void aPolicyDeniesAccessIfAnUnqualifiedColumnBecomesAmbiguous() {
    server.addPolicy(
        schema + ".pay",
        "",
        "EXISTS (SELECT 1 FROM acl WHERE region = pay.region AND usr = current_user())");
    assertEquals("[1]", bob.run(IDS));
    recreate("acl", "usr STRING, region_code STRING");
    assertDenied(bob.attempt(IDS), "write pay.region");
  }

  @Test
  void errorsDoNotLeakValuesFromTheLookupTableOfAMask() {
    mask("(SELECT max(clear) FROM vault WHERE vid = id AND region = 'eu')");
    assertEquals("[1]", bob.run(IDS + " WHERE ssn IS NOT NULL AND CAST(ssn AS INT) > 0"));
  }

  @Test
  void sessionSettingsDoNotChangeTheResultOfARowFilter() {
    filter(
        "convert_timezone('UTC', ts) < TIMESTAMP_NTZ '2026-01-02' OR current_schema() <>"
            + " 'default'");
    String key = "spark.sql.jsonGenerator.ignoreNullFields";
    assertEquals("[1]", bob.run("SET TIME ZONE '+14:00'", "SET " + key + " = false", IDS));
    filter("to_json(st) <> '{}'");
    assertDenied(bob.attempt(IDS), key);
    assertEquals("[1]", bob.run("SET " + key + " = TRUE", IDS));
  }

  @Test
  void anUnsafeSettingIsDeniedWhileARowFilteredQueryRuns() {
    filter("to_json(st) <> '{}'");
    String set = "SET spark.sql.jsonGenerator.ignoreNullFields = false";
    String rows =
        bob.as(
            () -> {
              var query = bob.spark().sql(IDS);
              query.queryExecution().normalized();
              CompletableFuture.runAsync(
                      () -> {
                        bob.run("SET spark.sql.shuffle.partitions = 2");
                        assertDenied(bob.attempt(set), "at the same time");
                      })
                  .join();
              return query.collectAsList().toString();
            });
    assertEquals("[[1]]", rows);
    bob.run(set);
  }

  @Test
  void aRowFilterStillAppliesAfterACacheIsRebuiltWithAnUnsafeSetting() {
    filter("CAST(st AS STRING) <> '{null}'");
    String key = "spark.sql.legacy.castComplexTypesToString.enabled";
    alice.run("CREATE TABLE other (id INT) USING parquet", "GRANT SELECT, MODIFY ON other TO bob");
    bob.run("CACHE TABLE c AS " + IDS + " UNION ALL TABLE other", "TABLE c");
    for (String rebuild :
        List.of(
            "REFRESH TABLE pay", "INSERT INTO other SELECT 1 WHERE false", "REFRESH 'file:/'")) {
      bob.attempt("SET " + key + " = true", rebuild);
      assertEquals("[1]", bob.run("RESET " + key, "TABLE c"), rebuild);
    }
    bob.run("DROP VIEW c");
  }

  @Test
  void aRowFilterIgnoresUserCachedCopiesOfItsLookupTable() {
    alice.run(
        "CREATE TABLE ends USING csv OPTIONS (timestampFormat 'yyyy-MM-dd HH:mm') AS SELECT 'us' r,"
            + " TIMESTAMP '2026-01-01 00:00' t",
        "GRANT SELECT ON ends TO bob");
    filter("id = 1 OR region IN (SELECT r FROM ends WHERE t > TIMESTAMP '2026-01-01 05:00')");
    assertEquals(
        "[1]", bob.run("SET TIME ZONE '-10:00'", "CACHE TABLE ends", "TABLE ends", "RESET", IDS));
    assertDenied(
        bob.attempt("SELECT * FROM ends WITH ('hadoop.libra.policy' = 'true')"), "hadoop.libra");
    assertEquals("[1]", bob.run("UNCACHE TABLE ends", "CACHE TABLE c AS " + IDS, "TABLE c"));
    alice.run("INSERT INTO ends VALUES ('us', TIMESTAMP '2026-02-01')");
    assertEquals("[1][2]", bob.run("TABLE c"));
    bob.run("DROP VIEW c");
  }

  @Test
  void aRowFilterIgnoresACachedCopyOfAParquetTable() {
    assertPolicyIgnoresCacheOf(alice, bob, "pay", "vault");
  }

  @Test
  void aDatabaseThatIgnoresCaseDoesNotWidenAPolicy() throws Exception {
    String url = "jdbc:derby:memory:caseless";
    System.setProperty("derby.stream.error.method", "java.io.OutputStream.nullOutputStream");
    try (Connection derby =
            DriverManager.getConnection(
                url + ";create=true;territory=en_US;collation=TERRITORY_BASED:PRIMARY");
        Statement sql = derby.createStatement()) {
      sql.execute("CREATE TABLE t (id INT, region VARCHAR(9))");
      sql.execute("INSERT INTO t VALUES (1, 'eu'), (2, 'EU')");
    }
    server.grant("PATH", url, "alice");
    alice.run(
        "CREATE TABLE remote USING jdbc OPTIONS (url '" + url + "', dbtable 't')",
        "GRANT SELECT ON remote TO bob",
        "CREATE POLICY f ON remote ROW FILTER (region = 'eu')");
    assertEquals("[1][2]", alice.run("SELECT id FROM remote WHERE region = 'eu'"));
    assertEquals("[1]", bob.run("SELECT id FROM remote"));
    assertEquals("[1]", bob.run("SELECT id FROM remote WHERE region = 'eu'"));
    String plan =
        bob.as(
            () -> bob.spark().table("remote").where("id = 1").queryExecution().executedPlan() + "");
    assertHas(plan, "EqualTo(ID,1)");

    alice.run("DROP POLICY f ON remote");
    filter("id IN (SELECT id FROM remote WHERE region = 'eu')");
    assertEquals("[1]", bob.run(IDS));
  }

  @Test
  void theLabelsOfAModelInTheMetadataOfAColumnAreHidden() {
    alice.as(
        () -> {
          Dataset<Row> pay = alice.spark().table("pay").select("id", "ssn");
          new StringIndexer()
              .setInputCol("ssn")
              .setOutputCol("number")
              .fit(pay)
              .transform(pay)
              .write()
              .saveAsTable("indexed");
          return null;
        });
    alice.run(
        "CREATE VIEW numbers AS SELECT number n FROM indexed",
        "GRANT SELECT ON indexed TO bob",
        "GRANT SELECT ON numbers TO bob",
        "CREATE POLICY f ON indexed ROW FILTER (id = 1)");
    for (String query :
        List.of("TABLE indexed", "SELECT a FROM (SELECT number a FROM indexed)", "TABLE numbers")) {
      assertHas(alice.as(() -> alice.spark().sql(query).schema().json()), "SECRET");
      String schema = bob.as(() -> bob.spark().sql(query).schema().json());
      assertFalse(schema.contains("SECRET"), schema);
    }
    assertEquals("[1,11,0.0]", bob.run("TABLE indexed"));
  }

  @Test
  void explainExtendedOfACommandIsDeniedUnderAPolicy() {
    filter("id = 1");
    alice.run("GRANT MODIFY ON pay TO bob");
    assertDenied(bob.attempt("EXPLAIN EXTENDED INSERT INTO pay TABLE pay"), "Use EXPLAIN");
    assertHas(bob.run("EXPLAIN EXTENDED TABLE pay"), "Analyzed Logical Plan");
  }

  @Test
  void describeHidesSensitiveMetadataIfTheTableHasARowFilter() {
    filter("id = 1");
    alice.run(
        "ALTER TABLE pay SET TBLPROPERTIES (note = 'SECRET')",
        "ANALYZE TABLE pay COMPUTE STATISTICS FOR COLUMNS d");
    var catalog = bob.spark().catalog();
    assertTrue(bob.as(() -> catalog.tableExists("pay")));
    assertEquals("pay", bob.as(() -> catalog.getTable("pay").name()));
    assertEquals(7, bob.as(() -> Errors.orThrow(() -> catalog.listColumns("pay").count())));
    assertEquals(1, bob.as(() -> catalog.listTables().count()));
    Pattern hidden = Pattern.compile("SECRET|[Ss]tatistics|file:|max,");
    for (String sql :
        List.of(
            "DESCRIBE EXTENDED pay",
            "DESC FORMATTED pay d",
            "DESCRIBE EXTENDED pay AS JSON",
            "SHOW TABLE EXTENDED LIKE 'pay'",
            "EXECUTE IMMEDIATE 'DESC EXTENDED pay'")) {
      String all = alice.run(sql);
      String shown = bob.run(sql);
      assertFalse(hidden.matcher(shown).find(), shown);

      assertTrue(hidden.matcher(all).find(), all);
      assertHas(shown, "decimal");
    }
    assertHas(
        bob.run("SHOW TABLE EXTENDED LIKE '*'"),
        "Provider: parquet",
        "Owner: alice",
        " |-- id: integer");
    assertDenied(bob.attempt("SHOW TBLPROPERTIES pay"), "A policy applies");
  }

  @Test
  void complexWhereConditionsWorkAsRowFilters() {
    for (String condition :
        List.of(
            "region IN (SELECT lower(trim(region)) FROM acl WHERE usr = 'bob' GROUP BY"
                + " trim(region))",
            "region IN (SELECT lower(trim(region)) FROM acl GROUP BY ROLLUP (trim(region)) HAVING"
                + " count(*) + length(trim(region)) = 4)",
            "variant_get(v, '$.k', 'int') = 1",
            "v:k::int BETWEEN 1 AND 2",
            "(SELECT count(*) + 1 FROM acl WHERE acl.region = pay.region) = 3",
            "(SELECT count(*) FROM vault WHERE vid < id) = 0",
            "(SELECT clear FROM vault WHERE vid = id) = '7'",
            "(id, ssn) NOT IN (SELECT vid, clear FROM vault)",
            "double(id) IN (SELECT double(vid) - 1 FROM vault) OR is_member(region)",
            "collate(region, 'UTF8_LCASE') IN (SELECT collate(upper(region), 'UTF8_LCASE') FROM acl"
                + " WHERE usr = 'bob')",
            "id >= (SELECT min(vid) FROM vault) AND id < (SELECT max(vid) FROM vault)",
            "region IN (SELECT region FROM (SELECT *, rank() OVER (ORDER BY usr) n FROM acl) WHERE"
                + " n = 1)",
            "region IN (SELECT explode(split(region, ',')) FROM acl WHERE usr = 'bob')",
            "region IN (SELECT explode(a) FROM (SELECT collect_set(region) a FROM acl WHERE usr ="
                + " 'bob'))",
            "region IN (SELECT region FROM acl EXCEPT SELECT 'us')",
            "exists(array(st), it -> it.a = 1)")) {
      filter(condition);
      assertEquals(
          "[1]",
          bob.attempt(IDS + " WHERE CAST(ssn AS INT) > 0 AND d > 1 AND st.a IN (1, 2)"),
          condition);
    }
  }

  @Test
  void aMaskThatAlwaysFailsIsNotAccepted() {
    assertHas(
        alice.attempt("CREATE POLICY m ON pay COLUMN MASK d USING ('***')"),
        "LIBRA_INVALID_POLICY",
        "CAST_INVALID_INPUT");
    filter("id = current_user()");
    server.grant("SELECT", schema + ".pay", "1");
    assertEquals("[1]", session("1").run(IDS));
  }

  @Test
  void aStatementWarnsIfItBreaksAPolicy() {
    filter(MAPPED);
    String warning = "Warning: The policy f on";
    assertHas(alice.run("CREATE POLICY a ON acl ROW FILTER (true)"), warning);
    assertEquals("", alice.run("DROP POLICY a ON acl"));
    assertHas(session("admin").run("ALTER TABLE acl OWNER TO eve"), warning, "alice may not read");
    assertDenied(bob.attempt(IDS), "its author may not read");
    eve.run("GRANT SELECT ON acl TO alice");
    assertEquals("[1]", bob.run(IDS));
    assertHas(eve.run("REVOKE SELECT ON acl FROM alice"), warning);
    eve.run(
        "CREATE TABLE own (region STRING) USING parquet",
        "CREATE POLICY e ON own ROW FILTER (" + MAPPED + ")");
    assertHas(session("admin").run("REASSIGN OWNED BY eve TO ben"), "Warning: The policy e on");
  }

  @Test
  void aQueryIsDeniedIfAnExtensionBypassesItsRowFilter() {
    filter("upper(region) = 'EU'");
    String query = IDS + " WHERE CAST(ssn AS INT) > 0";
    for (String sql :
        List.of(
            query,
            "SELECT (" + query + " ORDER BY id LIMIT 1)",
            "WITH c AS (" + query + ") TABLE c UNION TABLE c")) {
      assertEquals("[1]", bob.run(sql));
      skipsUnknownNodes = true;
      assertDenied(bob.attempt(sql), "bypassed the barrier");
      tameTheExtension();
      foreignRule = node -> node instanceof PolicyBarrier it ? it.child() : node;
      assertDenied(bob.attempt(sql), "bypassed the barrier");
      foreignRule =
          node ->
              node instanceof Filter filter && filter.child() instanceof PolicyBarrier it
                  ? it.withChild(new Filter(filter.condition(), it.child()))
                  : node;
      assertDenied(bob.attempt(sql), "below the barrier");
      tameTheExtension();
    }
  }
}
