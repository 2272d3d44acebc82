package org.libra.spark.protocol;

import java.util.List;

/**
 * The messages with which Libra copies the state of a session, and restores it on another server.
 */
public final class SessionMessages {
  private SessionMessages() {}

  /**
   * Asks the plug-in to restore a session, and to record its changes from then on. Older
   * coordinators send only the first two fields when they check a server.
   *
   * @param user Spark's user id of the session
   * @param actAs the user who owns the restored views and functions; empty or null for the user
   *     that runs Spark
   * @param isClone whether the entries come from another session that stays open
   * @param last the number of the last change
   */
  public record Open(
      String user,
      String session,
      @MayBeAbsent String actAs,
      @MayBeAbsent boolean isClone,
      @MayBeAbsent long last,
      @MayBeAbsent List<Entry> entries) {}

  /** An object that could not be restored, with the reason. */
  public record NotRestored(String what, String why) {}

  /**
   * Asks what has changed in a session.
   *
   * @param since the number of the last change that Libra has
   * @param handOver true if the session starts to move to another server, false if the move has
   *     failed, else null
   */
  public record ChangesRequest(
      String user, String session, long since, @MayBeAbsent Boolean handOver) {}

  /**
   * The answer to a {@link ChangesRequest}.
   *
   * @param last the number of the last change
   * @param kept the numbers of the earlier entries that are still needed
   * @param entries the new entries
   */
  public record Changes(long last, List<Long> kept, List<Entry> entries) {}

  /**
   * One change of an object, such as a setting or a temporary view.
   *
   * @param value the object's definition, which may be encrypted; empty if the object was removed
   * @param call whether the value is a {@link Definitions.RecordedCall}
   */
  public record Entry(long number, String kind, String name, String value, boolean call) {}
}
