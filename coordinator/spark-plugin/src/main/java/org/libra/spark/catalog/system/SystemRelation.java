package org.libra.spark.catalog.system;

import org.apache.spark.rdd.RDD;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.SQLContext;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.RowDataSourceScanExec;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.sources.BaseRelation;
import org.apache.spark.sql.sources.TableScan;
import org.apache.spark.sql.types.StructType;

/** What the physical plan has for one scan of a system table. */
public final class SystemRelation extends BaseRelation implements TableScan {
  private final String table;
  private final StructType columns;
  private final FetchedRows rows;
  private final SparkSession session;

  SystemRelation(String table, StructType columns, FetchedRows rows, SparkSession session) {
    this.table = table;
    this.columns = columns;
    this.rows = rows;
    this.session = session;
  }

  /** Returns the relation that an operator scans; null if the operator reads no system table. */
  public static SystemRelation of(SparkPlan operator) {
    return operator instanceof RowDataSourceScanExec scan
            && scan.relation() instanceof SystemRelation relation
        ? relation
        : null;
  }

  /** Fetches the first rows, and returns whether these are all. They can travel with one task. */
  public boolean hasFewRows() {
    return rows.areFew();
  }

  @Override
  public SQLContext sqlContext() {
    return session.sqlContext();
  }

  @Override
  public StructType schema() {
    return columns;
  }

  /** Tells Spark that {@link #buildScan} has its internal rows. */
  @Override
  public boolean needConversion() {
    return false;
  }

  @Override
  @SuppressWarnings("unchecked")
  public RDD<Row> buildScan() {
    return (RDD<Row>) (RDD<?>) rows;
  }

  @Override
  public String toString() {
    return table;
  }
}
