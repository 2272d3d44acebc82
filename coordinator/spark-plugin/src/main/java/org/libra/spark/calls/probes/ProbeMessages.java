package org.libra.spark.calls.probes;

import com.fasterxml.jackson.annotation.JsonProperty;
import org.libra.spark.protocol.CacheMessages;
import org.libra.spark.protocol.MayBeAbsent;

/** The messages with which a coordinator asks whether a waiting statement is small. */
public final class ProbeMessages {
  private ProbeMessages() {}

  /**
   * The statement to probe. The call has the headers that the statement would have.
   *
   * @param user the session's user id in Spark Connect
   * @param plan Spark Connect's message {@code Plan}, in Base64
   * @param isAnalysis whether the statement only analyzes the plan
   * @param cache null unless the result cache may answer the statement
   */
  public record Request(
      String user,
      String session,
      String plan,
      boolean isAnalysis,
      @MayBeAbsent CacheMessages.Request cache) {}

  /** The answer to a {@link Request}. It has no reason, which could reveal hidden data. */
  public enum Verdict {
    /** The statement is a small query, needs only metadata, has a cached result, or fails soon. */
    @JsonProperty("small")
    SMALL,
    @JsonProperty("not-small")
    NOT_SMALL,
    /** The probe got no turn, timed out, or met an error that may be temporary. */
    @JsonProperty("unknown")
    UNKNOWN
  }
}
