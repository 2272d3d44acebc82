package org.libra.spark.write.conflicts;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import org.apache.spark.sql.catalyst.plans.logical.AppendData;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.OverwriteByExpression;
import org.apache.spark.sql.catalyst.plans.logical.OverwritePartitionsDynamic;
import org.apache.spark.sql.catalyst.plans.logical.V2WriteCommand;
import org.apache.spark.sql.connector.catalog.StagedTable;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.execution.columnar.InMemoryRelation;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2ScanRelation;
import org.apache.spark.sql.util.CaseInsensitiveStringMap;
import org.libra.spark.common.PlanRewrite;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.IcebergLog;
import org.libra.spark.compat.iceberg.IcebergReads;
import scala.jdk.javaapi.CollectionConverters;

/**
 * What an overwrite or an append has read of its own Iceberg table. There are two checks:
 *
 * <ul>
 *   <li>Write options make Iceberg validate the replaced rows. That check is part of the commit, so
 *       it also sees writers that take no lock. Iceberg has none for REPLACE TABLE and appends.
 *   <li>Under the commit's lock, {@link #checkUnchanged} validates the rows that were read.
 * </ul>
 *
 * @param snapshot the snapshot that the query reads; null if the table had none
 * @param filters Iceberg's filter expression of each scan
 */
public record SnapshotRead(String tableName, Long snapshot, List<Object> filters) {
  /** The write option that takes the snapshot from the analyzed plan to the optimized one. */
  private static final String SNAPSHOT_OPTION = "libra.read-snapshot";

  private static final String ISOLATION_OPTION = "isolation-level";
  private static final String VALIDATION_OPTION = "validate-from-snapshot-id";

  /** Adds the options to each write that reads its target. The plan is not optimized yet. */
  public static LogicalPlan addOptions(LogicalPlan plan) {
    List<LogicalPlan> commands = Plans.commands(plan);
    if (commands.stream().noneMatch(it -> targetOf(it) != null)) {
      return plan;
    }
    return plan.transformDown(
        new PlanRewrite<LogicalPlan>(
            node -> targetOf(node) == null ? node : withOptions(node, plan, commands.size() == 1)));
  }

  private static LogicalPlan withOptions(LogicalPlan write, LogicalPlan plan, boolean isAlone) {
    Table target = targetOf(write);
    List<Table> reads = new ArrayList<>();
    for (LogicalPlan node : Plans.allNodes(plan)) {
      if (node instanceof DataSourceV2Relation read && IcebergReads.follows(read.table(), target)) {
        if (IcebergReads.haveSameBranch(read.table(), target)) {
          reads.add(read.table());
        } else if (!(target instanceof StagedTable)) {
          // The snapshot of another branch is no ancestor of the one that the write replaces.
          reads.add(target);
        }
      }
    }
    if (reads.isEmpty()) {
      return write;
    }
    Table oldest = reads.stream().min(Comparator.comparing(IcebergReads::snapshotTimeMs)).get();
    Long snapshot = IcebergReads.snapshotId(oldest);
    DataSourceV2Relation relation = (DataSourceV2Relation) ((V2WriteCommand) write).table();
    Map<String, String> options = new HashMap<>(optionsOf(write));
    options.putAll(relation.options().asCaseSensitiveMap());
    // With several targets, the statement's own first commit would count as a change.
    if (isAlone) {
      options.put(SNAPSHOT_OPTION, Objects.toString(snapshot, ""));
    }
    boolean isChosenByUser = options.keySet().stream().anyMatch(ISOLATION_OPTION::equalsIgnoreCase);
    if (!isChosenByUser && !(target instanceof StagedTable) && !(write instanceof AppendData)) {
      options.put(ISOLATION_OPTION, "serializable");
      if (snapshot != null) {
        options.put(VALIDATION_OPTION, snapshot.toString());
      }
    }
    LogicalPlan changed = CaseClass.copy(write, "writeOptions", Plans.map(options));
    // If both the command and its table have options, Spark asserts that they are equal.
    return relation.options().isEmpty()
        ? changed
        : CaseClass.copy(
            changed,
            "table",
            CaseClass.copy(relation, "options", new CaseInsensitiveStringMap(options)));
  }

  /**
   * Returns the Iceberg table that a command overwrites or appends to; null for all other commands.
   */
  private static Table targetOf(LogicalPlan command) {
    return (command instanceof AppendData
                || command instanceof OverwriteByExpression
                || command instanceof OverwritePartitionsDynamic)
            && ((V2WriteCommand) command).table() instanceof DataSourceV2Relation relation
            && IcebergReads.isDataTable(relation.table())
        ? relation.table()
        : null;
  }

  private static Map<String, String> optionsOf(LogicalPlan write) {
    return CollectionConverters.asJava(
        write instanceof AppendData append
            ? append.writeOptions()
            : write instanceof OverwriteByExpression byExpression
                ? byExpression.writeOptions()
                : ((OverwritePartitionsDynamic) write).writeOptions());
  }

  /** Returns null unless the optimized command has read its target. */
  public static SnapshotRead of(LogicalPlan write) {
    Table target = targetOf(write);
    String snapshot = target == null ? null : optionsOf(write).get(SNAPSHOT_OPTION);
    if (snapshot == null) {
      return null;
    }
    List<Object> filters = new ArrayList<>();
    for (LogicalPlan node : Plans.allNodes(write)) {
      if (node instanceof DataSourceV2ScanRelation scan
          && IcebergReads.follows(scan.relation().table(), target)) {
        filters.add(IcebergReads.filterOf(scan.scan()));
      } else if (node instanceof InMemoryRelation cached
          && reads(cached.cacheBuilder().logicalPlan(), target)) {
        filters.add(IcebergReads.allRows());
      }
    }
    return new SnapshotRead(
        ((V2WriteCommand) write).table().name(),
        snapshot.isEmpty() ? null : Long.valueOf(snapshot),
        filters.isEmpty() ? List.of(IcebergReads.allRows()) : filters);
  }

  private static boolean reads(LogicalPlan plan, Table target) {
    return Plans.allNodes(plan).stream()
        .anyMatch(
            node ->
                node instanceof DataSourceV2Relation read
                    && IcebergReads.follows(read.table(), target));
  }

  /** Throws a {@link WriteConflict} if a later commit to the branch has changed the rows read. */
  public void checkUnchanged(IcebergLog present, String branch) {
    Long head = present.headOf(branch);
    if (Objects.equals(head, snapshot)) {
      return;
    }
    if (head == null) {
      throw WriteConflict.of(tableName, null);
    }
    try {
      filters.forEach(filter -> present.validateUnchanged(branch, snapshot, filter));
    } catch (RuntimeException error) {
      throw IcebergReads.isValidationError(error) ? WriteConflict.of(tableName, error) : error;
    }
  }

  /** Returns a {@link WriteConflict} if Iceberg's own validation has found one; else the error. */
  public RuntimeException explain(RuntimeException error, IcebergLog known, String branch) {
    return IcebergReads.isValidationError(error) && !Objects.equals(known.headOf(branch), snapshot)
        ? WriteConflict.of(tableName, error)
        : error;
  }
}
