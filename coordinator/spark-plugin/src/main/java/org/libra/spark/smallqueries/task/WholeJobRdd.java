package org.libra.spark.smallqueries.task;

import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import org.apache.spark.Partition;
import org.apache.spark.SparkEnv;
import org.apache.spark.TaskContext;
import org.apache.spark.network.util.JavaUtils;
import org.apache.spark.rdd.RDD;
import org.apache.spark.scheduler.JobSubmitted;
import org.apache.spark.serializer.SerializerInstance;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.codegen.UnsafeRowWriter;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.datasources.FilePartition;
import org.apache.spark.sql.execution.datasources.PartitionedFile;
import scala.Function2;
import scala.collection.Iterator;
import scala.jdk.javaapi.CollectionConverters;
import scala.reflect.ClassTag$;

/** Has one row for each task of another job. The row holds the serialized result of that task. */
public final class WholeJobRdd extends RDD<InternalRow> {
  private static final long serialVersionUID = 1;

  private final RDD<Object> input;
  private final Function2<TaskContext, Iterator<Object>, ?> function;
  private final Partition[] inputPartitions;

  @SuppressWarnings("unchecked")
  private WholeJobRdd(JobSubmitted job) {
    super(job.finalRDD(), ClassTag$.MODULE$.apply(InternalRow.class));
    input = (RDD<Object>) job.finalRDD();
    function = job.func();
    inputPartitions =
        Arrays.stream(job.partitions())
            .mapToObj(it -> input.partitions()[it])
            .toArray(Partition[]::new);
  }

  /**
   * Runs all tasks of a job as one {@link SmallJob}, and returns their results in their order;
   * empty if the small job has given up or failed. Throws if the statement is cancelled.
   */
  public static Optional<List<Object>> resultsOf(JobSubmitted job, SparkSession session) {
    return SmallJob.collect(new WholeJobRdd(job), 1, session)
        .map(rows -> rows.stream().map(WholeJobRdd::resultIn).toList());
  }

  private static Object resultIn(InternalRow row) {
    return serializer().deserialize(ByteBuffer.wrap(row.getBinary(0)), ClassTag$.MODULE$.AnyRef());
  }

  private static SerializerInstance serializer() {
    return SparkEnv.get().closureSerializer().newInstance();
  }

  @Override
  public Partition[] getPartitions() {
    return new Partition[] {new FilePartition(0, new PartitionedFile[0])};
  }

  @Override
  public Iterator<InternalRow> compute(Partition only, TaskContext task) {
    return CollectionConverters.asScala(List.of(inputPartitions).iterator())
        .map(partition -> rowOf(function.apply(task, input.iterator(partition, task))));
  }

  private static InternalRow rowOf(Object result) {
    ByteBuffer bytes = serializer().serialize(result, ClassTag$.MODULE$.AnyRef());
    UnsafeRowWriter row = new UnsafeRowWriter(1);
    row.resetRowWriter();
    row.write(0, JavaUtils.bufferToArray(bytes));
    return row.getRow();
  }
}
