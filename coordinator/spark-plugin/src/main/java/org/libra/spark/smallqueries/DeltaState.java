package org.libra.spark.smallqueries;

import static scala.jdk.javaapi.CollectionConverters.asJava;

import java.lang.management.ManagementFactory;
import java.lang.management.ThreadMXBean;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;
import org.apache.spark.SparkEnv;
import org.apache.spark.rdd.RDD;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.BindReferences;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.GenericInternalRow;
import org.apache.spark.sql.catalyst.expressions.package$;
import org.apache.spark.sql.catalyst.plans.logical.Filter;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.Project;
import org.apache.spark.storage.BlockManager;
import org.apache.spark.storage.BlockResult;
import org.apache.spark.storage.RDDBlockId;
import org.apache.spark.storage.StorageLevel;
import org.libra.spark.common.Plans;
import org.libra.spark.smallqueries.expressions.BoundedExpressions;
import org.libra.spark.smallqueries.task.SmallJob;
import scala.Option;
import scala.reflect.ClassTag;

/**
 * The driver's copy of the state that Delta Lake has cached for a small log. It has one row for
 * each data file, so filtering it takes less time than starting a job or compiling the filter.
 */
record DeltaState(List<InternalRow> rows) {
  private static final long CHARGE_INTERVAL_NANOS = 5_000_000;

  /**
   * Returns the copy of a cached state, and first fetches the rows if the driver has none.
   *
   * <p>The copy is a block of the RDD, for a partition that does not exist. So it counts as Spark's
   * storage memory, Spark evicts it when that is short, and Delta removes it with the snapshot.
   */
  static Optional<DeltaState> of(RDD<?> cached, Supplier<Optional<List<InternalRow>>> fetch) {
    BlockManager blocks = SparkEnv.get().blockManager();
    RDDBlockId block = new RDDBlockId(cached.id(), cached.getNumPartitions());
    Option<BlockResult> known = blocks.getLocalValues(block);
    if (known.isDefined()) {
      List<InternalRow> rows = new ArrayList<>();
      // The end of the iterator releases the block's lock.
      known.get().data().foreach(row -> rows.add((InternalRow) row));
      return Optional.of(new DeltaState(rows));
    }
    Optional<List<InternalRow>> fetched = fetch.get();
    if (fetched.isPresent() && cached.getStorageLevel().isValid()) {
      blocks.putIterator(
          block,
          Plans.seq(fetched.get()).iterator(),
          StorageLevel.MEMORY_ONLY(),
          false,
          ClassTag.apply(InternalRow.class));
    }
    return fetched.map(DeltaState::new);
  }

  /**
   * Interprets a chain of filters and projections whose leaf is this state. The time counts against
   * the budget of this thread's statement. It throws if that is used up.
   */
  List<InternalRow> evaluate(LogicalPlan plan) {
    if (plan instanceof Filter filter) {
      Expression condition = bind(filter.condition(), filter.child());
      return map(filter.child(), row -> Boolean.TRUE.equals(condition.eval(row)) ? row : null);
    }
    if (plan instanceof Project project) {
      List<Expression> columns =
          asJava(project.projectList()).stream()
              .map(column -> bind((Expression) column, project.child()))
              .toList();
      return map(project.child(), row -> project(columns, row));
    }
    return rows;
  }

  /** Applies a function to each row of a plan, and omits the null results. */
  private List<InternalRow> map(LogicalPlan input, UnaryOperator<InternalRow> function) {
    List<InternalRow> results = new ArrayList<>();
    ThreadMXBean threads = ManagementFactory.getThreadMXBean();
    long charged = -1;
    for (InternalRow row : evaluate(input)) {
      InternalRow result = function.apply(row);
      if (result != null) {
        results.add(result);
      }
      // The first row also loads classes and generates code, which no budget counts.
      long now = threads.getCurrentThreadCpuTime();
      if (charged < 0) {
        charged = now;
      } else if (now - charged > CHARGE_INTERVAL_NANOS) {
        SmallJob.chargeWorkOnDriver(now - charged);
        charged = now;
      }
    }
    return results;
  }

  private static InternalRow project(List<Expression> columns, InternalRow row) {
    // An expression can reuse the memory of its result.
    return new GenericInternalRow(
        columns.stream().map(column -> InternalRow.copyValue(column.eval(row))).toArray());
  }

  private static Expression bind(Expression expression, LogicalPlan input) {
    return BindReferences.bindReference(
        BoundedExpressions.forTask(expression),
        package$.MODULE$.AttributeSeq(input.output()),
        false);
  }
}
