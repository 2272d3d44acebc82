package org.libra.spark.catalog.system;

import java.io.IOException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Iterator;
import java.util.List;
import java.util.function.Function;
import java.util.function.Supplier;
import org.apache.spark.Partition;
import org.apache.spark.TaskContext;
import org.apache.spark.rdd.RDD;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.GenericInternalRow;
import org.apache.spark.sql.catalyst.expressions.UnsafeProjection;
import org.apache.spark.sql.catalyst.expressions.UnsafeRow;
import org.apache.spark.sql.catalyst.util.GenericArrayData;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DateType;
import org.apache.spark.sql.types.DoubleType;
import org.apache.spark.sql.types.IntegerType;
import org.apache.spark.sql.types.StructType;
import org.apache.spark.unsafe.types.UTF8String;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;
import org.libra.spark.common.operations.JobGate;
import org.libra.spark.common.operations.StoredRows;
import org.libra.spark.request.Caller;
import org.sparkproject.guava.collect.Iterators;
import scala.reflect.ClassTag;

/**
 * The rows of one scan. The driver fetches them when a job first needs the partitions, so EXPLAIN,
 * an analysis and a probe fetch nothing. Few rows travel with the task, and many go to the driver's
 * disk.
 */
final class FetchedRows extends RDD<InternalRow> {
  private static final long serialVersionUID = 1;

  private static final ClassTag<InternalRow> ROW = ClassTag.apply(InternalRow.class);

  private final transient SparkSession session;
  private final transient StructType columns;
  private final transient Supplier<Iterator<List<Object>>> source;
  private final transient Integer limit;

  /** The caller who has planned the scan. */
  private final transient Caller planner = Caller.current();

  /** The first rows. Null until they are fetched, and after they have gone to the disk. */
  private transient List<InternalRow> first;

  /** Fetches the rows that follow those in {@link #first}. */
  private transient Iterator<InternalRow> rest;

  /** An RDD of Spark with all rows. Null until they are fetched. */
  private transient volatile RDD<InternalRow> all;

  /** After a give-up, the normal plan must neither repeat a failed fetch nor continue it. */
  private transient Exception failure;

  FetchedRows(
      SparkSession session,
      StructType columns,
      Supplier<Iterator<List<Object>>> source,
      Integer limit) {
    super(session.sparkContext(), Plans.seq(List.of()), ROW);
    this.session = session;
    this.columns = columns;
    this.source = source;
    this.limit = limit;
  }

  synchronized boolean areFew() {
    return all == null ? fetch(this::fetchFirst) : first != null;
  }

  /** Returns whether the first rows are all. */
  private boolean fetchFirst(StoredRows stored) {
    if (first == null) {
      UnsafeProjection compact = UnsafeProjection.create(columns);
      Iterator<List<Object>> values =
          limit == null ? source.get() : Iterators.limit(source.get(), limit);
      rest = Iterators.transform(values, row -> compact.apply(toRow(row)).copy());
      first = new ArrayList<>();
      while (stored.hasRoomOnHeap() && rest.hasNext()) {
        UnsafeRow row = (UnsafeRow) rest.next();
        stored.addToHeap(row);
        first.add(row);
      }
    }
    if (!rest.hasNext()) {
      // The iterator still holds its last page, or the records of a catalog.
      rest = Collections.emptyIterator();
    }
    return !rest.hasNext();
  }

  private RDD<InternalRow> fetchAll(StoredRows stored) throws IOException {
    if (fetchFirst(stored)) {
      return context().parallelize(Plans.seq(first), 1, ROW);
    }
    Iterator<InternalRow> rows = Iterators.concat(first.iterator(), rest);
    first = null;
    rest = null;
    return stored.rddOf(stored.store(rows, columns));
  }

  /** A lazy checkpoint keeps the rows of its first reader, and its creator can read them then. */
  private void requirePlanner() {
    Caller reader = Caller.current();
    if (!reader.name().equals(planner.name())
        || reader.isAdmin() != planner.isAdmin()
        || reader.hasReadOnlyToken() != planner.hasReadOnlyToken()) {
      throw Errors.permissionDenied(
          "A lazy checkpoint of a system table must first be read by its creator, with the same"
              + " role.");
    }
  }

  private <T> T fetch(Function<StoredRows, T> step) {
    requirePlanner();
    JobGate.requireStatement();
    if (failure == null) {
      try {
        StoredRows stored = StoredRows.ofThread(context());
        return stored.inTurn(() -> session.withActive(() -> step.apply(stored)));
      } catch (Exception error) {
        failure = error;
      }
    }
    throw Errors.throwUnchecked(failure);
  }

  private synchronized RDD<InternalRow> allRows() {
    if (all == null) {
      all = fetch(stored -> Errors.orThrow(() -> fetchAll(stored)));
    }
    return all;
  }

  private InternalRow toRow(List<Object> values) {
    Object[] row = new Object[columns.size()];
    for (int i = 0; i < row.length; i++) {
      row[i] = toInternal(values.get(i), columns.fields()[i].dataType());
    }
    return new GenericInternalRow(row);
  }

  private static Object toInternal(Object value, DataType type) {
    if (value instanceof String text) {
      return UTF8String.fromString(text);
    } else if (value instanceof List<?> texts) {
      return new GenericArrayData(texts.stream().map(it -> toInternal(it, type)).toArray());
    } else if (!(value instanceof Number number)) {
      return value;
    } else if (type instanceof DoubleType) {
      return number.doubleValue();
    } else if (type instanceof IntegerType || type instanceof DateType) {
      return number.intValue();
    } else {
      return number.longValue();
    }
  }

  @Override
  public Partition[] getPartitions() {
    return allRows().partitions();
  }

  @Override
  public scala.collection.Iterator<InternalRow> compute(Partition partition, TaskContext task) {
    return allRows().iterator(partition, task);
  }

  /**
   * A task gets Spark's own RDD, because executors need not have the plug-in's classes. Before the
   * fetch, only closures that hold a whole plan are serialized, and those do not read the rows.
   */
  private Object writeReplace() {
    return all;
  }
}
