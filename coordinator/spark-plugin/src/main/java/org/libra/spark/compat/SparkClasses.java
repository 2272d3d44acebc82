package org.libra.spark.compat;

import java.util.Set;
import org.apache.spark.sql.execution.SparkPlan;

/**
 * Names of Spark classes. They are strings because some of the classes may be missing from the
 * class path.
 *
 * <p>If Spark renamed such a class, the plug-in would still compile, but would silently skip a
 * check or a lock. So a test checks that each name exists in Spark's jars. These are simple class
 * names, unless stated otherwise.
 */
public final class SparkClasses {

  /**
   * Nodes, expressions, sources and sinks that run user code. {@code UserCodeNodesTest} finds the
   * candidates in Spark's jars.
   */
  public static final Set<String> USER_CODE_NODES =
      Set.of(
          "AppendColumns",
          "AppendColumnsWithObject",
          "CallMethodViaReflection",
          "CoGroup",
          "ComplexTypedAggregateExpression",
          "ExternalUserDefinedFunction",
          "FlatMapGroupsInR",
          "FlatMapGroupsInRWithArrow",
          "FlatMapGroupsWithState",
          "ForeachBatchSink",
          "ForeachWriterTable",
          "MapElements",
          "MapGroups",
          "MapPartitions",
          "MapPartitionsExternalUDF",
          "MapPartitionsInR",
          "MapPartitionsInRWithArrow",
          "PythonTable",
          "PythonUDAF",
          "PythonUDF",
          "PythonUDTF",
          "ScalaAggregator",
          "ScalaUDAF",
          "ScalaUDF",
          "ScriptTransformation",
          "SimpleTypedAggregateExpression",
          "TransformWithState",
          "TryReflect",
          "TypedFilter",
          "UnresolvedPolymorphicPythonUDTF",
          "UserDefinedGenerator");

  /**
   * The leaves of plans that need no privilege. They have their rows in the plan, take them from a
   * plan that was checked, or only name the target of a command.
   */
  public static final Set<String> LEAVES_WITHOUT_STORED_DATA =
      Set.of(
          "CTERelationRef",
          "CommandResult",
          "DummyExpressionHolder",
          "EmptyRelation",
          "ExternalRDD",
          "LocalRelation",
          "LogicalRDD",
          "MemoryPlan",
          "OffsetHolder",
          "OneRowRelation",
          "PythonWorkerLogs",
          "Range",
          "ResolvedIdentifier",
          "ResolvedInlineTable",
          "ResolvedNamespace",
          "ResolvedNonPersistentFunc",
          "ResolvedPersistentFunc",
          "ResolvedProcedure",
          "ResolvedTempView",
          "Transpose",
          "UnionLoopRef");

  /** Built-in sources and sinks that touch no stored data, and so need no privileges. */
  public static final Set<String> SOURCES_WITHOUT_STORED_DATA =
      Set.of(
          "ConsoleTable$", "MemorySink", "NoopTable$", "RatePerMicroBatchTable", "RateStreamTable");

  /** The class name prefix of all plan nodes that read a stream. */
  public static final String STREAM_SOURCE_PREFIX = "Streaming";

  /** Exceptions that a catalog throws when a table or its schema does not exist. */
  public static final Set<String> NOT_FOUND_ERRORS =
      Set.of(
          "NoSuchDatabaseException",
          "NoSuchNamespaceException",
          "NoSuchTableException",
          "NoSuchViewException");

  /**
   * Plan nodes that refer to their input columns explicitly. Their result does not change when an
   * input table gets another column.
   */
  public static final Set<String> NODES_WITH_EXPLICIT_INPUT_COLUMNS =
      Set.of(
          "Aggregate",
          "Filter",
          "Generate",
          "GlobalLimit",
          "Join",
          "LocalLimit",
          "Project",
          "Sort",
          "SubqueryAlias",
          "Window");

  /** The full names of the committers whose jobs share the directory {@code _temporary}. */
  public static final Set<String> FILE_COMMITTERS =
      Set.of(
          "org.apache.hadoop.mapreduce.lib.output.FileOutputCommitter",
          "org.apache.parquet.hadoop.ParquetOutputCommitter");

  static final String SCRIPT = "CompoundBody";

  /**
   * A substring of the class name of the EXECUTE IMMEDIATE node. The full name differs between
   * Spark versions.
   */
  static final String EXECUTE_IMMEDIATE_PART = "ExecuteImmediate";

  static final String HIVE_FUNCTION = "HiveFunctionWrapper";

  /** The full name of the class of Spark's catalog, if its tables are in a Hive metastore. */
  public static final String HIVE_CATALOG = "org.apache.spark.sql.hive.HiveExternalCatalog";

  /** The full name of the main class of Hive's metastore. */
  static final String METASTORE = "org.apache.hadoop.hive.metastore.HiveMetaStore";

  private SparkClasses() {}

  /** Returns whether the class is part of Spark or Scala, and not of a table format or a user. */
  public static boolean isBuiltIn(Class<?> type) {
    String name = type.getName();
    return name.startsWith("scala.")
        || (name.startsWith("org.apache.spark.") && !name.startsWith(TableFormats.DELTA));
  }

  /** Returns whether an operator is from Spark's own jar. Extensions also use Spark's packages. */
  public static boolean isOperatorOfSpark(SparkPlan operator) {
    return operator.getClass().getProtectionDomain() == SparkPlan.class.getProtectionDomain()
        && isBuiltIn(operator.getClass());
  }

  /** Returns whether a node, expression, source or sink runs user code. */
  public static boolean isUserCode(Object node) {
    return USER_CODE_NODES.contains(node.getClass().getSimpleName());
  }

  /** Returns whether a node with this name is a script or an EXECUTE IMMEDIATE. */
  public static boolean isScriptOrExecuteImmediate(String node) {
    return node.equals(SCRIPT) || node.contains(EXECUTE_IMMEDIATE_PART);
  }

  /**
   * Returns whether instances of this class are pure plan data, without process-specific state, so
   * that their fields can be hashed.
   */
  public static boolean isHashablePlanClass(Class<?> type) {
    String name = type.getName();
    return name.startsWith("scala.Tuple")
        || name.endsWith(HIVE_FUNCTION)
        || (name.startsWith("org.apache.spark.sql.catalyst.") && !name.contains(".encoders."));
  }

  /** Runs Hive's metastore in this thread, with the given command-line arguments. */
  public static void runMetastore(String[] arguments) throws ReflectiveOperationException {
    Class.forName(METASTORE).getMethod("main", String[].class).invoke(null, (Object) arguments);
  }
}
