package org.libra.spark.write.conflicts;

import org.apache.spark.sql.catalyst.analysis.NoSuchTableException;
import org.apache.spark.sql.connector.catalog.StagedTable;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.libra.spark.compat.IcebergLog;
import org.libra.spark.compat.TableFormats;

/**
 * The Iceberg table that {@code CREATE} or {@code REPLACE TABLE … AS SELECT} has found at its
 * start.
 *
 * <p>Iceberg prepares the new metadata from that table, and later stores it without any check. It
 * would so undo a change of the properties, which include the owner, lose a new tag or the rows of
 * a branch, restore expired snapshots, or replace a table that another user has created meanwhile.
 */
public final class ReplacedTable {
  private final DataSourceV2Relation staged;
  private final String name;

  /** Null if there was no table. */
  private final IcebergLog start;

  /** {@code staged} is the target of the statement's nested write. */
  public ReplacedTable(DataSourceV2Relation staged) {
    this.staged = staged;
    start = IcebergLog.startOf((StagedTable) staged.table());
    IcebergLog present = start == null ? null : load();
    name = present == null ? staged.name() : present.tableName();
  }

  /** Returns the name that other writers know. A staged table's name can lack the catalog. */
  public String name() {
    return name;
  }

  /**
   * Throws a {@link WriteConflict} if the table was created or dropped, or has got a change that
   * the replacement must keep.
   *
   * @return the table's present state; null if there is still no table
   */
  public IcebergLog checkUnchanged() {
    IcebergLog present = load();
    if (present == null || start == null ? present != start : !present.mayBeReplacedLike(start)) {
      throw WriteConflict.of(staged.name(), null);
    }
    return present;
  }

  private IcebergLog load() {
    try {
      Table table = ((TableCatalog) staged.catalog().get()).loadTable(staged.identifier().get());
      return TableFormats.isIcebergTable(table) ? IcebergLog.ofTable(table) : null;
    } catch (NoSuchTableException missing) {
      return null;
    }
  }
}
