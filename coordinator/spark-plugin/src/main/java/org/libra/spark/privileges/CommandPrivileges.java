package org.libra.spark.privileges;

import java.util.List;
import java.util.Map;
import java.util.Set;
import org.libra.spark.grants.Privilege;

/**
 * Maps each Spark, Delta and Iceberg command to the privilege required on its target. Only
 * administrators may run a command that is not listed here. A test compares the lists with the
 * commands in those projects' jars.
 */
public final class CommandPrivileges {
  /**
   * Commands that need no privilege, because they only affect the session or show public information.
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

  private static final Map<Privilege, Set<String>> OF_ICEBERG =
      Map.of(
          Privilege.CREATE,
          Set.of("CreateIcebergView"),
          Privilege.OWN,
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

  private static final Map<Privilege, Set<String>> OF_DELTA =
      Map.of(
          Privilege.SELECT,
          Set.of(
              "CloneTableCommand",
              "DescribeDeltaDetailCommand",
              "DescribeDeltaHistoryCommand",
              "ShowDeltaPartitionsCommand",
              "ShowDeltaTableColumnsCommand"),
          Privilege.MODIFY,
          Set.of(
              "DeleteCommand",
              "DeltaDynamicPartitionOverwriteCommand",
              "DeltaInsertReplaceOnOrUsingCommand",
              "DeltaMergeInto",
              "MergeIntoCommand",
              "TruncateDeltaTableCommand",
              "UpdateCommand"),
          Privilege.CREATE,
          Set.of("CreateDeltaTableCommand"),
          Privilege.OWN,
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

  private static final Map<Privilege, Set<String>> BY_PRIVILEGE =
      Map.of(
          Privilege.SELECT, SELECT,
          Privilege.MODIFY, MODIFY,
          Privilege.CREATE, CREATE,
          Privilege.OWN, OWN,
          Privilege.PATH, PATH,
          Privilege.CODE, CODE);

  /** Commands whose query is a text. Spark analyzes it only while the command runs. */
  private static final Set<String> WITH_QUERY_AS_TEXT =
      Set.of("CreateMetricViewCommand", "CreateSQLFunctionCommand");

  private CommandPrivileges() {}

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

  /** Returns the privilege that the command needs; null if the command needs none or is unknown. */
  public static Privilege of(String command) {
    for (Map<Privilege, Set<String>> commands : List.of(BY_PRIVILEGE, OF_DELTA, OF_ICEBERG)) {
      for (Map.Entry<Privilege, Set<String>> entry : commands.entrySet()) {
        if (entry.getValue().contains(command)) {
          return entry.getKey();
        }
      }
    }
    return null;
  }
}
