package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalog;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.grants.Grants;

/** Alice shares an object with Bob, and gives up its name. Then she or Eve takes the name. */
class ExpireGrantsTest extends PolicyFixture {
  private static final String TABLE = "CREATE TABLE %s (id INT) USING parquet";

  @BeforeAll
  static void start(@TempDir Path warehouse) {
    start(warehouse, Map.of());
  }

  /** Returns the grants on exactly this name. */
  private List<String> grantsOn(String... name) {
    return Grants.current().allGrants.stream()
        .filter(it -> it.object().name().equals(List.of(name)))
        .map(it -> it.privilege() + " " + it.principal())
        .toList();
  }

  private void assertShared(String name, boolean isShared) {
    String outcome = bob.attempt("DESCRIBE " + name);
    assertEquals(isShared, !outcome.contains(ServerWithAuthorization.DENIED), name + outcome);
    assertEquals(isShared, !outcome.startsWith("ERROR"), name + outcome);
    assertEquals(isShared, !grantsOn("spark_catalog", schema, name).isEmpty(), name);
    assertFalse(
        Grants.current().droppedObjects().stream()
            .anyMatch(it -> it.name().equals(List.of("spark_catalog", schema, name))),
        name);
  }

  @Test
  void grantsPassOnlyToAnObjectOfTheSameOwner() {
    String view = "CREATE VIEW %s AS SELECT 1 id";
    // How Alice creates the object, how she frees its name, and how the name is taken.
    String[][] cases = {
      {TABLE, "DROP TABLE %s", TABLE},
      {TABLE, "DROP TABLE IF EXISTS %S", "CREATE TABLE %s USING parquet AS SELECT 1 id"},
      {TABLE, "DROP TABLE %s", "CREATE OR REPLACE VIEW %s AS SELECT 1 id"},
      {TABLE, "DROP TABLE %s", TABLE.formatted("%s_like") + ";CREATE TABLE %1$s LIKE %1$s_like"},
      {view, "DROP VIEW %s", "CREATE TABLE IF NOT EXISTS %s (id INT) USING parquet"},
      {view, "ALTER VIEW %s RENAME TO %1$s_old", view},
      // dbt swaps a new table in.
      {
        TABLE,
        "ALTER TABLE %s RENAME TO %1$s_backup",
        TABLE.formatted("%s_tmp") + ";ALTER TABLE %1$s_tmp RENAME TO %1$s"
      },
    };
    for (int i = 0; i < cases.length; i++) {
      for (Session taker : List.of(alice, eve)) {
        String name = taker.user() + i;
        alice.run(
            cases[i][0].formatted(name),
            "GRANT SELECT ON %s TO bob".formatted(name),
            cases[i][1].formatted(name));
        taker.run(cases[i][2].formatted(name).split(";"));
        assertShared(name, taker == alice);
      }
    }
  }

  @Test
  void saveAsTableKeepsTheOwnerTheGrantsAndThePolicies() {
    filter("region = 'eu'");
    Session admin = session("admin");
    Consumer<String> save =
        query ->
            admin.as(
                () -> {
                  admin.spark().sql(query).write().mode("overwrite").saveAsTable("pay");
                  return null;
                });
    assertThrows(Exception.class, () -> save.accept("SELECT int(raise_error('no')) AS id"));
    assertEquals("[1]", bob.run(IDS));
    // The first write changes the definition, and the second keeps it.
    for (int id : List.of(3, 5)) {
      save.accept("SELECT * FROM VALUES (%d, 'eu'), (4, 'us') t(id, region)".formatted(id));
      assertEquals("[" + id + "]", bob.run(IDS));
      assertHas(alice.run("DESCRIBE EXTENDED pay"), "[Owner,alice,]");
    }
  }

  @Test
  void grantsStayIfNoOtherOwnerTakesTheName() {
    alice.run("CREATE VIEW v AS SELECT 1 id", "GRANT SELECT ON v TO bob", "GRANT OWN ON v TO eve");
    eve.run("CREATE OR REPLACE VIEW v AS SELECT 2 id");
    assertShared("v", true);
    alice.run("CREATE TEMP VIEW pay AS SELECT 1 id", "DROP VIEW pay", "EXPLAIN DROP TABLE pay");
    assertHas(alice.attempt("ALTER TABLE pay RENAME TO acl"), "ERROR");
    assertShared("pay", true);
    server.grant("SELECT", schema + ".future", "bob");
    eve.run(TABLE.formatted("future"));
    assertShared("future", true);

    alice.run("DROP TABLE pay");
    String failing = "CREATE TABLE pay USING parquet AS SELECT raise_error('no') = 1 id";
    assertHas(eve.attempt(failing), "USER_RAISED_EXCEPTION");
    alice.run(TABLE.formatted("pay"));
    assertShared("pay", true);
  }

  @Test
  void aTableIsNotDroppedUnlessLibraHasRecordedIt() {
    server.acceptsChanges = false;
    try {
      assertHas(alice.attempt("DROP TABLE pay"), "unavailable");
      alice.run("DROP TABLE vault");
    } finally {
      server.acceptsChanges = true;
    }
    assertShared("pay", true);
  }

  @Test
  void aTableThatIsCreatedOutsideOfLibraHasTheGrantsOnlyWithTheSameOwner() {
    ExternalCatalog catalog = alice.spark().sharedState().externalCatalog();
    CatalogTable pay = catalog.getTable(schema, "pay");
    alice.run("DROP TABLE pay");
    catalog.createTable(pay, false);
    assertEquals("[1][2]", bob.run(IDS));
    catalog.dropTable(schema, "pay", false, false);
    catalog.createTable(CaseClass.copy(pay, "owner", "eve"), false);
    assertDenied(bob.attempt(IDS), "may not read");
  }

  @Test
  void ownOnADroppedTableCannotLeaveGrantsForTheNextOne() {
    alice.run("GRANT OWN ON pay TO bob", "DROP TABLE pay");
    assertDenied(bob.attempt("GRANT MODIFY ON pay TO bob"), "grant privileges");
  }

  @Test
  void theGrantsOnASchemaAndInItPassOnlyToTheSameOwner() {
    server.grant("CREATE", "", "everyone");
    for (Session taker : List.of(alice, eve)) {
      for (String cascade : List.of("", "CASCADE")) {
        String name = "of_" + taker.user() + cascade.length();
        alice.run(
            "CREATE SCHEMA " + name,
            TABLE.formatted(name + ".t"),
            "GRANT SELECT ON SCHEMA %s TO bob".formatted(name),
            "GRANT OWN ON SCHEMA %s TO dan".formatted(name),
            "GRANT MODIFY ON %s.t TO bob".formatted(name),
            "GRANT MODIFY ON %s.future TO bob".formatted(name));
        assertHas(alice.attempt("DROP SCHEMA " + name), "SCHEMA_NOT_EMPTY");
        assertEquals("", bob.run("TABLE %s.t".formatted(name)));
        if (cascade.isEmpty()) {
          alice.run("DROP TABLE %s.t".formatted(name));
        }
        session("dan").run("DROP SCHEMA %s %s".formatted(name, cascade));
        taker.run(
            "CREATE SCHEMA " + name,
            TABLE.formatted(name + ".t"),
            TABLE.formatted(name + ".future"));
        int kept = taker == alice ? 1 : 0;
        assertEquals(2 * kept, grantsOn("spark_catalog", name).size(), name);
        assertEquals(kept, grantsOn("spark_catalog", name, "t").size(), name);
        assertEquals(kept, grantsOn("spark_catalog", name, "future").size(), name);
        assertEquals(taker == alice, bob.attempt("TABLE %s.t".formatted(name)).isEmpty(), name);
      }
    }
  }
}
