package org.libra.spark.grants.policies;

import java.util.Collections;
import java.util.List;
import org.libra.spark.catalog.UserCatalogs;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.protocol.GrantMessages;
import org.libra.spark.protocol.Json;
import org.libra.spark.request.Caller;

/**
 * A row filter, a column mask, or a list of hidden columns on one table.
 *
 * @param columns the masked or hidden columns, in lower case
 * @param expression the SQL text of a filter or mask
 * @param to the principals that it binds, as in {@link Caller#principals}
 * @param author the user whose privileges apply to the tables in the expression; empty for a policy
 *     of Ranger, which may read all tables
 * @param bindings see {@link GrantMessages.Policy#bindings}
 */
public record Policy(
    Securable table,
    String name,
    Kind kind,
    List<String> columns,
    String expression,
    List<String> to,
    List<String> except,
    String author,
    String bindings) {

  public enum Kind {
    ROW_FILTER,
    COLUMN_MASK,
    HIDE_COLUMNS,
    /** A policy of Ranger that Libra cannot apply. Its expression is the reason. */
    UNSUPPORTED
  }

  public static Policy of(GrantMessages.Policy message) {
    return new Policy(
        new Securable(Securable.Kind.TABLE, message.table(), ""),
        message.name(),
        Kind.valueOf(message.kind()),
        message.columns(),
        message.expression(),
        message.to(),
        message.except(),
        message.author(),
        message.bindings());
  }

  public GrantMessages.Policy toMessage() {
    return new GrantMessages.Policy(
        table.lowerCaseName(),
        name,
        kind.name(),
        columns,
        expression,
        to,
        except,
        author,
        bindings);
  }

  /** Returns this policy with the table's name as its catalog spells it. Libra stores no case. */
  public Policy on(Securable spelled) {
    return new Policy(
        spelled.withOwner(""), name, kind, columns, expression, to, except, author, bindings);
  }

  /** Returns this policy with the right to read all tables. */
  public Policy withoutAuthor() {
    return new Policy(table, name, kind, columns, expression, to, except, "", bindings);
  }

  /** Returns whether TO names this user, and EXCEPT does not. Owners are exempt all the same. */
  public boolean names(Caller user) {
    return !Collections.disjoint(to, user.principals())
        && Collections.disjoint(except, user.principals());
  }

  /** Returns the name for messages and the history, such as {@code by_region on c.hr.pay}. */
  public String label() {
    return name + " on " + table;
  }

  /** Returns this policy with a record of what its names refer to. */
  public Policy withBindings(Bindings resolved) {
    return new Policy(
        table, name, kind, columns, expression, to, except, author, Json.write(resolved));
  }

  /** Returns whether the table is in a catalog with the user's identity. Libra stores no case. */
  public boolean isInUserCatalog() {
    return UserCatalogs.names().stream().anyMatch(table.name().get(0)::equalsIgnoreCase);
  }
}
