package org.libra.spark.smallqueries.task;

import java.util.Arrays;
import java.util.List;
import org.apache.spark.Dependency;
import org.apache.spark.NarrowDependency;
import org.apache.spark.Partition;
import org.apache.spark.TaskContext;
import org.apache.spark.rdd.RDD;
import org.apache.spark.sql.execution.datasources.FilePartition;
import org.apache.spark.sql.execution.datasources.PartitionedFile;
import org.libra.spark.common.Plans;
import scala.collection.Iterator;
import scala.collection.immutable.Seq;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Has one partition with all partitions of its parent, in their order. Unlike {@code coalesce(1)},
 * it prefers no host, so its task never waits for a particular core.
 */
public final class ConcatenatedRdd<T> extends RDD<T> {
  private static final long serialVersionUID = 1;

  private final RDD<T> parent;
  private final Partition[] parts;

  /** Spark asks for the parents of a partition only to find preferred hosts. */
  private static final class WithoutLocality<T> extends NarrowDependency<T> {
    private static final long serialVersionUID = 1;

    WithoutLocality(RDD<T> parent) {
      super(parent);
    }

    @Override
    public Seq<Object> getParents(int partition) {
      return Plans.seq(List.of());
    }
  }

  public ConcatenatedRdd(RDD<T> parent) {
    super(
        parent.context(),
        Plans.seq(List.<Dependency<?>>of(new WithoutLocality<>(parent))),
        parent.elementClassTag());
    this.parent = parent;
    parts = parent.partitions();
  }

  @Override
  public Partition[] getPartitions() {
    return new Partition[] {new FilePartition(0, new PartitionedFile[0])};
  }

  @Override
  public Iterator<T> compute(Partition partition, TaskContext task) {
    return parts.length == 1
        ? parent.iterator(parts[0], task)
        : CollectionConverters.asScala(Arrays.asList(parts).iterator())
            .flatMap(part -> parent.iterator(part, task));
  }
}
