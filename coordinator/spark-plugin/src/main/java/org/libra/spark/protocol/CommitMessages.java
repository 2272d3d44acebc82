package org.libra.spark.protocol;

/**
 * The messages with which a coordinator learns the outcome of a stopped write, or of a commit whose
 * server is lost.
 */
public final class CommitMessages {
  private CommitMessages() {}

  /**
   * Names a commit.
   *
   * @param session the Spark session whose catalogs and credentials reach the table
   * @param deadForMs the minimum time since the server terminated; null if that is unconfirmed
   */
  public record Query(
      String user,
      String session,
      String registryId,
      String receipt,
      @MayBeAbsent Long deadForMs) {}

  /**
   * What the table's log says.
   *
   * @param doubt why the log cannot tell the outcome, now or later; empty if it can
   */
  public record Lookup(boolean isFound, String doubt) {
    public static final Lookup FOUND = new Lookup(true, "");
    public static final Lookup MISSING = new Lookup(false, "");

    public static Lookup unknown(String doubt) {
      return new Lookup(false, doubt);
    }
  }

  /**
   * How far an operation had progressed when it failed, or when its cancellation was requested.
   *
   * @param changes {@code none}, {@code none-so-far}, {@code in-command}, {@code possible} or
   *     {@code in-commit}
   * @param isEnding whether the plug-in is holding back thread interrupts, because the write will
   *     end by itself
   */
  public record CancelledWriteStatus(String changes, boolean isEnding) {}
}
