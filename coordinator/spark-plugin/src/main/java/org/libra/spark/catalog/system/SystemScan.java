package org.libra.spark.catalog.system;

import java.util.List;
import org.apache.spark.sql.SQLContext;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.expressions.NamedReference;
import org.apache.spark.sql.connector.expressions.SortDirection;
import org.apache.spark.sql.connector.expressions.SortOrder;
import org.apache.spark.sql.connector.expressions.filter.Predicate;
import org.apache.spark.sql.connector.read.Scan;
import org.apache.spark.sql.connector.read.SupportsPushDownLimit;
import org.apache.spark.sql.connector.read.SupportsPushDownRequiredColumns;
import org.apache.spark.sql.connector.read.SupportsPushDownTopN;
import org.apache.spark.sql.connector.read.SupportsPushDownV2Filters;
import org.apache.spark.sql.connector.read.V1Scan;
import org.apache.spark.sql.sources.BaseRelation;
import org.apache.spark.sql.sources.TableScan;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.catalog.system.RowSource.Selection;

/** Collects the columns, conditions and limit that Spark pushes down to one system table. */
final class SystemScan
    implements SupportsPushDownRequiredColumns,
        SupportsPushDownV2Filters,
        SupportsPushDownLimit,
        SupportsPushDownTopN,
        V1Scan {
  private final String table;
  private final RowSource source;
  private StructType columns;
  private List<Predicate> conditions = List.of();
  private Integer limit;

  /** Adaptive execution plans a scan several times. All its plans share the rows. */
  private SystemRelation relation;

  SystemScan(String table, StructType columns, RowSource source) {
    this.table = table;
    this.columns = columns;
    this.source = source;
  }

  @Override
  public void pruneColumns(StructType required) {
    columns = required;
  }

  /** Returns the conditions that Spark must still check. */
  @Override
  public Predicate[] pushPredicates(Predicate[] all) {
    conditions = List.of(all);
    return conditions.stream().filter(it -> !source.applies(it)).toArray(Predicate[]::new);
  }

  @Override
  public Predicate[] pushedPredicates() {
    return conditions.stream().filter(source::applies).toArray(Predicate[]::new);
  }

  /** Spark offers a limit only if it has no condition left to check. */
  @Override
  public boolean pushLimit(int rows) {
    limit = rows;
    return true;
  }

  @Override
  public boolean pushTopN(SortOrder[] orders, int rows) {
    return orders.length == 1
        && orders[0].direction() == SortDirection.DESCENDING
        && orders[0].expression() instanceof NamedReference column
        && source.descendsBy(column.describe())
        && pushLimit(rows);
  }

  /** Spark keeps its own sort and limit. */
  @Override
  public boolean isPartiallyPushed() {
    return true;
  }

  @Override
  public Scan build() {
    return this;
  }

  @Override
  public StructType readSchema() {
    return columns;
  }

  @Override
  @SuppressWarnings("unchecked")
  public synchronized <T extends BaseRelation & TableScan> T toV1TableScan(SQLContext context) {
    if (relation == null) {
      SparkSession session = (SparkSession) context.sparkSession();
      Selection selection = new Selection(List.of(columns.fieldNames()), conditions, limit);
      FetchedRows rows = new FetchedRows(session, columns, () -> source.rows(selection), limit);
      relation = new SystemRelation(table, columns, rows, session);
    }
    return (T) relation;
  }
}
