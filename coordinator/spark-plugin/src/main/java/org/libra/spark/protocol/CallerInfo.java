package org.libra.spark.protocol;

import com.fasterxml.jackson.annotation.JsonProperty;
import java.util.List;

/**
 * The groups and the role of the user who sends a request.
 *
 * @param hasAllGroups false if the groups do not fit into a header. Then {@code groups} has only
 *     those that a grant or a policy names
 * @param isAdmin whether the user may do everything
 * @param hasReadOnlyToken whether the user's token is read-only
 * @param retriedAfterServerLoss whether the statement is a retry after the loss of a Spark server
 * @param ownGroupPositions where {@code groups} has those that only Libra gives the user
 */
public record CallerInfo(
    List<String> groups,
    boolean hasAllGroups,
    boolean isAdmin,
    @JsonProperty("isReader") boolean hasReadOnlyToken,
    @JsonProperty("runsAgain") boolean retriedAfterServerLoss,
    @MayBeAbsent List<Integer> ownGroupPositions) {
  /** Describes a user who has no groups and no special role. */
  public static final CallerInfo PLAIN_USER = new CallerInfo(List.of(), true, false, false, false);

  /** Describes a user whose groups are all external. */
  public CallerInfo(
      List<String> groups,
      boolean hasAllGroups,
      boolean isAdmin,
      boolean hasReadOnlyToken,
      boolean retriedAfterServerLoss) {
    this(groups, hasAllGroups, isAdmin, hasReadOnlyToken, retriedAfterServerLoss, List.of());
  }
}
