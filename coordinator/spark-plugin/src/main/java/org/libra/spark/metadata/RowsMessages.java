package org.libra.spark.metadata;

import java.util.List;
import org.libra.spark.protocol.MayBeAbsent;

/** The messages that bring the rows of {@code libra.system} from the leader, a page at a time. */
public final class RowsMessages {
  private RowsMessages() {}

  /**
   * The next page that a statement needs.
   *
   * @param registry the id of the registry that has the statement; empty if that has no id yet
   * @param operation the id from which the leader finds the statement and its user
   * @param isAdmin if false, the leader treats no user as an administrator
   * @param after the {@code next} of the previous page
   * @param limit the statement needs no more rows than these
   */
  public record Request(
      String id,
      String registry,
      String operation,
      boolean isAdmin,
      String table,
      List<String> columns,
      List<Condition> conditions,
      @MayBeAbsent String after,
      @MayBeAbsent Integer limit) {}

  /**
   * Selects the rows in which a column is not null, and has an allowed value. Both bounds are
   * inclusive.
   *
   * @param anyOf the allowed texts; null if all are allowed
   */
  public record Condition(
      String column, @MayBeAbsent String[] anyOf, @MayBeAbsent Long min, @MayBeAbsent Long max) {}

  /**
   * A page. It can be empty although more pages follow.
   *
   * @param error why the table cannot be read; empty if it can
   * @param next where the next page begins; null on the last page
   */
  public record Answer(
      String id, String error, List<List<Object>> rows, @MayBeAbsent String next) {}
}
