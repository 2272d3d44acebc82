package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.ObjectInputStream;
import java.io.Serializable;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.apache.spark.SparkContext;
import org.apache.spark.api.java.JavaSparkContext;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.DisabledIfEnvironmentVariable;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.libra.spark.protocol.SessionMessages.RestoreRequest;

/** Statements that overflow the stack or the heap. */
@DisabledIfEnvironmentVariable(named = "LIBRA_TEST_TIER", matches = "short")
class FatalErrorsTest {
  private static final String TOO_COMPLEX = "[FAILED_TO_PARSE_TOO_COMPLEX]";
  private static final int LEVELS = 10_000;

  private static ConnectServer server;

  record Deep(String name, String query) {
    Deep(String name, String start, String opening, String core, String closing) {
      this(name, start + opening.repeat(LEVELS) + core + closing.repeat(LEVELS));
    }

    @Override
    public String toString() {
      return name;
    }
  }

  @BeforeAll
  static void start(@TempDir Path warehouse) {
    server = new ConnectServer(warehouse, Map.of());
    server.client("admin").sql("CREATE TABLE t (id INT) USING parquet");
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  static List<Deep> deepQueries() {
    return List.of(
        new Deep("parentheses", "SELECT ", "(", "1", ")"),
        new Deep("calls", "SELECT ", "abs(", "1", ")"),
        new Deep("CASE", "SELECT ", "CASE WHEN true THEN ", "1", " END"),
        new Deep("subqueries", "", "SELECT * FROM (", "SELECT 1", ")"),
        new Deep("scalar subqueries", "", "SELECT (", "SELECT 1", ")"),
        // These pass the limit of nesting, and overflow the stack in the parser or after it.
        new Deep("negations", "SELECT ", "NOT ", "true", ""),
        new Deep("a sum", "SELECT ", "", "1", " + 1"),
        new Deep("joins", "SELECT 1 FROM ", "", "t", " CROSS JOIN t"));
  }

  /** Checks the error of an INSERT into the table {@code t}, and what coordinators learn of it. */
  static void checkRefused(ConnectServer server, Deep deep) {
    var client = server.client("admin");
    String id = UUID.randomUUID().toString();
    String plan = "root { sql { query: 'INSERT INTO t %s' } }".formatted(deep.query());
    String error = client.execute("operation_id: '" + id + "'", plan);
    assertTrue(error.contains(TOO_COMPLEX), deep + ": " + error);
    String write =
        server.call("stopped-write", Map.of("session", client.session(), "operation", id));
    assertTrue(write.matches("(?s).*changes\\W+none.*"), deep + ": " + write);
  }

  @ParameterizedTest
  @MethodSource("deepQueries")
  void aWriteThatIsTooDeepIsRefusedAndHasWrittenNothing(Deep deep) {
    checkRefused(server, deep);
  }

  @Test
  void anAnalysisOrAViewThatIsTooDeepIsRefused() {
    String query = "SELECT " + "NOT ".repeat(LEVELS) + "true";
    var bob = server.client("bob");
    // In a session whose state it keeps, the plug-in parses a view before Spark has the request.
    bob.sql("SELECT 1");
    var session = new RestoreRequest("u", bob.session(), "bob", false, 0, List.of(), null);
    String opened = server.call("open-session", session);
    assertTrue(opened.contains("true"), opened);
    for (String error :
        List.of(
            bob.analyze("schema { plan { root { sql { query: '%s' } } } }".formatted(query)),
            bob.sql("CREATE TEMPORARY VIEW v AS " + query))) {
      assertTrue(error.contains(TOO_COMPLEX), error);
    }
  }

  @Test
  void aStackOverflowInATaskEndsOnlyItsStatement() {
    var bob = server.client("bob");
    String error = bob.sql("SELECT repeat('ab', 100000 + int(id)) RLIKE '(a|b)*c' FROM range(1)");
    assertTrue(error.contains("StackOverflowError"), error);
    String rows = bob.sql("SELECT sum(id) FROM range(0, 9, 1, 3)");
    assertFalse(rows.startsWith("ERROR"), rows);
  }

  private static final class TooLarge implements Serializable {
    private static final long serialVersionUID = 1;

    private void readObject(ObjectInputStream unused) {
      throw new OutOfMemoryError();
    }
  }

  @Test
  @Timeout(120)
  void aJobFailsIfTheDriverHasNoMemoryForTheResultOfATask() {
    var numbers = new JavaSparkContext(SparkContext.getOrCreate()).parallelize(List.of(1));
    var error = assertThrows(Exception.class, () -> numbers.map(it -> new TooLarge()).collect());
    assertTrue(error.getMessage().startsWith("[LIBRA_OUT_OF_MEMORY]"), error.getMessage());
    assertEquals(1, numbers.count());
  }

  @Test
  void aStatementWhosePlanningRunsOutOfMemoryIsToldSo() {
    String error = server.client("bob").sql("SELECT repeat('x', 2147483647)");
    assertTrue(error.contains("[LIBRA_OUT_OF_MEMORY]"), error);
  }
}
