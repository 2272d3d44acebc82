package org.libra.spark.protocol;

import com.fasterxml.jackson.annotation.JsonProperty;
import java.util.List;

/**
 * The groups and the role of the user who sends a request.
 *
 * @param groups the user's groups, without those that have no grants
 * @param isAdmin whether the user may do everything
 * @param hasReadOnlyToken whether the user's token is read-only
 * @param retriedAfterServerLoss whether the statement is a retry after the loss of a Spark server
 */
public record CallerInfo(
    List<String> groups,
    boolean isAdmin,
    @JsonProperty("isReader") boolean hasReadOnlyToken,
    @JsonProperty("runsAgain") boolean retriedAfterServerLoss) {
  /** Describes a user who has no groups and no special role. */
  public static final CallerInfo PLAIN_USER = new CallerInfo(List.of(), false, false, false);
}
