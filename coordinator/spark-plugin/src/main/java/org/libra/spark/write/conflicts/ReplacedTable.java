package org.libra.spark.write.conflicts;

import java.util.List;
import java.util.Objects;
import org.apache.spark.sql.catalyst.analysis.NoSuchTableException;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.libra.spark.compat.IcebergLog;
import org.libra.spark.compat.TableFormats;

/**
 * The Iceberg table that {@code REPLACE TABLE … AS SELECT} has found at its start.
 *
 * <p>Iceberg prepares the new metadata from that table, and later stores it without any check. It
 * would so undo a change of the properties, which include the owner, or replace a table that
 * another user has created meanwhile.
 */
public final class ReplacedTable {
  private final DataSourceV2Relation staged;
  private final String name;

  /** The id and the properties of the table; null if there was no table. */
  private final List<Object> definition;

  /** Loads the table. {@code staged} is the target of the statement's nested write. */
  public ReplacedTable(DataSourceV2Relation staged) {
    this.staged = staged;
    IcebergLog log = load();
    name = log == null ? staged.name() : log.tableName();
    definition = definitionOf(log);
  }

  /** Returns the name that other writers know. A staged table's name can lack the catalog. */
  public String name() {
    return name;
  }

  /**
   * Throws a {@link WriteConflict} if the table was created, dropped or given other properties.
   *
   * @return the table's present state; null if there is still no table
   */
  public IcebergLog checkUnchanged() {
    IcebergLog present = load();
    if (!Objects.equals(definitionOf(present), definition)) {
      throw WriteConflict.of(staged.name(), null);
    }
    return present;
  }

  private static List<Object> definitionOf(IcebergLog log) {
    return log == null ? null : List.of(String.valueOf(log.uuid()), log.properties());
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
