package org.libra.spark.protocol;

import java.util.List;

/**
 * The groups and the role of the user who sends a request.
 *
 * @param groups those of the user's groups that have grants
 * @param isAdmin whether the user may do everything
 * @param isReader whether the user's token only allows reading tables
 * @param runsAgain whether the statement may have run before, on a server that was lost
 */
public record CallerInfo(
    List<String> groups, boolean isAdmin, boolean isReader, @MayBeAbsent boolean runsAgain) {
  /** Describes a user who has no groups and no special role. */
  public static final CallerInfo PLAIN_USER = new CallerInfo(List.of(), false, false, false);
}
