package org.libra.spark.common.operations;

import org.libra.spark.common.Errors;

/**
 * Records whether the query of a statement has taken the small path. If a statement runs several
 * queries, the last one counts. A command has no outcome.
 */
public final class StatementPath {
  /**
   * Which path a query has taken.
   *
   * @param hasGivenUp whether the query began on the small path, and then ran normally
   * @param reason a sentence for the statement's profile
   */
  public record Outcome(boolean isSmall, boolean hasGivenUp, String reason) {}

  private static final Attachment<Outcome> OUTCOME = Attachment.keptFor(5_000);

  private StatementPath() {}

  /** Returns the outcome of an operation; null if it has none yet. */
  public static Outcome of(Operation operation) {
    return operation.get(OUTCOME);
  }

  /** Returns the outcome of the operation with an id; null if it has none yet. */
  public static Outcome of(String id) {
    return Operations.shared(id, OUTCOME);
  }

  /** Sets the outcome, and has no other effect. Null removes it. */
  public static void record(Operation operation, Outcome outcome) {
    operation.attach(OUTCOME, outcome);
  }

  /**
   * Records that a statement goes on with ordinary jobs. The statement's thread calls this before
   * the first job of the normal plan, and holds no lock. On an express slot, it waits here for its
   * {@link LongWorkPermit}.
   *
   * <p>A query that Spark or a library runs during the planning of a statement does not come here,
   * because its thread can hold a lock. Nor does a query of a script.
   */
  public static void leave(Operation operation, boolean hasGivenUp, String reason) {
    record(operation, new Outcome(false, hasGivenUp, reason));
    Errors.orThrow(() -> LongWorkPermit.await(operation));
  }
}
