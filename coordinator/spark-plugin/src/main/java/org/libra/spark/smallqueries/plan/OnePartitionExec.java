package org.libra.spark.smallqueries.plan;

import java.io.Serializable;
import java.util.ArrayDeque;
import java.util.Arrays;
import java.util.Deque;
import java.util.List;
import org.apache.spark.rdd.RDD;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.SortOrder;
import org.apache.spark.sql.catalyst.expressions.UnsafeProjection;
import org.apache.spark.sql.catalyst.expressions.UnsafeRow;
import org.apache.spark.sql.catalyst.plans.physical.Partitioning;
import org.apache.spark.sql.catalyst.plans.physical.SinglePartition$;
import org.apache.spark.sql.execution.FileSourceScanExec;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.datasources.v2.BatchScanExec;
import org.apache.spark.sql.execution.metric.SQLMetric;
import org.apache.spark.sql.types.StructType;
import org.apache.spark.sql.vectorized.ColumnarBatch;
import org.libra.spark.catalog.system.SystemRelation;
import org.libra.spark.common.Plans;
import org.libra.spark.smallqueries.task.ConcatenatedRdd;
import org.libra.spark.smallqueries.task.GiveUp;
import org.libra.spark.smallqueries.task.TaskMemory;
import scala.Function1;
import scala.Option;
import scala.collection.Iterator;
import scala.collection.immutable.IndexedSeq;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;
import scala.reflect.ClassTag;

/** Returns the rows of its child in one partition, and so tells Spark that it needs no shuffle. */
public final class OnePartitionExec extends OwnOperator {
  private static final long serialVersionUID = 1;

  /** What the operator does with its child. */
  public enum Mode {
    /** Reads the partitions of a scan or a union one after the other. */
    CONCATENATE,
    /** Passes on a child that has one partition. */
    KEEP,
    /** Reverses the rows, because a hash table returns those with equal keys in reverse order. */
    REVERSE
  }

  private interface PartitionFunction<A, B>
      extends Function1<Iterator<A>, Iterator<B>>, Serializable {}

  /** Generated code refers to its operators. A task needs no copy of the whole plan below them. */
  private final transient SparkPlan child;

  private final Mode mode;
  private final transient SharedReaders readers;

  public OnePartitionExec(SparkPlan child, Mode mode, SharedReaders readers) {
    super(child);
    this.child = child;
    this.mode = mode;
    this.readers = readers;
  }

  @Override
  List<Object> fields() {
    return Arrays.asList(child, mode, readers);
  }

  @Override
  public Seq<SparkPlan> children() {
    return Plans.seq(child == null ? List.of() : List.of(child));
  }

  @Override
  public SparkPlan withNewChildrenInternal(IndexedSeq<SparkPlan> children) {
    return new OnePartitionExec(children.head(), mode, readers);
  }

  /** Spark copies each plan once. A copy of Iceberg's scan would broadcast its table again. */
  @Override
  public SparkPlan clone() {
    return new OnePartitionExec(
        child instanceof BatchScanExec ? child : child.clone(), mode, readers);
  }

  @Override
  public Partitioning outputPartitioning() {
    return SinglePartition$.MODULE$;
  }

  @Override
  public Seq<SortOrder> outputOrdering() {
    return mode == Mode.KEEP && child != null ? child.outputOrdering() : Plans.seq(List.of());
  }

  @Override
  public boolean supportsColumnar() {
    return child != null && child.children().isEmpty() && child.supportsColumnar();
  }

  @Override
  public Option<Seq<String>> vectorTypes() {
    return child.vectorTypes();
  }

  @Override
  public RDD<InternalRow> doExecute() {
    // The scan can be inside a stage of generated code.
    if (mode == Mode.CONCATENATE && child.exists(OnePartitionExec::scansManySystemRows)) {
      throw new GiveUp(GiveUp.Reason.LARGE_INPUT);
    }
    RDD<InternalRow> rows = child.execute();
    if (mode == Mode.KEEP) {
      return rows;
    } else if (mode == Mode.REVERSE) {
      return map(rows, OnePartitionExec::reversed, InternalRow.class);
    }
    RDD<InternalRow> all = new ConcatenatedRdd<>(rows);
    StructType schema = schema();
    // Spark keeps the projection that converts such rows only if it is directly above the scan.
    return child instanceof BatchScanExec
        ? map(all, input -> toUnsafe(input, schema), InternalRow.class)
        : all;
  }

  private static boolean scansManySystemRows(SparkPlan operator) {
    SystemRelation table = SystemRelation.of(operator);
    return table != null && !table.hasFewRows();
  }

  @Override
  @SuppressWarnings("unchecked")
  public RDD<ColumnarBatch> doExecuteColumnar() {
    if (!(child instanceof FileSourceScanExec scan && SharedReaders.accepts(scan))) {
      return new ConcatenatedRdd<>(child.executeColumnar());
    }
    SQLMetric rows = scan.longMetric("numOutputRows");
    SQLMetric time = scan.longMetric("scanTime");
    RDD<ColumnarBatch> batches = (RDD<ColumnarBatch>) (RDD<?>) readers.read(scan);
    return map(batches, input -> measured(input, rows, time), ColumnarBatch.class);
  }

  private static <A, B> RDD<B> map(RDD<A> input, PartitionFunction<A, B> function, Class<B> type) {
    return input.mapPartitionsInternal(function, false, ClassTag.apply(type));
  }

  private static Iterator<InternalRow> reversed(Iterator<InternalRow> rows) {
    TaskMemory memory = TaskMemory.ofTask();
    Deque<UnsafeRow> all = new ArrayDeque<>();
    while (rows.hasNext()) {
      all.push(memory.keep((UnsafeRow) rows.next()));
    }
    return CollectionConverters.asScala(all.iterator()).map(memory::release);
  }

  private static Iterator<InternalRow> toUnsafe(Iterator<InternalRow> rows, StructType schema) {
    UnsafeProjection projection = UnsafeProjection.create(schema);
    return rows.map(row -> projection.apply(row));
  }

  private static Iterator<ColumnarBatch> measured(
      Iterator<ColumnarBatch> batches, SQLMetric rows, SQLMetric timeMs) {
    return CollectionConverters.asScala(
        new java.util.Iterator<ColumnarBatch>() {
          @Override
          public boolean hasNext() {
            long start = System.nanoTime();
            boolean hasNext = batches.hasNext();
            timeMs.add((System.nanoTime() - start) / 1_000_000);
            return hasNext;
          }

          @Override
          public ColumnarBatch next() {
            ColumnarBatch batch = batches.next();
            rows.add(batch.numRows());
            return batch;
          }
        });
  }
}
