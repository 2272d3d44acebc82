package org.libra.spark.smallqueries.expressions;

import java.util.Optional;

/** Ends the check of a query. Its message is a sentence for the statement's profile. */
public final class NotSmall extends RuntimeException {
  private static final long serialVersionUID = 1;

  public NotSmall(String reason) {
    super(reason, null, false, false);
  }

  /** Throws this exception. */
  public static void raise(String reason) {
    throw new NotSmall(reason);
  }

  /** Runs a check, and returns its objection. */
  public static Optional<String> reasonOf(Runnable check) {
    try {
      check.run();
      return Optional.empty();
    } catch (NotSmall objection) {
      return Optional.of(objection.getMessage());
    } catch (StackOverflowError tooDeep) {
      return Optional.of("The query is nested too deeply.");
    }
  }
}
