package org.libra.spark.authorization.statements;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import org.apache.spark.sql.catalyst.parser.ParserInterface;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.ExternalCommandRunner;
import org.libra.spark.authorization.privileges.PrivilegeCheck;
import org.libra.spark.catalog.objects.Privilege;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.common.Errors;
import org.libra.spark.common.OwnStatements;
import org.libra.spark.common.Plans;
import org.libra.spark.common.SqlTokens;
import org.libra.spark.request.Caller;

/**
 * Adds the following statements to Spark SQL.
 *
 * <pre>
 * GRANT {ALL [PRIVILEGES] | privilege [, …]} [ON [CATALOG | SCHEMA | TABLE | VIEW | PATH] object]
 *     TO [GROUP | USER] name [, …]
 * REVOKE {ALL [PRIVILEGES] | privilege [, …]} [ON …] FROM [GROUP | USER] name [, …]
 * SHOW GRANTS [FOR USER name] [ON …]
 * ALTER {TABLE | VIEW | SCHEMA} object [SET] OWNER TO [USER] name
 * REASSIGN OWNED BY name TO name
 * </pre>
 */
public final class GrantStatements extends StatementParser {
  private static final String SYNTAX =
      "GRANT privilege ON object TO name, REVOKE privilege ON object FROM name, SHOW GRANTS [FOR"
          + " USER name] [ON object], ALTER TABLE object OWNER TO name, or REASSIGN OWNED BY name"
          + " TO name";

  private GrantStatements(SqlTokens sql, SparkSession session) {
    super(sql, SYNTAX, session);
  }

  static boolean isOwn(SqlTokens sql) {
    return sql.text(0).matches("(?i)GRANT|REVOKE|REASSIGN")
        || sql.hasWords(0, "SHOW", "GRANTS")
        || changesOwner(sql);
  }

  /** Reads the whole name, so that {@code RENAME COLUMN owner TO x} is left to Spark. */
  private static boolean changesOwner(SqlTokens sql) {
    if (!sql.hasWords(0, "ALTER")
        || !sql.text(1).matches("(?i)TABLE|VIEW|SCHEMA|DATABASE|NAMESPACE")) {
      return false;
    }
    int next = 3;
    while (sql.text(next).startsWith(".")) {
      next += sql.hasWords(next, ".") ? 2 : 1;
    }
    return sql.hasWords(next, "OWNER", "TO") || sql.hasWords(next, "SET", "OWNER", "TO");
  }

  /** Returns a parser that knows these statements, and leaves all others to {@code parser}. */
  public static ParserInterface wrapParser(ParserInterface parser, SparkSession session) {
    return OwnStatements.addTo(
        parser, GrantStatements::isOwn, sql -> new GrantStatements(sql, session).parse());
  }

  private LogicalPlan parse() {
    String first = next().toUpperCase(Locale.ROOT);
    if (first.equals("SHOW")) {
      return show();
    }
    ExternalCommandRunner command =
        switch (first) {
          case "ALTER" -> alterOwner();
          case "REASSIGN" -> reassignOwned();
          default -> grantChange(first.equals("REVOKE"));
        };
    return Plans.command(first, command);
  }

  private LogicalPlan show() {
    expect("GRANTS");
    Securable object = skip("ON") ? object() : null;
    String user = skip("FOR") ? user() : null;
    ShowGrants show = new ShowGrants(session, object == null && skip("ON") ? object() : object);
    expectEnd();
    return user == null ? show.ofAllUsers() : show.ofUser(user);
  }

  private ExternalCommandRunner alterOwner() {
    Securable object = object();
    skip("SET");
    expect("OWNER");
    expect("TO");
    String owner = user();
    expectEnd();
    refuseInUserCatalog(object);
    return (name, options) -> new OwnerChange(session, owner).alter(object);
  }

  private ExternalCommandRunner reassignOwned() {
    expect("OWNED");
    expect("BY");
    String oldOwner = user();
    expect("TO");
    String newOwner = user();
    expectEnd();
    if (newOwner.equals(oldOwner)) {
      throw wrong("the same user twice");
    }
    return (name, options) -> new OwnerChange(session, newOwner).reassign(oldOwner);
  }

  private GrantChange grantChange(boolean isRevoke) {
    List<Privilege> privileges = privileges();
    Securable object = skip("ON") ? object() : Securable.ALL_CODE;
    if (privileges.isEmpty() && object == Securable.ALL_CODE) {
      throw wrong("ALL on nothing");
    }
    privileges.forEach(privilege -> check(privilege, object));
    expect(isRevoke ? "FROM" : "TO");
    List<GrantChange.Principal> principals = new ArrayList<>();
    do {
      principals.add(principal());
    } while (skip(","));
    expectEnd();
    // An administrator can still revoke grants from before the catalog had `identity: user`.
    if (!isRevoke || !Caller.current().isAdmin()) {
      refuseInUserCatalog(object);
    }
    PrivilegeCheck.requireOwnership(object, session);
    return new GrantChange(session, isRevoke, privileges, object, principals);
  }

  /** Returns an empty list for {@code ALL}, whose meaning depends on the object. */
  private List<Privilege> privileges() {
    if (skip("ALL")) {
      skip("PRIVILEGES");
      return List.of();
    }
    Set<Privilege> privileges = new LinkedHashSet<>();
    do {
      privileges.add(privilege());
    } while (skip(","));
    return List.copyOf(privileges);
  }

  private Privilege privilege() {
    String word = next();
    if (word.matches("(?i)INSERT|UPDATE|DELETE")) {
      return Privilege.MODIFY;
    }
    String allowed =
        "SELECT, MODIFY (or INSERT, UPDATE, DELETE), CREATE, OWN, PATH, PYTHON, CODE, or ALL alone";
    return Arrays.stream(Privilege.values())
        .filter(privilege -> privilege.name().equalsIgnoreCase(word))
        .findFirst()
        .orElseThrow(() -> wrong(word + "; allowed are " + allowed));
  }

  private void check(Privilege privilege, Securable object) {
    boolean fits =
        switch (privilege) {
          case PATH -> object.kind() == Securable.Kind.PATH;
          case PYTHON, CODE -> object.kind() == Securable.Kind.CODE;
          default -> object.kind() != Securable.Kind.PATH && object.kind() != Securable.Kind.CODE;
        };
    if (!fits) {
      throw wrong(privilege + " on " + (object.name().isEmpty() ? "nothing" : object));
    }
  }

  private static void refuseInUserCatalog(Securable object) {
    if (object.isInUserCatalog()) {
      throw Errors.raise(
          "LIBRA_CHANGE_REFUSED",
          "42000",
          "The catalog %s has identity: user, so Libra's grants and owners do not count there. Change the permission in the catalog."
              .formatted(object.name().get(0)));
    }
  }
}
