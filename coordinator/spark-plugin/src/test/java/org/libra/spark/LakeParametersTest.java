package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.libra.spark.ParametersTest.run;

import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.DisabledIfEnvironmentVariable;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.common.LocalSpark;
import org.libra.spark.common.NeedsLake;

@NeedsLake
class LakeParametersTest {
  private static final String DELTA = "io.delta.sql.DeltaSparkSessionExtension";
  private static final String ICEBERG =
      "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions";

  private static Map<String, String> settings(String extensions) {
    Map<String, String> settings = new HashMap<>();
    settings.put("spark.sql.extensions", extensions);
    settings.put("spark.sql.codegen.wholeStage", "false");
    settings.put("spark.sql.codegen.factoryMode", "NO_CODEGEN");
    if (extensions.contains(DELTA)) {
      settings.put(
          "spark.sql.catalog.spark_catalog", "org.apache.spark.sql.delta.catalog.DeltaCatalog");
    }
    return settings;
  }

  private static void checkParameters(Session session) {
    assertEquals("[13,${a}]", run(session, "SELECT 10-?, ?", List.of(-3, "${a}")));
    assertEquals("[2]", run(session, "EXECUTE IMMEDIATE 'SELECT 1-?' USING ?", List.of(-1)));
    assertEquals("[2]", run(session, "BEGIN SELECT 1-:n; END", Map.of("n", -1)));
    String view = "CREATE TEMP VIEW v AS SELECT 1-? AS n ;; TABLE v";
    assertEquals("[2]", run(session, view, List.of(-1)));
    String function = "CREATE TEMP FUNCTION f(x INT) RETURNS INT RETURN x-? ;; SELECT f(1)";
    assertEquals("[2]", run(session, function, List.of(-1)));
    Exception error = assertThrows(Exception.class, () -> run(session, "SELECT :a", Map.of()));
    assertTrue(String.valueOf(error.getMessage()).contains("UNBOUND_SQL"), error::toString);
  }

  @ParameterizedTest
  @ValueSource(strings = {DELTA, ICEBERG, DELTA + "," + ICEBERG, ICEBERG + "," + DELTA})
  void parametersPassTheParsersOfExtensions(String extensions, @TempDir Path warehouse) {
    try (var server = new ServerWithAuthorization(warehouse, settings(extensions))) {
      checkParameters(server.session("admin"));
    }
  }

  @Test
  @DisabledIfEnvironmentVariable(named = "LIBRA_TEST_TIER", matches = "short")
  void aTextThatIsTooDeepForTheParsersOfExtensionsIsRefused(@TempDir Path warehouse) {
    try (var server = new ConnectServer(warehouse, settings(DELTA + "," + ICEBERG))) {
      server.client("admin").sql("CREATE TABLE t (id INT) USING delta");
      FatalErrorsTest.deepQueries().forEach(it -> FatalErrorsTest.checkRefused(server, it));
      String deep = "(".repeat(20_000) + "id" + ")".repeat(20_000);
      for (String sql :
          List.of(
              "ALTER TABLE t ADD CONSTRAINT c CHECK (" + deep + " > 0)",
              "OPTIMIZE t WHERE " + deep + " > 0",
              "ALTER TABLE t WRITE ORDERED BY " + deep)) {
        String error = server.client("admin").sql(sql);
        assertTrue(error.contains("[FAILED_TO_PARSE_TOO_COMPLEX]"), error);
      }
    }
  }

  @Test
  void parametersPassTheParsersOfABatchProgram(@TempDir Path warehouse) {
    String extensions = ICEBERG + "," + DELTA + "," + BatchParsers.class.getName();
    try (var spark = LocalSpark.start(warehouse, settings(extensions)).session()) {
      checkParameters(new Session("admin", spark));
    }
  }

  @Test
  void deltaRewritesOrParsesSomeStatementsItself(@TempDir Path warehouse) {
    try (var server = new ServerWithAuthorization(warehouse, settings(DELTA))) {
      Session admin = server.session("admin");
      String create =
          "CREATE TABLE t USING delta CLUSTER BY (id) COMMENT ? AS SELECT 1-? AS id ;; TABLE t";
      assertEquals("[2]", run(admin, create, List.of("a", -1)));
      String constraint = "ALTER TABLE t ADD CONSTRAINT c CHECK (id > :n)";
      Exception error = assertThrows(Exception.class, () -> run(admin, constraint, Map.of("n", 1)));
      assertTrue(String.valueOf(error.getMessage()).contains("UNBOUND_SQL"), error::toString);
    }
  }
}
