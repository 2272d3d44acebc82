package org.libra.spark;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import java.util.SortedMap;
import java.util.TreeMap;
import org.apache.spark.sql.SaveMode;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.analysis.ResolvedIdentifier;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.expressions.Attribute;
import org.apache.spark.sql.catalyst.plans.logical.Command;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.WithCTE;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.CreateDataSourceTableAsSelectCommand;
import org.apache.spark.sql.execution.command.ExplainCommand;
import org.apache.spark.sql.execution.command.ExternalCommandExecutor;
import org.apache.spark.sql.execution.datasources.InsertIntoHadoopFsRelationCommand;
import scala.Option;
import scala.Product;
import scala.collection.immutable.Map$;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Makes statements of this server that replace, create or drop the same table run one after the other.
 *
 * <p>Plain INSERTs do not need this: {@link JobFolderCommitProtocol} keeps them apart. Those into partitions only wait
 * for statements that replace the whole table, because Spark then drops partitions from its catalog.
 */
final class TableTurns extends Rule<LogicalPlan> {
  /** Statements for a whole table, by the name of their plan: some classes are not on every class path. */
  private static final Set<String> FOR_WHOLE_TABLES =
      Set.of(
          "AlterTableRenameCommand",
          "CreateDataSourceTableAsSelectCommand",
          "CreateDataSourceTableCommand",
          "CreateHiveTableAsSelectCommand",
          "CreateTableCommand",
          "DropTable",
          "DropTableCommand",
          "TruncateTableCommand");

  /** Statements that change a table, and can run beside INSERTs and each other. */
  private static final Set<String> FOR_TABLES =
      Set.of(
          "AlterTableAddColumnsCommand",
          "AlterTableAddPartitionCommand",
          "AlterTableChangeColumnCommand",
          "AlterTableDropPartitionCommand",
          "AlterTableRenamePartitionCommand",
          "AlterTableSerDePropertiesCommand",
          "AlterTableSetLocationCommand",
          "AlterTableSetPropertiesCommand",
          "AlterTableUnsetPropertiesCommand",
          "LoadDataCommand",
          "RepairTableCommand");

  private final SparkSession session;

  TableTurns(SparkSession session) {
    this.session = session;
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    LogicalPlan statement = plan instanceof WithCTE with ? with.plan() : plan;
    if (!(statement instanceof Command) || TableTurn.isTaken()) {
      return plan;
    }
    List<TableIdentifier> changed = new ArrayList<>();
    SortedMap<String, Boolean> locks = locks(statement, changed);
    if (locks.isEmpty() || isExplained()) {
      return plan;
    }
    TableTurn turn = new TableTurn(session, plan, locks, changed);
    return new ExternalCommandExecutor(turn, plan.nodeName(), Map$.MODULE$.empty());
  }

  /** EXPLAIN plans a statement without running it, and has to show it as it is. */
  private static boolean isExplained() {
    String command = ExplainCommand.class.getName();
    return StackWalker.getInstance()
        .walk(frames -> frames.anyMatch(frame -> frame.getClassName().equals(command)));
  }

  /** The locks that a plan needs, by name; true for those that it must have alone. Adds the tables that it changes. */
  private SortedMap<String, Boolean> locks(LogicalPlan plan, List<TableIdentifier> changed) {
    SortedMap<String, Boolean> locks = new TreeMap<>();
    if (plan instanceof InsertIntoHadoopFsRelationCommand) {
      addInsert((InsertIntoHadoopFsRelationCommand) plan, locks);
      return locks;
    }
    String name = plan.getClass().getSimpleName();
    boolean isExclusive = FOR_WHOLE_TABLES.contains(name);
    if (FOR_TABLES.contains(name) || (isExclusive && !appends(plan))) {
      CollectionConverters.asJava(((Product) plan).productIterator())
          .forEachRemaining(element -> addTable(element, isExclusive, locks, changed));
    }
    return locks;
  }

  /** Partitions can be replaced at the same time if neither is in the other. */
  private void addInsert(InsertIntoHadoopFsRelationCommand insert, SortedMap<String, Boolean> locks) {
    boolean replaces = insert.mode() == SaveMode.Overwrite && !insert.dynamicPartitionOverwrite();
    if (insert.catalogTable().isEmpty() || (!replaces && insert.partitionColumns().isEmpty())) {
      return;
    }
    String name = name(insert.catalogTable().get().identifier());
    for (Attribute column : CollectionConverters.asJava(insert.partitionColumns())) {
      Option<String> value = insert.staticPartitions().get(column.name());
      if (!replaces || value.isEmpty()) {
        break;
      }
      locks.put(name, false);
      name += "/" + column.name() + "=" + value.get();
    }
    locks.put(name, replaces);
  }

  /** Whether {@code saveAsTable} adds rows to a table that exists. */
  private boolean appends(LogicalPlan plan) {
    if (!(plan instanceof CreateDataSourceTableAsSelectCommand)) {
      return false;
    }
    CreateDataSourceTableAsSelectCommand create = (CreateDataSourceTableAsSelectCommand) plan;
    return create.mode() == SaveMode.Append
        && session.sessionState().catalog().tableExists(create.table().identifier());
  }

  private void addTable(
      Object element,
      boolean isExclusive,
      SortedMap<String, Boolean> locks,
      List<TableIdentifier> changed) {
    TableIdentifier table = null;
    if (element instanceof CatalogTable) {
      table = ((CatalogTable) element).identifier();
    } else if (element instanceof TableIdentifier) {
      table = (TableIdentifier) element;
    } else if (element instanceof ResolvedIdentifier) {
      ResolvedIdentifier resolved = (ResolvedIdentifier) element;
      List<String> parts = new ArrayList<>(List.of(resolved.catalog().name()));
      parts.addAll(Arrays.asList(resolved.identifier().namespace()));
      parts.add(resolved.identifier().name());
      locks.put(name(parts), isExclusive);
      if (parts.size() == 3 && parts.get(0).equals("spark_catalog")) {
        table = new TableIdentifier(parts.get(2), Option.apply(parts.get(1)));
      }
    }
    if (table != null) {
      locks.put(name(table), isExclusive);
      changed.add(table);
    }
  }

  private String name(TableIdentifier table) {
    String schema = session.sessionState().catalog().getCurrentDatabase();
    return name(
        List.of(
            table.catalog().getOrElse(() -> "spark_catalog"),
            table.database().getOrElse(() -> schema),
            table.table()));
  }

  private static String name(List<String> parts) {
    return String.join(".", parts).toLowerCase(Locale.ROOT);
  }
}
