package org.libra.spark.compat;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.PythonFuncExpression;
import org.apache.spark.sql.catalyst.expressions.UserDefinedExpression;
import org.apache.spark.sql.catalyst.expressions.objects.InvokeLike;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.execution.SparkPlan;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;

/**
 * Finds the plan nodes and expressions that may hold a function. The privileges, the result cache
 * and the retries would treat one that {@link SparkClasses#USER_CODE_NODES} lacks as harmless.
 */
class UserCodeNodesTest {
  /** Matches the type of a field that can hold code, or its serialized form. */
  private static final Pattern HOLDS_CODE =
      Pattern.compile(
          "^Object$|Array<byte>|\\b(Class|RDD|Callable|Runnable|Method)\\b"
              + "|Function(\\d|Wrapper|\\b)|Aggregator|Processor|Procedure\\b|Runner|Coalescer"
              + "|UD[AT]?F\\b|Worker|Script|Supplier|Consumer|Callback");

  /** Matches the name of a class that runs code which another of its fields may only name. */
  private static final Pattern NAMES_CODE =
      Pattern.compile("UD[AT]?F|UserDefined|Reflect|Script|Worker");

  /** They have their code in an expression of USER_CODE_NODES, which the checks visit. */
  private static final Set<String> WITH_CODE_IN_AN_EXPRESSION =
      Set.of(
          "AggregateExpression",
          "ArrowEvalPython",
          "ArrowEvalPythonUDTF",
          "BatchEvalPython",
          "BatchEvalPythonUDTF",
          "TranspiledPythonUDF");

  /** The operator has installed the code in a catalog, or CREATE FUNCTION has needed CODE. */
  private static final Set<String> WITH_CODE_OF_A_CATALOG =
      Set.of(
          "ApplyFunctionExpression",
          "HiveGenericUDF",
          "HiveGenericUDTF",
          "HiveSimpleUDF",
          "HiveUDAFFunction",
          "ResolvedNonPersistentFunc",
          "ResolvedPersistentFunc",
          "ResolvedProcedure",
          "TransformExpression",
          "V2Aggregator");

  /** They have a function in SQL. Spark replaces them with its body, which is checked. */
  private static final Set<String> WITH_SQL =
      Set.of("SQLFunctionExpression", "SQLFunctionNode", "SQLScalarFunction", "SQLTableFunction");

  /**
   * Only Spark chooses their code: for its own functions, or for the encoder or the RDD of a
   * function that has needed CODE.
   */
  private static final Set<String> WITH_CODE_OF_SPARK =
      Set.of(
          "CatalystToExternalMap",
          "ExpressionWithUnresolvedIdentifier",
          "ExternalRDD",
          "Invoke",
          "LogicalRDD",
          "MapObjects",
          "MultiCommutativeOp",
          "NewInstance",
          "PlanWithUnresolvedIdentifier",
          "StaticInvoke",
          "UnresolvedAlias",
          "UnresolvedCatalystToExternalMap",
          "UnresolvedMapObjects");

  /** They only look like candidates. */
  private static final Set<String> WITHOUT_CODE =
      Set.of("Literal", "PrettyPythonUDF", "PythonWorkerLogs", "TranspiledUDFParameter");

  /** These commands have a row in commands.txt, which says whether they need CODE. */
  private static final Set<String> COMMANDS =
      Set.of("CreateUserDefinedFunction", "ExternalCommandExecutor");

  /** Delta Lake chooses their code. */
  private static final Set<String> WITH_CODE_OF_DELTA =
      Set.of("CreateDeltaTableCommand", "OrderAwareCoalesce");

  /** The physical operators that are not named after a classified logical node. */
  private static final Set<String> OTHER_OPERATORS =
      Set.of(
          "ExternalRDDScanExec",
          "HiveScriptTransformationExec",
          "RDDScanExec",
          "ResultQueryStageExec",
          "RowDataSourceScanExec",
          "SparkScriptTransformationExec");

  /** The fields in which the operators of commands get Spark's own functions for its cache. */
  private static final Set<String> CACHE_CALLBACKS =
      Set.of("cacheTable", "invalidateCache", "refreshCache");

  private static final List<Set<String>> CLASSES =
      List.of(
          SparkClasses.USER_CODE_NODES,
          WITH_CODE_IN_AN_EXPRESSION,
          WITH_CODE_OF_A_CATALOG,
          WITH_SQL,
          WITH_CODE_OF_SPARK,
          WITHOUT_CODE,
          COMMANDS,
          WITH_CODE_OF_DELTA,
          OTHER_OPERATORS);

  @Test
  void eachNodeOfSparkThatMayHoldAFunctionIsClassified() {
    assertEquals(Set.of(), unclassified(SparkJars.SPARK));
  }

  @Test
  @EnabledIfEnvironmentVariable(named = SparkJars.LAKE_VARIABLE, matches = ".+")
  void eachNodeOfDeltaAndIcebergThatMayHoldAFunctionIsClassified() {
    assertEquals(Set.of(), unclassified(SparkJars.lake()));
  }

  @Test
  void theSearchFindsAllNodesThatAreKnownToRunUserCode() {
    SparkJars jars = SparkJars.SPARK;
    List<SparkJars.Node> known =
        nodesIn(jars).filter(node -> SparkClasses.USER_CODE_NODES.contains(node.name())).toList();
    assertTrue(known.size() > 20, known.size() + " nodes");
    assertEquals(List.of(), known.stream().filter(node -> !mayHoldCode(node, jars)).toList());
  }

  @Test
  void noNodeIsInTwoClasses() {
    List<String> names = CLASSES.stream().flatMap(Set::stream).sorted().toList();
    assertEquals(names.stream().distinct().toList(), names);
  }

  private static Set<String> unclassified(SparkJars jars) {
    return nodesIn(jars)
        .filter(node -> mayHoldCode(node, jars))
        .filter(node -> !isClassified(node.name()))
        // The checks see the logical node from which Spark plans an operator.
        .filter(node -> !isClassified(node.name().replaceFirst("Exec$", "")))
        .map(node -> node.name() + node.fields())
        .collect(Collectors.toCollection(TreeSet::new));
  }

  private static Stream<SparkJars.Node> nodesIn(SparkJars jars) {
    return Stream.of(LogicalPlan.class, SparkPlan.class, Expression.class)
        .flatMap(type -> jars.subclassesOf(type).stream());
  }

  private static boolean isClassified(String name) {
    return CLASSES.stream().anyMatch(names -> names.contains(name));
  }

  private static boolean mayHoldCode(SparkJars.Node node, SparkJars jars) {
    return NAMES_CODE.matcher(node.name()).find()
        || Stream.of(UserDefinedExpression.class, PythonFuncExpression.class, InvokeLike.class)
            .anyMatch(type -> jars.isA(node, type))
        || node.fields().stream()
            .filter(field -> !CACHE_CALLBACKS.contains(field.name()))
            .anyMatch(field -> HOLDS_CODE.matcher(field.type()).find());
  }
}
