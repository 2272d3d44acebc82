package org.libra.spark.protocol;

import com.fasterxml.jackson.annotation.JsonProperty;
import java.util.List;
import java.util.Map;

/**
 * The messages with which Libra copies the state of a session, and restores it on another server.
 */
public final class SessionMessages {
  private SessionMessages() {}

  /**
   * Asks the plug-in to restore a session, and to track its changes from then on.
   *
   * @param user the session's user id in Spark Connect
   * @param objectOwner the owner of the restored views and functions; empty for the user that runs
   *     Spark
   * @param isClone whether the entries come from another session that stays open
   * @param lastChangeNumber the sequence number of the session's latest change
   * @param settings those under which the entries are restored; null for none
   */
  public record RestoreRequest(
      String user,
      String session,
      @JsonProperty("actAs") String objectOwner,
      boolean isClone,
      @JsonProperty("last") long lastChangeNumber,
      List<Entry> entries,
      @MayBeAbsent SettingsOfPool settings) {}

  /**
   * The Spark settings and locks of a pool.
   *
   * @param id a hash of the other fields
   * @param locked keys, or prefixes that end with {@code *}
   */
  public record SettingsOfPool(
      String id, String pool, Map<String, String> config, List<String> locked) {}

  /**
   * The answer to a {@link RestoreRequest}.
   *
   * @param isTracked false if the state of the session cannot be recorded
   * @param environment a hash of the server's settings and release; empty if it rules out the
   *     coordinator cache
   */
  public record RestoreResult(
      boolean isTracked, List<RestoreFailure> notRestored, String environment) {}

  /** An object that could not be restored, with the reason. */
  public record RestoreFailure(
      @JsonProperty("what") String objectName, @JsonProperty("why") String reason) {}

  /**
   * Asks what has changed in a session.
   *
   * @param lastKnownChange the sequence number of the latest change that the coordinator has
   * @param movingToOtherServer true when a move to another server starts, false when the move has
   *     failed, and null for an ordinary poll
   */
  public record ChangesRequest(
      String user,
      String session,
      @JsonProperty("since") long lastKnownChange,
      @MayBeAbsent @JsonProperty("handoff") Boolean movingToOtherServer) {}

  /**
   * The answer to a {@link ChangesRequest}.
   *
   * @param lastChangeNumber the sequence number of the session's latest change
   * @param keptEntryNumbers the earlier entries that the coordinator must keep; it can drop the
   *     others
   * @param entries the new entries
   */
  public record Changes(
      @JsonProperty("last") long lastChangeNumber,
      @JsonProperty("kept") List<Long> keptEntryNumbers,
      List<Entry> entries) {}

  /**
   * One change of a session object, such as a setting or a temporary view.
   *
   * @param number the sequence number of the change
   * @param value the object's definition, which may be encrypted; empty if the object was removed
   * @param holdsRecordedCall whether the value is a {@link SessionObjectFormats.RecordedCall}
   */
  public record Entry(
      long number,
      String kind,
      String name,
      String value,
      @JsonProperty("call") boolean holdsRecordedCall) {}
}
