package org.libra.spark.common.operations;

import java.util.List;
import org.apache.spark.Partition;
import org.apache.spark.SparkContext;
import org.apache.spark.TaskContext;
import org.apache.spark.TaskContext$;
import org.apache.spark.rdd.MapPartitionsRDD;
import org.apache.spark.rdd.RDD;
import org.apache.spark.scheduler.JobSubmitted;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.execution.datasources.FilePartition;
import org.apache.spark.sql.execution.datasources.PartitionedFile;
import org.libra.spark.common.Plans;
import scala.collection.Iterator;
import scala.jdk.javaapi.CollectionConverters;
import scala.reflect.ClassTag$;

/**
 * The result of a query, which the driver already has. Spark Connect submits a job to encode any
 * RDD as Arrow. {@link JobGate} computes that job in the submitting thread, so it needs no core.
 */
public final class RowsOnDriver extends RDD<InternalRow> {
  private static final long serialVersionUID = 1;

  private final transient List<InternalRow> rows;

  public RowsOnDriver(SparkContext context, List<InternalRow> rows) {
    super(context, Plans.seq(List.of()), ClassTag$.MODULE$.apply(InternalRow.class));
    this.rows = rows;
  }

  /** Computes a job if it only encodes such rows. Returns whether the job has ended. */
  @SuppressWarnings("unchecked")
  static boolean computeIfEncoding(JobSubmitted job) {
    if (!(job.finalRDD() instanceof MapPartitionsRDD<?, ?> encoded
        && encoded.prev() instanceof RowsOnDriver)) {
      return false;
    }
    TaskContext task = TaskContext$.MODULE$.empty();
    var batches = (Iterator<Object>) encoded.compute(encoded.partitions()[0], task);
    job.listener().taskSucceeded(0, job.func().apply(task, batches));
    return true;
  }

  @Override
  public Partition[] getPartitions() {
    return new Partition[] {new FilePartition(0, new PartitionedFile[0])};
  }

  @Override
  public Iterator<InternalRow> compute(Partition partition, TaskContext task) {
    return CollectionConverters.asScala(rows.iterator());
  }
}
