package org.libra.spark.catalog.system;

import java.util.Map;
import java.util.Set;
import java.util.stream.Stream;
import org.apache.spark.sql.catalyst.analysis.ResolvedTable;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.connector.catalog.Column;
import org.apache.spark.sql.connector.catalog.SupportsRead;
import org.apache.spark.sql.connector.catalog.TableCapability;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.connector.read.ScanBuilder;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.util.CaseInsensitiveStringMap;

/**
 * A table of {@code information_schema} or {@code libra.system}. It needs no privilege, because
 * each reader gets only their own rows. Two objects are never equal.
 */
public final class SystemTable implements SupportsRead {
  private final String catalog;
  private final Definition definition;
  private final RowSource source;

  /** The scan that all readers of this object share; null if each reader has its own. */
  private final SystemScan sharedScan;

  public SystemTable(String catalog, Definition definition, RowSource source) {
    this(catalog, definition, source, null);
  }

  private SystemTable(
      String catalog, Definition definition, RowSource source, SystemScan sharedScan) {
    this.sharedScan = sharedScan;
    this.catalog = catalog;
    this.definition = definition;
    this.source = source;
  }

  /** Returns whether a leaf of an analyzed plan reads or describes a system table. */
  public static boolean isIn(LogicalPlan leaf) {
    return (leaf instanceof DataSourceV2Relation read && read.table() instanceof SystemTable)
        || (leaf instanceof ResolvedTable described && described.table() instanceof SystemTable);
  }

  /** Returns the same table as another object. */
  public SystemTable copy() {
    return new SystemTable(catalog, definition, source);
  }

  /** Returns a {@link #copy} whose scans share one fetch of all rows and columns. */
  SystemTable copyWithSharedScan() {
    return new SystemTable(catalog, definition, source, newScan());
  }

  private SystemScan newScan() {
    return new SystemScan(name(), definition.columns(), source);
  }

  @Override
  public String name() {
    return String.join(".", catalog, definition.schema(), definition.name());
  }

  @Override
  public Column[] columns() {
    return Stream.of(definition.columns().fields())
        .map(it -> Column.create(it.name(), it.dataType(), true, it.getComment().get(), null))
        .toArray(Column[]::new);
  }

  @Override
  public Map<String, String> properties() {
    return Map.of(TableCatalog.PROP_COMMENT, definition.comment());
  }

  @Override
  public Set<TableCapability> capabilities() {
    return Set.of(TableCapability.BATCH_READ);
  }

  @Override
  public ScanBuilder newScanBuilder(CaseInsensitiveStringMap options) {
    // Spark pushes nothing down to a plain builder, so no reader changes the shared scan.
    return sharedScan == null ? newScan() : () -> sharedScan;
  }

  @Override
  public String toString() {
    return name();
  }
}
