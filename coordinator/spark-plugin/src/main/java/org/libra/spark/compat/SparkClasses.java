package org.libra.spark.compat;

import java.util.Set;
import org.apache.spark.sql.execution.SparkPlan;

/**
 * Names of Spark classes. They are strings because some of the classes may be missing from the
 * class path.
 *
 * <p>If Spark renamed such a class, the plug-in would still compile, but would silently skip a
 * check or a lock. So a test checks that each name exists in Spark's jars. These are simple class
 * names, unless noted otherwise.
 */
public final class SparkClasses {
  /** The command of the DataFrame writer's {@code saveAsTable}. */
  public static final String SAVE_AS_TABLE_COMMAND = "SaveAsV1TableCommand";

  /** Commands that create a table. In append mode they may write to an existing one instead. */
  public static final Set<String> CREATE_TABLE_COMMANDS =
      Set.of(
          "CreateDataSourceTableAsSelectCommand",
          "CreateDataSourceTableCommand",
          "CreateHiveTableAsSelectCommand",
          "CreateTableCommand",
          SAVE_AS_TABLE_COMMAND);

  /**
   * Commands that alter, drop, load or truncate a table. They need an exclusive table lock, because
   * a concurrent INSERT relies on the partitions that it saw when it started.
   */
  public static final Set<String> CHANGE_TABLE_COMMANDS =
      Set.of(
          "AlterTableAddColumnsCommand",
          "AlterTableAddPartitionCommand",
          "AlterTableChangeColumnCommand",
          "AlterTableChangeColumnCommentsCommand",
          "AlterTableDropPartitionCommand",
          "AlterTableRenameCommand",
          "AlterTableRenamePartitionCommand",
          "AlterTableSerDePropertiesCommand",
          "AlterTableSetLocationCommand",
          "AlterTableSetPropertiesCommand",
          "AlterTableUnsetPropertiesCommand",
          "DropTable",
          "DropTableCommand",
          "LoadDataCommand",
          "RepairTableCommand",
          "TruncateTableCommand");

  /**
   * The class name of Spark's command for INSERT into a Hive table. This command commits into a
   * staging directory, and then moves the files itself.
   */
  public static final String HIVE_INSERT_COMMAND = "InsertIntoHiveTable";

  /**
   * The class name of Spark's command for INSERT OVERWRITE DIRECTORY in Hive format. This command
   * moves its output files itself, outside of the commit protocol.
   */
  public static final String HIVE_INSERT_DIRECTORY_COMMAND = "InsertIntoHiveDirCommand";

  /** Commands that change nothing before the commit of their files. */
  public static final Set<String> FILE_WRITE_COMMANDS =
      Set.of(
          "InsertIntoDataSourceDirCommand",
          "InsertIntoHadoopFsRelationCommand",
          HIVE_INSERT_COMMAND,
          HIVE_INSERT_DIRECTORY_COMMAND);

  /** Nodes and expressions that run user code. */
  public static final Set<String> USER_CODE_NODES =
      Set.of(
          "AppendColumns",
          "AppendColumnsWithObject",
          "CallMethodViaReflection",
          "CoGroup",
          "ComplexTypedAggregateExpression",
          "FlatMapGroupsWithState",
          "ForeachBatchSink",
          "ForeachWriterTable",
          "MapElements",
          "MapGroups",
          "MapPartitions",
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
          "UnresolvedPolymorphicPythonUDTF");

  /**
   * The leaves of plans that need no privilege. They have their rows in the plan, take them from a plan
   * that was checked, or only name the target of a command.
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

  /**
   * Plan nodes that write the output of a streaming query. Spark does not count them as commands.
   */
  public static final Set<String> STREAM_WRITE_NODES =
      Set.of("WriteToMicroBatchDataSource", "WriteToStream");

  /** Commands that make a function from a class in a jar. */
  public static final Set<String> CREATE_FUNCTION_COMMANDS =
      Set.of("CreateFunction", "CreateFunctionCommand");

  /** Commands that set the directory of a schema. Spark resolves it against the warehouse. */
  public static final Set<String> SCHEMA_LOCATION_COMMANDS =
      Set.of(
          "AlterDatabaseSetLocationCommand",
          "CreateDatabaseCommand",
          "CreateNamespace",
          "SetNamespaceLocation");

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
