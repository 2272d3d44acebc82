package org.libra.spark.smallqueries;

import java.util.List;
import java.util.Optional;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.execution.LocalTableScanExec;
import org.apache.spark.sql.execution.OneRowRelationExec;
import org.apache.spark.sql.execution.RangeExec;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.catalog.system.SystemRelation;
import org.libra.spark.smallqueries.expressions.ValueSizes;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Measures the leaves that the small path supports. That excludes cached data, JDBC, Hive's readers
 * and RDDs.
 */
final class Inputs {
  /** The first answer counts. */
  private static final List<InputKind> KINDS =
      List.of(Inputs::measureGenerated, new TableFormatInput(), new FileInput());

  /** Local data travels with the task, in Java's serialization. */
  private static final int WEIGHT_OF_LOCAL_DATA = 16;

  private Inputs() {}

  /** Returns what a leaf reads; empty if the small path does not know the leaf. */
  static Optional<InputSize> measure(SparkPlan leaf) {
    for (InputKind kind : KINDS) {
      Optional<InputSize> size = kind.measure(leaf);
      if (size.isPresent()) {
        return size;
      }
    }
    return Optional.empty();
  }

  private static Optional<InputSize> measureGenerated(SparkPlan leaf) {
    if (leaf instanceof OneRowRelationExec) {
      return Optional.of(new InputSize(0, 0, 1));
    } else if (SystemRelation.of(leaf) != null) {
      // The size is unknown, because only a statement may fetch a system table's rows. The small
      // task gives up if there are many.
      return Optional.of(new InputSize(0, 1, 0));
    } else if (leaf instanceof RangeExec range) {
      return Optional.of(
          range.numElements().isValidLong()
              ? new InputSize(0, 0, Math.max(0, range.numElements().longValue()))
              : InputSize.UNBOUNDED);
    } else if (leaf instanceof LocalTableScanExec local) {
      StructType schema = local.schema();
      long bytes = 0;
      for (InternalRow row : CollectionConverters.asJava(local.rows())) {
        bytes += ValueSizes.of(row, schema);
      }
      return Optional.of(new InputSize(WEIGHT_OF_LOCAL_DATA * bytes, 0, local.rows().size()));
    }
    return Optional.empty();
  }
}
