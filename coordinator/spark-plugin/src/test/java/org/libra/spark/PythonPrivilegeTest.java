package org.libra.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.apache.spark.SparkEnv;
import org.apache.spark.api.python.PythonEvalType;
import org.apache.spark.api.python.SimplePythonFunction;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.ml.linalg.SQLDataTypes;
import org.apache.spark.sql.catalyst.expressions.PythonUDF;
import org.apache.spark.sql.catalyst.plans.logical.BaseEvalPython;
import org.apache.spark.sql.catalyst.plans.logical.Join;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.execution.python.UserDefinedPythonFunction;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DataTypes;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.libra.spark.ServerWithAuthorization.Session;
import org.libra.spark.authorization.early.RequestCheck;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.grants.Grants;
import org.libra.spark.request.Caller;
import org.libra.spark.session.python.PythonSandbox;
import org.sparkproject.connect.protobuf.TextFormat;

/** Bob has PYTHON, and Carol has CODE. No function runs, so a script stands in for the sandbox. */
class PythonPrivilegeTest {
  @TempDir static Path directory;
  private static ServerWithAuthorization server;

  @BeforeAll
  static void start() throws IOException {
    Path python = Files.writeString(directory.resolve("python"), "#!/bin/sh\necho confined\n");
    assertTrue(python.toFile().setExecutable(true));
    server =
        new ServerWithAuthorization(
            directory.resolve("warehouse"),
            Map.of(
                "spark.libra.python.sandbox",
                "true",
                "spark.pyspark.python",
                python.toString(),
                "spark.sql.artifact.isolation.enabled",
                "true"));
    assertEquals("", PythonSandbox.problem());
    server
        .session("admin")
        .run(
            "GRANT PYTHON TO bob",
            "GRANT CODE TO carol",
            "CREATE VIEW v AS SELECT id FROM range(777) JOIN range(2) USING (id)",
            "GRANT SELECT ON default.v TO everyone");
  }

  @AfterAll
  static void stop() {
    server.close();
    // The sandbox stays on in this JVM until the next server starts.
    new ServerWithAuthorization(directory.resolve("warehouse")).close();
  }

  private static Session session(String user) {
    return session(user, DataTypes.LongType, PythonSandbox.EXECUTABLE);
  }

  /** Returns a session with the plain UDF {@code spy}. */
  private static Session session(String user, DataType result, String executable) {
    var code =
        new SimplePythonFunction(new byte[0], Map.of(), List.of(), executable, "", List.of(), null);
    Map<String, Object> fields =
        Map.of(
            "name",
            "spy",
            "func",
            code,
            "dataType",
            result,
            "pythonEvalType",
            PythonEvalType.SQL_BATCHED_UDF(),
            "udfDeterministic",
            true);
    Session session = server.session(user);
    session
        .spark()
        .udf()
        .registerPython("spy", CaseClass.create(UserDefinedPythonFunction.class, fields));
    return session;
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "SELECT * FROM v WHERE spy(id) > 0",
        "SELECT * FROM range(9) r WHERE EXISTS (SELECT 1 FROM v WHERE v.id = r.id AND spy(v.id) >"
            + " 0)",
        "WITH w AS (SELECT * FROM v) SELECT * FROM w WHERE spy(id) > 0",
        "WITH w AS (SELECT * FROM range(9) WHERE spy(id) > 0) SELECT * FROM v JOIN w USING (id)"
      })
  void aFunctionMovesIntoAViewOnlyWithCode(String query) {
    assertTrue(getsHiddenRows(session("carol"), query));
    assertFalse(getsHiddenRows(session("bob"), query));
  }

  @Test
  void aFunctionThatIsPreparedOutsideItsTaskGetsNoWorker() {
    Session bob = session("bob");
    LogicalPlan plan = bob.as(() -> bob.spark().sql("SELECT spy(1)").queryExecution().normalized());
    var call = (PythonUDF) plan.expressions().head().children().head();
    var variables = Plans.map(call.func().envVars());
    Exception error =
        assertThrows(
            Exception.class,
            () -> SparkEnv.get().createPythonWorker("", "pyspark.worker", variables, true));
    assertTrue(error.getMessage().contains("cannot validate"), error.getMessage());
  }

  private static boolean getsHiddenRows(Session user, String query) {
    LogicalPlan plan = user.as(() -> user.spark().sql(query).queryExecution().optimizedPlan());
    return plan.exists(
        it ->
            it instanceof BaseEvalPython
                && it.toString().contains("Range (0, 777")
                && !it.exists(Join.class::isInstance));
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          command { register_function { python_udf { eval_type: 100 } } } | true
          root { map_partitions { func { python_udf { eval_type: 205 } } } } | true
          command { register_function { python_udf { eval_type: 300 } } } | false
          root { apply_in_pandas_with_state { func { python_udf { eval_type: 201 } } } } | false
          root { group_map { transform_with_state_info {} func { python_udf { eval_type: 201 } } } } | false
          command { streaming_query_manager_command { add_listener { python_listener_payload { eval_type: 200 } } } } | false
          command { write_stream_operation_start { foreach_batch { python_function { eval_type: 200 } } } } | false
          command { register_function { python_udf { eval_type: 200 } arguments { common_inline_user_defined_function { java_udf {} } } } } | false
          """)
  void aRequestNeedsAnAllowedTypeInAnAllowedPlace(String plan, boolean isAllowed)
      throws IOException {
    var request = TextFormat.parse("plan {" + plan + "}", ExecutePlanRequest.class);
    var needs = server.session("bob").as(() -> RequestCheck.needs(request, Caller.current()));
    assertEquals(isAllowed, needs.stream().allMatch(Grants.current()::allows));
  }

  @Test
  void aFunctionRunsOnlyWithArrowInTheSandboxAndForItsAuthor() {
    String query = "SELECT spy(1) AS s";
    assertAnswer("ArrowEvalPython", session("bob"), "EXPLAIN " + query);
    assertAnswer("BatchEvalPython", session("carol"), "EXPLAIN " + query);
    assertAnswer("GRANT PYTHON TO eve", session("eve"), query);
    assertAnswer("GRANT CODE TO bob", session("bob", DataTypes.LongType, "python3"), query);
    assertAnswer(
        "operator BatchEvalPython",
        session("bob", SQLDataTypes.VectorType(), PythonSandbox.EXECUTABLE),
        "SET spark.sql.execution.pythonUDF.arrow.legacy.fallbackOnUDT = true",
        query);
    session("bob")
        .run(
            "SET spark.sql.legacy.storeAnalyzedPlanForView = true",
            "CREATE GLOBAL TEMPORARY VIEW shared AS " + query);
    assertAnswer("query of another user", server.session("admin"), "TABLE global_temp.shared");
  }

  @Test
  void aFunctionNeverReplacesABuiltInOneInAView() throws IOException {
    server
        .session("admin")
        .run(
            "CREATE VIEW nested AS SELECT (SELECT max(abs(id)) FROM range(3)) AS n",
            "GRANT SELECT ON default.nested TO bob");
    Session bob = session("bob");
    boolean wouldReplace = bob.spark().version().startsWith("4.1.");
    aRequestNeedsAnAllowedTypeInAnAllowedPlace(
        "command { register_function { function_name: 'ABS' python_udf { eval_type: 100 } } }",
        !wouldReplace);

    // A session can still have such a function, after a move or a REVOKE.
    var functions = bob.spark().sessionState().functionRegistry();
    var spy = functions.listFunction().find(it -> it.funcName().equals("spy")).get();
    functions.createOrReplaceTempFunction(
        "abs", functions.lookupFunctionBuilder(spy).get(), "python_udf");
    assertAnswer(wouldReplace ? "inside a view" : "max(abs(", bob, "EXPLAIN TABLE nested");
  }

  private static void assertAnswer(String expected, Session session, String... statements) {
    String answer = session.attempt(statements);
    assertTrue(answer.contains(expected), answer);
  }
}
