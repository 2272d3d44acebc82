package org.libra.spark.rights;

import java.util.List;
import java.util.Map;
import java.util.Set;
import org.libra.spark.grants.Right;

/**
 * Maps each Spark, Delta and Iceberg command to the right required on its target. Only
 * administrators may run a command that is not listed here. A test compares the lists with the
 * commands in those projects' jars.
 */
public final class CommandRights {
  /**
   * Commands that need no right, because they only affect the session or show public information.
   * Queries inside them are still checked.
   */
  private static final Set<String> FREE =
      Set.of(
          "CacheTableAsSelect",
          "ClearCacheCommand",
          "CloseCursor",
          "CompoundBody",
          "CreateTempViewUsing",
          "CreateVariable",
          "DeclareCursor",
          "DescribeDatabaseCommand",
          "DescribeFunction",
          "DescribeFunctionCommand",
          "DescribeNamespace",
          "DescribeProcedureCommand",
          "DescribeQueryCommand",
          "DropTempViewCommand",
          "DropVariable",
          "ExplainCommand",
          "FetchCursor",
          "ListArchivesCommand",
          "ListFilesCommand",
          "ListJarsCommand",
          "NoopCommand",
          "OpenCursor",
          "RefreshFunction",
          "RefreshFunctionCommand",
          "RefreshResource",
          "ResetCommand",
          "SetCatalogAndNamespace",
          "SetCatalogCommand",
          "SetCommand",
          "SetNamespaceCommand",
          "SetPathCommand",
          "SetVariable",
          "ShowCatalogsCommand",
          "ShowCollationsCommand",
          "ShowCurrentNamespaceCommand",
          "ShowFunctions",
          "ShowFunctionsCommand",
          "ShowIcebergViews",
          "ShowNamespacesCommand",
          "ShowProceduresCommand",
          "ShowTables",
          "ShowTablesCommand",
          "ShowTablesExtended",
          "ShowViews",
          "ShowViewsCommand",
          "StreamingExplainCommand",
          "UncacheTable");

  private static final Set<String> SELECT =
      Set.of(
          "CacheTable",
          "DescribeColumn",
          "DescribeColumnCommand",
          "DescribeRelation",
          "DescribeRelationJsonCommand",
          "DescribeTableCommand",
          "DescribeTablePartition",
          "RefreshTable",
          "RefreshTableCommand",
          "ShowColumns",
          "ShowColumnsCommand",
          "ShowCreateTable",
          "ShowCreateTableAsSerdeCommand",
          "ShowCreateTableCommand",
          "ShowPartitions",
          "ShowPartitionsCommand",
          "ShowPartitionsJsonCommand",
          "ShowTablePartition",
          "ShowTableProperties",
          "ShowTablePropertiesCommand",
          "ShowTablesJsonCommand");

  private static final Set<String> MODIFY =
      Set.of(
          "AnalyzeColumn",
          "AnalyzeColumnCommand",
          "AnalyzePartitionCommand",
          "AnalyzeTable",
          "AnalyzeTableCommand",
          "AnalyzeTables",
          "AnalyzeTablesCommand",
          "AppendData",
          "DeleteFromTable",
          "DeleteFromTableWithFilters",
          "InsertIntoDataSourceCommand",
          "InsertIntoHadoopFsRelationCommand",
          "InsertIntoHiveTable",
          "InsertIntoStatement",
          "InsertOnlyMerge",
          "LoadData",
          "LoadDataCommand",
          "MergeIntoTable",
          "OverwriteByExpression",
          "OverwritePartitionsDynamic",
          "ReplaceData",
          "TruncatePartition",
          "TruncateTable",
          "TruncateTableCommand",
          "UpdateTable",
          "WriteDelta",
          "WriteToMicroBatchDataSource",
          "WriteToStream");

  private static final Set<String> CREATE =
      Set.of(
          "CreateDataSourceTableAsSelectCommand",
          "CreateDataSourceTableCommand",
          "CreateDatabaseCommand",
          "CreateFunction",
          "CreateFunctionCommand",
          "CreateHiveTableAsSelectCommand",
          "CreateMaterializedViewAsSelect",
          "CreateMetricView",
          "CreateMetricViewCommand",
          "CreateNamespace",
          "CreateSQLFunctionCommand",
          "CreateStreamingTable",
          "CreateStreamingTableAsSelect",
          "CreateStreamingTableAutoCdc",
          "CreateTable",
          "CreateTableAsSelect",
          "CreateTableCommand",
          "CreateTableLike",
          "CreateTableLikeCommand",
          "CreateUserDefinedFunction",
          "CreateView",
          "CreateViewCommand",
          "ReplaceTable",
          "ReplaceTableAsSelect",
          "SaveAsV1TableCommand");

  private static final Set<String> OWN =
      Set.of(
          "AddCheckConstraint",
          "AddColumns",
          "AddConstraint",
          "AddPartitions",
          "AlterColumns",
          "AlterDatabasePropertiesCommand",
          "AlterDatabaseSetLocationCommand",
          "AlterTableAddColumnsCommand",
          "AlterTableAddPartitionCommand",
          "AlterTableChangeColumnCommand",
          "AlterTableChangeColumnCommentsCommand",
          "AlterTableClusterBy",
          "AlterTableCollation",
          "AlterTableDropPartitionCommand",
          "AlterTableRenameCommand",
          "AlterTableRenamePartitionCommand",
          "AlterTableSerDePropertiesCommand",
          "AlterTableSetLocationCommand",
          "AlterTableSetPropertiesCommand",
          "AlterTableUnsetPropertiesCommand",
          "AlterViewAs",
          "AlterViewAsCommand",
          "AlterViewSchemaBinding",
          "AlterViewSchemaBindingCommand",
          "CommentOnNamespace",
          "CommentOnTable",
          "CreateIndex",
          "DropColumns",
          "DropConstraint",
          "DropDatabaseCommand",
          "DropFunction",
          "DropFunctionCommand",
          "DropIndex",
          "DropNamespace",
          "DropPartitions",
          "DropTable",
          "DropTableCommand",
          "DropView",
          "RecoverPartitions",
          "RenameColumn",
          "RenamePartitions",
          "RenameTable",
          "RepairTable",
          "RepairTableCommand",
          "ReplaceColumns",
          "SetNamespaceCollationCommand",
          "SetNamespaceLocation",
          "SetNamespaceProperties",
          "SetTableLocation",
          "SetTableProperties",
          "SetTableSerDeProperties",
          "SetViewProperties",
          "UnsetNamespacePropertiesCommand",
          "UnsetTableProperties",
          "UnsetViewProperties");

  private static final Map<Right, Set<String>> OF_ICEBERG =
      Map.of(
          Right.CREATE,
          Set.of("CreateIcebergView"),
          Right.OWN,
          Set.of(
              "AddPartitionField",
              "CreateOrReplaceBranch",
              "CreateOrReplaceTag",
              "DropBranch",
              "DropIcebergView",
              "DropIdentifierFields",
              "DropPartitionField",
              "DropTag",
              "ReplacePartitionField",
              "SetIdentifierFields",
              "SetWriteDistributionAndOrdering"));

  private static final Map<Right, Set<String>> OF_DELTA =
      Map.of(
          Right.SELECT,
          Set.of(
              "CloneTableCommand",
              "DescribeDeltaDetailCommand",
              "DescribeDeltaHistoryCommand",
              "ShowDeltaPartitionsCommand",
              "ShowDeltaTableColumnsCommand"),
          Right.MODIFY,
          Set.of(
              "DeleteCommand",
              "DeltaDynamicPartitionOverwriteCommand",
              "DeltaInsertReplaceOnOrUsingCommand",
              "DeltaMergeInto",
              "MergeIntoCommand",
              "TruncateDeltaTableCommand",
              "UpdateCommand"),
          Right.CREATE,
          Set.of("CreateDeltaTableCommand"),
          Right.OWN,
          Set.of(
              "AlterColumnSyncIdentity",
              "AlterTableAddConstraint",
              "AlterTableDropConstraint",
              "AlterTableDropFeature",
              "ConvertToDeltaCommand",
              "DeltaGenerateCommand",
              "DeltaReorgTable",
              "DeltaReorgTableCommand",
              "OptimizeTableCommand",
              "RestoreTableCommand",
              "VacuumTableCommand"));

  /** Commands that write to a path. */
  private static final Set<String> PATH =
      Set.of(
          "InsertIntoDataSourceDirCommand",
          "InsertIntoHiveDirCommand",
          "SaveIntoDataSourceCommand");

  private static final Set<String> CODE =
      Set.of(
          "AddArchivesCommand",
          "AddFilesCommand",
          "AddJarsCommand",
          "CreateFlowCommand",
          "ExternalCommandExecutor");

  private static final Map<Right, Set<String>> BY_RIGHT =
      Map.of(
          Right.SELECT, SELECT,
          Right.MODIFY, MODIFY,
          Right.CREATE, CREATE,
          Right.OWN, OWN,
          Right.PATH, PATH,
          Right.CODE, CODE);

  /** Commands whose query is a text. Spark analyzes it only while the command runs. */
  private static final Set<String> WITH_QUERY_AS_TEXT =
      Set.of("CreateMetricViewCommand", "CreateSQLFunctionCommand");

  private CommandRights() {}

  /**
   * Returns whether the check of a command covers all plans that the command analyzes and runs.
   * Otherwise each of these plans is checked by itself.
   */
  static boolean coversInnerPlans(String command) {
    return of(command) != null && !WITH_QUERY_AS_TEXT.contains(command);
  }

  /** Returns whether any user may run the command, whatever its target. */
  static boolean isFree(String command) {
    return FREE.contains(command);
  }

  /** Returns the right that the command needs; null if the command needs none or is unknown. */
  public static Right of(String command) {
    for (Map<Right, Set<String>> commands : List.of(BY_RIGHT, OF_DELTA, OF_ICEBERG)) {
      for (Map.Entry<Right, Set<String>> entry : commands.entrySet()) {
        if (entry.getValue().contains(command)) {
          return entry.getKey();
        }
      }
    }
    return null;
  }
}
