package org.libra.spark.common.operations;

import java.util.LinkedHashSet;
import java.util.Set;

/**
 * One kind of state that an {@link Operation} can have. A subject declares it as a constant.
 *
 * <p>Each kind has its own limit, so many small records of one kind evict none of another kind.
 *
 * @param <T> the type of the value. Several threads can use a value at once
 */
public final class Attachment<T> {
  final int maxEnded;

  /** The ended operations that have a value, the oldest first. {@link Operations} guards it. */
  final Set<Operation> ended = new LinkedHashSet<>();

  private Attachment(int maxEnded) {
    this.maxEnded = maxEnded;
  }

  /** Declares state that is dropped at the end of its operation. */
  public static <T> Attachment<T> whileRunning() {
    return new Attachment<>(0);
  }

  /**
   * Declares state that outlives its operation, so that coordinators or clients can still fetch it.
   *
   * @param endedOperations how many ended operations keep it. Running operations do not count
   */
  public static <T> Attachment<T> keptFor(int endedOperations) {
    return new Attachment<>(endedOperations);
  }
}
