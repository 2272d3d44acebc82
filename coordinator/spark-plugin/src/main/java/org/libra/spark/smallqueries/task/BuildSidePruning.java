package org.libra.spark.smallqueries.task;

import java.util.ArrayDeque;
import java.util.BitSet;
import java.util.List;
import java.util.Queue;
import org.apache.spark.PartitionEvaluator;
import org.apache.spark.PartitionEvaluatorFactory;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.UnsafeProjection;
import org.apache.spark.sql.catalyst.expressions.UnsafeRow;
import org.libra.spark.common.Plans;
import scala.collection.Iterator;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Keeps rows that cannot match out of the hash table of a join, as in a Bloom join.
 *
 * <p>Without statistics, Spark often builds the table from a large dimension, although only a few
 * rows are streamed. One task has both sides, so it can find that out: while a large table grows,
 * the task reads one streamed row ahead for each row of the table. If the streamed side ends first,
 * its keys filter the rest of the build side. The join returns the same rows in the same order.
 */
public final class BuildSidePruning implements PartitionEvaluatorFactory<InternalRow, InternalRow> {
  private static final long serialVersionUID = 1;

  /** A table with this many rows is cheaper than the code that computes the keys. */
  private static final int UNPRUNED_ROWS = 1 << 14;

  private static final int FILTER_BITS = 1 << 21;

  private final PartitionEvaluatorFactory<InternalRow, InternalRow> stage;
  private final Seq<Expression> streamedKeys;
  private final Seq<Expression> buildKeys;

  /**
   * Wraps a stage whose inputs are the streamed side and the build side of a hash join.
   *
   * @param stage must read all of the build side first, and return no build row without a match
   * @param streamedKeys bound to the streamed rows. Keys match only if they have the same bytes
   * @param buildKeys bound to the rows of the build side
   */
  public BuildSidePruning(
      PartitionEvaluatorFactory<InternalRow, InternalRow> stage,
      Seq<Expression> streamedKeys,
      Seq<Expression> buildKeys) {
    this.stage = stage;
    this.streamedKeys = streamedKeys;
    this.buildKeys = buildKeys;
  }

  @Override
  public PartitionEvaluator<InternalRow, InternalRow> createEvaluator() {
    return (partition, inputs) -> {
      StreamedSide streamed = new StreamedSide(inputs.head());
      Iterator<InternalRow> build = inputs.last().filter(streamed::mayMatch);
      return stage
          .createEvaluator()
          .eval(partition, Plans.seq(List.of(CollectionConverters.asScala(streamed), build)));
    };
  }

  private static int bitOf(InternalRow row, UnsafeProjection keyOf) {
    return keyOf.apply(row).hashCode() & (FILTER_BITS - 1);
  }

  private final class StreamedSide implements java.util.Iterator<InternalRow> {
    private final Queue<UnsafeRow> readAhead = new ArrayDeque<>();
    private final Iterator<InternalRow> rest;
    private final TaskMemory memory = TaskMemory.ofTask();
    private long buildRows;

    /** Has a bit for the key of each streamed row; null until all of them are known. */
    private BitSet filter;

    private UnsafeProjection buildKeyOf;

    StreamedSide(Iterator<InternalRow> rows) {
      rest = rows;
    }

    boolean mayMatch(InternalRow buildRow) {
      if (filter != null) {
        return filter.get(bitOf(buildRow, buildKeyOf));
      } else if (++buildRows > UNPRUNED_ROWS && memory.hasRoomForOptionalRows()) {
        if (rest.hasNext()) {
          readAhead.add(memory.keep((UnsafeRow) rest.next()));
        } else {
          buildFilter();
        }
      }
      return true;
    }

    private void buildFilter() {
      UnsafeProjection keyOf = UnsafeProjection.create(streamedKeys);
      filter = new BitSet(FILTER_BITS);
      readAhead.forEach(row -> filter.set(bitOf(row, keyOf)));
      buildKeyOf = UnsafeProjection.create(buildKeys);
    }

    @Override
    public boolean hasNext() {
      return !readAhead.isEmpty() || (filter == null && rest.hasNext());
    }

    @Override
    public InternalRow next() {
      return readAhead.isEmpty() ? rest.next() : memory.release(readAhead.remove());
    }
  }
}
