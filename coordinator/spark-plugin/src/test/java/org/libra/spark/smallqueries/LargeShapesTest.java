package org.libra.spark.smallqueries;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.Test;
import org.libra.spark.smallqueries.LargeShapes.Shape;
import org.libra.spark.smallqueries.task.GiveUp.Reason;

class LargeShapesTest {
  private final AtomicLong clock = new AtomicLong();
  private final LargeShapes shapes = new LargeShapes(clock::get);
  private final Shape shape = new Shape("ann", 1);

  @Test
  void aShapeIsTriedAgainAfterAWhile() {
    shapes.recordFailure(shape, Reason.PROCESSOR_TIME);
    assertTrue(shapes.contains(shape));
    clock.addAndGet(LargeShapes.KEPT_FOR.toNanos());
    assertFalse(shapes.contains(shape));
  }

  @Test
  void errorsNeverCountAndSlowRunsOnlyTwiceInARow() {
    shapes.recordFailure(shape, Reason.ERROR);
    shapes.recordFailure(shape, Reason.ELAPSED_TIME);
    shapes.recordSuccess(shape);
    shapes.recordFailure(shape, Reason.ELAPSED_TIME);
    assertFalse(shapes.contains(shape));
    shapes.recordFailure(shape, Reason.ELAPSED_TIME);
    assertTrue(shapes.contains(shape));
  }
}
