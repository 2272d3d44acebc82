package org.libra.spark.smallqueries.task;

/** Ends the attempt to run a query on the small path. No user sees it. */
public final class GiveUp extends RuntimeException {
  private static final long serialVersionUID = 1;

  /** Why a query gives up. */
  public enum Reason {
    PROCESSOR_TIME("it has used up its processor time"),
    /** The query may be small: the store was slow, or the machine was busy or had just started. */
    ELAPSED_TIME("it has taken too long"),
    MEMORY("it needs too much memory"),
    LARGE_INPUT("it reads too many rows of a system table"),
    LARGE_VALUE("one of its values is too large"),
    LARGE_RESULT("its result is too large"),
    UNKNOWN_PLAN("Spark or an extension has added an exchange or an unknown operator"),
    ERROR("it has met an error");

    private final String clause;

    Reason(String clause) {
      this.clause = clause;
    }

    /** Returns a sentence for the statement's profile. */
    public String sentence() {
      return "The query has given up the small path, because " + clause + ".";
    }
  }

  private final Reason reason;

  public GiveUp(Reason reason) {
    super(reason.sentence());
    this.reason = reason;
  }

  public Reason reason() {
    return reason;
  }
}
