package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assumptions.assumeFalse;

import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.apache.spark.sql.Dataset;
import org.apache.spark.sql.catalyst.analysis.UnresolvedRelation;
import org.apache.spark.sql.catalyst.plans.logical.Distinct;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.Union;
import org.apache.spark.sql.classic.Dataset$;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRewrite;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.Reflection;

/** Lists of tables and views, beside a catalog that cannot be loaded. */
class ListsTest {
  private static ServerWithAuthorization server;
  private static Session bob;

  @BeforeAll
  static void start(@TempDir Path warehouse) {
    server =
        new ServerWithAuthorization(
            warehouse, Map.of("spark.sql.catalog.broken", "no.such.Catalog"));
    server
        .session("admin")
        .run(
            "CREATE SCHEMA hr",
            "CREATE TABLE hr.pay (id INT) USING parquet",
            "CREATE VIEW hr.names AS SELECT 1 AS id",
            "CREATE VIEW hr.hidden AS SELECT 1 AS id");
    server.grant("SELECT", "hr.pay", "bob");
    server.grant("SELECT", "hr.names", "bob");
    bob = server.session("bob");
    bob.run("USE hr");
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  private static String list(String fields) {
    return bob.attempt("SHOW JDBC METADATA {" + fields.replace('\'', '"') + "}");
  }

  @Test
  void theCatalogApiListsTheVisibleViews() {
    assumeFalse(bob.spark().version().startsWith("4.1."), "Spark 4.1 has no listViews");
    List<?> names =
        bob.as(
            () ->
                ((Dataset<?>) Reflection.callGetterChain(bob.spark().catalog(), "listViews"))
                    .select("name")
                    .collectAsList());
    assertEquals("[[names]]", names.toString());
  }

  @Test
  void showViewsIsFilteredEvenInExecuteImmediate() {
    for (String sql : List.of("SHOW VIEWS", "EXECUTE IMMEDIATE 'SHOW VIEWS'")) {
      assertEquals("[hr,names,false]", bob.run(sql), sql);
    }
  }

  @Test
  void aBrokenCatalogDoesNotPreventListingOtherCatalogs() {
    assertEquals("[broken,][libra,system][spark_catalog,]", list("'what': 'names'"));
    assertEquals(
        "[spark_catalog,hr,names,VIEW][spark_catalog,hr,pay,TABLE]",
        list("'what': 'stored-tables'")
            .replaceAll("\\[\\w+,(system|information_schema),\\w+,TABLE]", ""));
    String error = list("'what': 'stored-tables', 'catalog': 'broken'");
    assertTrue(error.contains("no.such.Catalog"), error);
  }

  @Test
  void jdbcGetsTablesBeforeViews() {
    String sql = "SHOW JDBC METADATA {\"what\": \"tables\", \"schema\": \"hr\"}";
    List<?> names = bob.as(() -> bob.spark().sql(sql).select("TABLE_NAME").collectAsList());
    assertEquals("[[pay], [names]]", names.toString());
  }

  @Test
  void autocompletionOffersTheTablesAndViewsOfTheCurrentSchema() {
    assertEquals("[names,view][pay,table]", list("'what': 'current-names'"));
  }

  @Test
  void builtInNamesHaveTheirGroupsAndIncludeNoOperators() {
    String names = list("'what': 'built-in'");
    for (String row : List.of("[UNPIVOT,keywords]", "[hypot,math_funcs]", "[lpad,string_funcs]")) {
      assertTrue(names.contains(row), row + " in " + names);
    }
    assertFalse(names.contains("[+,"), names);
  }

  /** Spark Connect builds such plans, but SQL does not. */
  @Test
  void aNestedShowCommandRevealsNoHiddenNames() {
    LogicalPlan tables = parse("SHOW TABLES");
    String shown = rowsOf(new Distinct(tables));
    assertTrue(shown.contains("pay") && !shown.contains("hidden"), shown);
    LogicalPlan views = parse("SHOW VIEWS");
    LogicalPlan inSubquery =
        parse("SELECT (SELECT min(viewName) FROM x)")
            .transformUpWithSubqueries(
                new PlanRewrite<LogicalPlan>(it -> it instanceof UnresolvedRelation ? views : it));
    for (LogicalPlan plan :
        List.of(
            new Union(Plans.seq(List.of(views, parse("SHOW VIEWS"))), false, false), inSubquery)) {
      String error = assertThrows(Exception.class, () -> rowsOf(plan)).toString();
      assertTrue(error.contains("a statement of its own"), error);
    }
    server.grant("MODIFY", "hr.pay", "bob");
    bob.run("BEGIN FROM range(0) INSERT INTO pay SELECT id INSERT INTO pay SELECT id + 1; END");
  }

  private static LogicalPlan parse(String sql) {
    return Errors.orThrow(() -> bob.spark().sessionState().sqlParser().parsePlan(sql));
  }

  private static String rowsOf(LogicalPlan plan) {
    return bob.as(() -> Dataset$.MODULE$.ofRows(bob.spark(), plan).collectAsList().toString());
  }
}
