package org.libra.spark.compat;

import java.util.Set;

/**
 * Classes of Spark that the plug-in knows only by name, because some of them are not on every class
 * path.
 *
 * <p>The compiler cannot see that Spark has renamed such a class, and the plug-in would then skip a
 * check or a lock in silence. So a test finds each name of this class in Spark's jars. Names have
 * no package, unless the comment says so.
 */
public final class SparkClasses {
  /** Commands that create a table, unless their mode lets them add rows to one that exists. */
  public static final Set<String> CREATE_TABLE =
      Set.of(
          "CreateDataSourceTableAsSelectCommand",
          "CreateDataSourceTableCommand",
          "CreateHiveTableAsSelectCommand",
          "CreateTableCommand",
          "SaveAsV1TableCommand");

  /** Other commands that need an exclusive lock on their table. */
  public static final Set<String> EXCLUSIVE_TABLE_CHANGES =
      Set.of("AlterTableRenameCommand", "DropTable", "DropTableCommand", "TruncateTableCommand");

  /** Commands that change a table, and can run beside INSERTs and each other. */
  public static final Set<String> SHARED_TABLE_CHANGES =
      Set.of(
          "AlterTableAddColumnsCommand",
          "AlterTableAddPartitionCommand",
          "AlterTableChangeColumnCommand",
          "AlterTableChangeColumnCommentsCommand",
          "AlterTableDropPartitionCommand",
          "AlterTableRenamePartitionCommand",
          "AlterTableSerDePropertiesCommand",
          "AlterTableSetLocationCommand",
          "AlterTableSetPropertiesCommand",
          "AlterTableUnsetPropertiesCommand",
          "LoadDataCommand",
          "RepairTableCommand");

  /**
   * Hive's writer for tables. It commits into a staging folder, and then moves the files itself.
   */
  public static final String HIVE_INSERT = "InsertIntoHiveTable";

  /** Hive's writer for folders. It works like {@link #HIVE_INSERT}. */
  public static final String HIVE_INSERT_DIRECTORY = "InsertIntoHiveDirCommand";

  /** Nodes and expressions that run code of a user. */
  public static final Set<String> USER_CODE =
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

  /** Sources and sinks that hold no data of any user. */
  public static final Set<String> SOURCES_WITHOUT_DATA =
      Set.of(
          "ConsoleTable$", "MemorySink", "NoopTable$", "RatePerMicroBatchTable", "RateStreamTable");

  /** Writes of streaming queries. Spark does not count them as commands. */
  public static final Set<String> STREAM_WRITES =
      Set.of("WriteToMicroBatchDataSource", "WriteToStream");

  /** Commands that make a function from a class in a jar. */
  public static final Set<String> CREATE_FUNCTION_FROM_JAR =
      Set.of("CreateFunction", "CreateFunctionCommand");

  /** The start of the names of all nodes that read a stream. */
  public static final String STREAM_SOURCE_PREFIX = "Streaming";

  /** Errors with which a catalog says that a table or its schema does not exist. */
  public static final Set<String> NOT_FOUND_ERRORS =
      Set.of("NoSuchDatabaseException", "NoSuchNamespaceException", "NoSuchTableException");

  /**
   * Nodes that name each column that they use. A new column of a table below them does not change
   * them.
   */
  public static final Set<String> NODES_WITH_NAMED_COLUMNS =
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

  /** The full names of the committers whose jobs share the folder {@code _temporary}. */
  public static final Set<String> FILE_COMMITTERS =
      Set.of(
          "org.apache.hadoop.mapreduce.lib.output.FileOutputCommitter",
          "org.apache.parquet.hadoop.ParquetOutputCommitter");

  static final String SCRIPT = "CompoundBody";

  /** Versions of Spark have different nodes for EXECUTE IMMEDIATE. All their names contain this. */
  static final String EXECUTE_IMMEDIATE_PART = "ExecuteImmediate";

  static final String HIVE_FUNCTION = "HiveFunctionWrapper";

  /** The full name of the main class of Hive's metastore. */
  static final String METASTORE = "org.apache.hadoop.hive.metastore.HiveMetaStore";

  private SparkClasses() {}

  /** Returns whether a node with this name is a script or an EXECUTE IMMEDIATE. */
  public static boolean runsOtherStatements(String node) {
    return node.equals(SCRIPT) || node.contains(EXECUTE_IMMEDIATE_PART);
  }

  /** Returns whether objects of this class only describe a plan, and hold no state of a process. */
  public static boolean isPartOfPlans(Class<?> type) {
    String name = type.getName();
    return name.startsWith("scala.Tuple")
        || name.endsWith(HIVE_FUNCTION)
        || (name.startsWith("org.apache.spark.sql.catalyst.") && !name.contains(".encoders."));
  }

  /** Runs Hive's metastore in this thread, with the arguments of its command line. */
  public static void runMetastore(String[] arguments) throws ReflectiveOperationException {
    Class.forName(METASTORE).getMethod("main", String[].class).invoke(null, (Object) arguments);
  }
}
