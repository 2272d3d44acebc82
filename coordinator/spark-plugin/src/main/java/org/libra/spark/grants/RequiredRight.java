package org.libra.spark.grants;

import java.util.List;
import org.libra.spark.protocol.GrantMessages;

/** A right that a plan needs. */
public record RequiredRight(Caller caller, Right right, Securable object) {
  /** Returns the right to run user code. */
  public static RequiredRight toRunCode(Caller caller) {
    return new RequiredRight(caller, Right.CODE, Securable.ALL_CODE);
  }

  /**
   * Returns what only administrators have. {@code action} completes the sentence "bob may not …".
   */
  public static RequiredRight ofAdministrator(Caller caller, String action) {
    return new RequiredRight(caller, Right.OWN, Securable.adminAction(action));
  }

  /**
   * Returns what the caller lacks for an action that reaches as far as user code: nothing with
   * CODE.
   *
   * @param action completes the sentence "bob may not …"
   * @param risk begins the sentence "…, so this needs the privilege CODE."
   */
  public static List<RequiredRight> missingWithoutCode(Caller caller, String action, String risk) {
    Securable refusal =
        Securable.forbiddenAction(action, risk + ", so this needs the privilege CODE.");
    return Grants.current().allows(toRunCode(caller))
        ? List.of()
        : List.of(new RequiredRight(caller, Right.OWN, refusal));
  }

  /** Returns the same right, as if its object had this owner. */
  public RequiredRight withOwner(String owner) {
    return new RequiredRight(caller, right, object.withOwner(owner));
  }

  /** Describes the denied action. The text completes a sentence such as "bob may not …". */
  public String describeDeniedAction() {
    String name = object.fullName();
    return switch (object.kind()) {
      case ACTION -> name;
      case CODE ->
          right == Right.CODE ? "run code of their own in Spark" : "grant or revoke the right CODE";
      case PATH ->
          right != Right.PATH
              ? "grant or revoke rights on " + name
              : (name.matches("[^:]+:/.*") ? "read or write the files at " : "use the data source ")
                  + name;
      case TABLE -> onTable(name);
      case SCHEMA -> inContainer("tables, views or functions", "the schema " + name);
      case CATALOG -> inContainer("schemas", "the catalog " + name);
    };
  }

  private String onTable(String table) {
    return switch (right) {
      case SELECT -> "read " + table;
      case MODIFY -> "change the rows of " + table;
      default -> "alter, replace or drop " + table + ", or grant rights on it";
    };
  }

  private String inContainer(String content, String container) {
    return switch (right) {
      case SELECT -> "read the tables of " + container;
      case MODIFY -> "change the tables of " + container;
      case CREATE -> "create " + content + " in " + container;
      default -> "manage " + container;
    };
  }

  /**
   * Returns whether a GRANT could give the caller this right. It cannot for administrator-only
   * actions, anonymous callers, or writes with a read-only token.
   */
  public boolean isGrantable() {
    boolean isForAdministrators =
        object.kind() == Securable.Kind.ACTION
            || (right == Right.OWN
                && (object.kind() == Securable.Kind.PATH || object.kind() == Securable.Kind.CODE));
    return !isForAdministrators
        && !caller.name().isEmpty()
        && (!caller.hasReadOnlyToken() || right == Right.SELECT);
  }

  /**
   * Returns the GRANT statement that gives this right. It is valid only if {@link #isGrantable} is
   * true.
   */
  public String grantStatement() {
    String name = object.fullName();
    String on =
        switch (object.kind()) {
          case CODE -> "";
          case PATH ->
              name.contains("'") ? " ON PATH " + Securable.quoted(name) : " ON '" + name + "'";
          default -> " ON " + object;
        };
    String user = caller.name().equals("group") ? "`group`" : Securable.quoted(caller.name());
    return "GRANT " + right + on + " TO " + user;
  }

  /** Converts this right to a grant message, with the caller as the grantee. */
  public GrantMessages.Grant toMessage() {
    return new Grants.Grant(right, object, caller.name()).toMessage();
  }
}
