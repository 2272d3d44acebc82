package org.libra.spark.smallqueries;

import java.time.Duration;
import java.util.Map;
import java.util.function.LongSupplier;
import org.libra.spark.common.BoundedMaps;
import org.libra.spark.smallqueries.task.GiveUp.Reason;

/** Remembers for a while which shapes of queries have given up, for each user separately. */
final class LargeShapes {
  static final Duration KEPT_FOR = Duration.ofMinutes(10);

  private static final int MAX_SHAPES = 10_000;

  /**
   * The queries of one user that differ only in their literals.
   *
   * @param hash see {@link PlanCheck#shape}
   */
  record Shape(String user, long hash) {}

  /** The last time that a shape has given up, and whether that proves it to be large. */
  private record Failure(long atNanos, boolean isConclusive) {}

  private final Map<Shape, Failure> failures = BoundedMaps.withMaxSize(MAX_SHAPES);
  private final LongSupplier clockNanos;

  LargeShapes(LongSupplier clockNanos) {
    this.clockNanos = clockNanos;
  }

  boolean contains(Shape shape) {
    Failure last = recentFailure(shape);
    return last != null && last.isConclusive();
  }

  void recordSuccess(Shape shape) {
    failures.remove(shape);
  }

  /**
   * An error depends on the literals, and is not recorded. Nor are too many rows of a system table:
   * a shape has neither the table's size, nor the conditions that its scan applies. Too much
   * elapsed time can be the fault of the machine, so it counts only the second time in a row.
   */
  void recordFailure(Shape shape, Reason reason) {
    if (reason != Reason.ERROR && reason != Reason.LARGE_INPUT) {
      boolean isConclusive = reason != Reason.ELAPSED_TIME || recentFailure(shape) != null;
      failures.put(shape, new Failure(clockNanos.getAsLong(), isConclusive));
    }
  }

  private Failure recentFailure(Shape shape) {
    Failure last = failures.get(shape);
    return last != null && clockNanos.getAsLong() - last.atNanos() < KEPT_FOR.toNanos()
        ? last
        : null;
  }
}
