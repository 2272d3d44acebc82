package org.libra.spark.catalog.system;

import java.util.ArrayList;
import java.util.Iterator;
import java.util.List;
import java.util.concurrent.Callable;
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

  private static final long MAX_BYTES_IN_TASK = 2 << 20;
  private static final ClassTag<InternalRow> ROW = ClassTag.apply(InternalRow.class);

  private final transient SparkSession session;
  private final transient StructType columns;
  private final transient Supplier<Iterator<List<Object>>> source;
  private final transient Integer limit;

  /** The caller who has planned the scan. */
  private final transient Caller planner = Caller.current();

  /** The first rows. Null until they are fetched. */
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

  boolean areFew() {
    return fetch(this::fetchFirst);
  }

  /** Returns whether the first rows are all. */
  private boolean fetchFirst() {
    if (first == null) {
      UnsafeProjection compact = UnsafeProjection.create(columns);
      Iterator<List<Object>> values =
          limit == null ? source.get() : Iterators.limit(source.get(), limit);
      rest = Iterators.transform(values, row -> compact.apply(toRow(row)).copy());
      first = new ArrayList<>();
      for (long bytes = 0; bytes < MAX_BYTES_IN_TASK && rest.hasNext(); ) {
        first.add(rest.next());
        bytes += StoredRows.sizeOf((UnsafeRow) first.get(first.size() - 1));
      }
    }
    return !rest.hasNext();
  }

  private RDD<InternalRow> fetchAll() throws Exception {
    if (all == null && fetchFirst()) {
      all = context().parallelize(Plans.seq(first), 1, ROW);
    } else if (all == null) {
      StoredRows disk = StoredRows.ofThread(context());
      all = disk.rddOf(disk.store(Iterators.concat(first.iterator(), rest), columns));
    }
    return all;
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

  private synchronized <T> T fetch(Callable<T> step) {
    if (all == null) {
      requirePlanner();
      JobGate.requireStatement();
    }
    if (failure == null) {
      try {
        return session.withActive(() -> Errors.orThrow(step));
      } catch (Exception error) {
        failure = error;
      }
    }
    throw Errors.throwUnchecked(failure);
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
    return fetch(this::fetchAll).partitions();
  }

  @Override
  public scala.collection.Iterator<InternalRow> compute(Partition partition, TaskContext task) {
    return fetch(this::fetchAll).iterator(partition, task);
  }

  /**
   * A task gets Spark's own RDD, because executors need not have the plug-in's classes. Before the
   * fetch, only closures that hold a whole plan are serialized, and those do not read the rows.
   */
  private Object writeReplace() {
    return all;
  }
}
