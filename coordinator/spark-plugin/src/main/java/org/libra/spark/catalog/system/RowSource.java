package org.libra.spark.catalog.system;

import java.util.Iterator;
import java.util.List;
import org.apache.spark.sql.connector.expressions.filter.Predicate;

/** Supplies the rows of one system table. It holds no user, because sessions share plans. */
public interface RowSource {
  /**
   * What a query needs of a table.
   *
   * @param conditions all conditions that Spark can describe, also those that it checks itself
   * @param limit no more rows than these are needed; null if all are
   */
  record Selection(List<String> columns, List<Predicate> conditions, Integer limit) {}

  /** Returns whether {@link #rows} has only rows that meet a condition. */
  default boolean applies(Predicate condition) {
    return false;
  }

  /** Returns whether the rows come in descending order of a column. */
  default boolean descendsBy(String column) {
    return false;
  }

  /**
   * Returns the rows that the user of this thread's statement may see. A value is null, a string, a
   * list of strings, a boolean or a number. Timestamps and dates are numbers, as in Spark's rows.
   */
  Iterator<List<Object>> rows(Selection selection);
}
