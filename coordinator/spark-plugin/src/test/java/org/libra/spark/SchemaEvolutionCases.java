package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.libra.spark.ServerWithAuthorization.DENIED;

import java.util.ArrayList;
import java.util.List;
import org.libra.spark.compat.SparkVersion;
import org.libra.spark.protocol.GrantMessages;

/**
 * Writes WITH SCHEMA EVOLUTION by Mo, who has SELECT and MODIFY on the tables {@code bound} and
 * {@code free} of a schema. Both have the one column {@code id}, and a row filter binds him on the
 * first.
 */
final class SchemaEvolutionCases {
  static final String NOT_EXPLAINED = "cannot be explained or analyzed";

  private static final String WIDER = "SELECT 1L id, 2 extra";
  private static final boolean HAS_INSERT = !SparkVersion.runtimeVersion().startsWith("4.1.");

  private final PrivateDirectory test;
  private final String bound;
  private final String free;

  SchemaEvolutionCases(PrivateDirectory test, String schema) {
    this.test = test;
    bound = schema + ".bound";
    free = schema + ".free";
    test.run(
        "eve",
        "CREATE TABLE own.filtered USING parquet AS " + WIDER,
        "CREATE TABLE own.broken USING parquet AS " + WIDER,
        "CREATE TABLE own.write_only USING parquet AS " + WIDER);
    ServerWithAuthorization server = test.server.spark;
    server.grant("SELECT", "own.filtered", "mo");
    server.grant("SELECT", "own.broken", "mo");
    server.grant("MODIFY", "own.write_only", "mo");
    server.addPolicy("own.filtered", "", "id > 0");
    server.addPolicy("own.broken", "", "missing > 0");
    for (String privilege : List.of("SELECT", "MODIFY")) {
      for (String table : List.of(bound, free)) {
        server.grant(new GrantMessages.Grant(privilege, "TABLE", parts(table), "mo"));
      }
    }
    server.grant(new GrantMessages.Grant("SELECT", "TABLE", parts(free), "reader"));
    server.addPolicy(
        new GrantMessages.Policy(
            parts(bound),
            "p",
            "ROW_FILTER",
            List.of(),
            "id > 0",
            List.of("mo"),
            List.of(),
            "admin",
            ""));
  }

  private static List<String> parts(String table) {
    return List.of(table.split("\\."));
  }

  static String merge(String table, String source) {
    return "MERGE WITH SCHEMA EVOLUTION INTO %s t USING (%s) s ON t.id = s.id WHEN NOT MATCHED THEN INSERT *"
        .formatted(table, source);
  }

  /** Returns each way to write the rows of a query to a table with schema evolution. */
  private static List<String> writes(String table, String source) {
    String rows = "{ sql { query: '" + source + "' } }";
    List<String> writes = new ArrayList<>();
    writes.add(merge(table, source));
    writes.add("WITH c AS (" + source + ") " + merge(table, "TABLE c"));
    writes.add("EXECUTE IMMEDIATE '" + merge(table, source) + "'");
    writes.add(
        "Command merge_into_table_command { target_table_name: '%s' source_table_plan %s with_schema_evolution: true merge_condition { literal { boolean: false } } not_matched_actions { merge_action { action_type: ACTION_TYPE_INSERT_STAR } } }"
            .formatted(table, rows));
    if (HAS_INSERT) {
      writes.add("INSERT WITH SCHEMA EVOLUTION INTO " + table + " BY NAME " + source);
      writes.add(
          "INSERT WITH SCHEMA EVOLUTION INTO IDENTIFIER('' || '" + table + "') BY NAME " + source);
      writes.add(
          "Command write_operation_v2 { input %s table_name: '%s' mode: MODE_APPEND with_schema_evolution: true }"
              .formatted(rows, table));
    }
    return writes;
  }

  private List<String> columns(String table) {
    var admin = test.server.spark.session("admin");
    return admin.as(() -> List.of(admin.spark().table(table).columns()));
  }

  private void assertUnchanged(String request) {
    assertEquals(List.of("id"), columns(bound), request);
    assertEquals(List.of("id"), columns(free), request);
  }

  private void assertRefused(String user, String request, String reason) {
    assertEquals("none", test.changesOfFailure(user, request, reason), request);
    assertUnchanged(request);
  }

  void assertRefusalsChangeNothing() {
    writes(bound, WIDER).forEach(write -> assertRefused("mo", write, "A policy applies"));
    writes(free, WIDER).forEach(write -> assertRefused("reader", write, "GRANT MODIFY"));
    String withFileName = "SELECT id, input_file_name() extra FROM own.filtered";
    writes(free, withFileName).forEach(write -> assertRefused("mo", write, "A policy applies"));
    assertRefused("mo", merge(free, "TABLE own.broken"), "does not work");
    assertRefused("mo", merge(free, "TABLE own.write_only"), "GRANT SELECT");
    String condition = "MATCHED AND s.id IN (SELECT id FROM own.write_only)";
    assertRefused("mo", merge(free, WIDER).replace("MATCHED", condition), "GRANT SELECT");
    String answer =
        test.server.spark.session("admin").withReadOnlyToken().attempt(merge(free, WIDER));
    assertTrue(answer.contains(DENIED), answer);
    assertUnchanged("a read-only token");
  }

  void assertInspectionChangesNothing() {
    ConnectServer.Client mo = test.server.client("mo");
    List<String> requests = new ArrayList<>();
    requests.add("EXPLAIN " + merge(free, WIDER));
    requests.add(
        "AnalyzePlanRequest schema { plan { root { sql { query: '"
            + merge(free, WIDER)
            + "' } } } }");
    if (HAS_INSERT) {
      requests.add("EXPLAIN INSERT WITH SCHEMA EVOLUTION INTO " + free + " BY NAME " + WIDER);
    }
    for (String request : requests) {
      String answer = test.send(mo, request);
      assertTrue(answer.contains(NOT_EXPLAINED), request + ": " + answer);
      assertUnchanged(request);
    }
    String withoutChange = mo.sql("EXPLAIN EXTENDED " + merge(free, "SELECT 1L id"));
    assertFalse(withoutChange.contains(NOT_EXPLAINED), withoutChange);
  }

  void assertFailuresReportTheNewColumn() {
    String failing = "SELECT " + FailedWrites.FAILING.replace('\'', '"') + " id%s FROM range(1)";
    assertRefused("mo", merge(free, failing.formatted("")), "");
    assertRefused("mo", merge(free, "SELECT missing, 1 extra"), "UNRESOLVED_COLUMN");
    for (int i = 0; i < writes(free, WIDER).size(); i++) {
      String write = writes(free, failing.formatted(", 1 extra" + i)).get(i);
      assertEquals("possible", test.changesOfFailure("mo", write, ""), write);
      assertTrue(columns(free).contains("extra" + i), write);
    }
  }
}
