package org.libra.spark.smallqueries.task;

import java.io.Serializable;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.execution.datasources.PartitionedFile;
import org.apache.spark.sql.sources.Filter;
import scala.Function1;
import scala.collection.Iterator;
import scala.runtime.AbstractFunction1;

/**
 * Reads files with a shared Parquet reader, and with the filter of one scan.
 *
 * <p>Spark's reader takes its filters when it is built, but looks at them only when it opens a
 * file. So it is built with an array of one filter, and this class replaces that filter. Each task
 * has its own deserialized copy of reader and array, so no other task sees the change.
 */
public final class FilteredReader extends AbstractFunction1<PartitionedFile, Iterator<InternalRow>>
    implements Serializable {
  private static final long serialVersionUID = 1;

  private final Function1<PartitionedFile, Iterator<InternalRow>> reader;
  private final Filter[] filtersOfReader;
  private final Filter filter;

  public FilteredReader(
      Function1<PartitionedFile, Iterator<InternalRow>> reader,
      Filter[] filtersOfReader,
      Filter filter) {
    this.reader = reader;
    this.filtersOfReader = filtersOfReader;
    this.filter = filter;
  }

  @Override
  public Iterator<InternalRow> apply(PartitionedFile file) {
    filtersOfReader[0] = filter;
    return reader.apply(file);
  }
}
