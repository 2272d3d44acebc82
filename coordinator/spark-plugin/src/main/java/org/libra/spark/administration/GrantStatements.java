package org.libra.spark.administration;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.spark.sql.catalyst.parser.ParserInterface;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.ExternalCommandRunner;
import org.libra.spark.common.Errors;
import org.libra.spark.common.OwnStatements;
import org.libra.spark.common.Plans;
import org.libra.spark.grants.Right;
import org.libra.spark.grants.Securable;
import org.libra.spark.rights.ObjectNames;
import org.libra.spark.rights.RightsCheck;

/**
 * Adds the following statements to Spark SQL.
 *
 * <pre>
 * GRANT {ALL [PRIVILEGES] | right [, …]} [ON [CATALOG | SCHEMA | TABLE | VIEW | PATH] object]
 *     TO [GROUP | USER] name [, …]
 * REVOKE {ALL [PRIVILEGES] | right [, …]} [ON …] FROM [GROUP | USER] name [, …]
 * SHOW GRANTS [FOR USER name] [ON …]
 * ALTER {TABLE | VIEW | SCHEMA} object [SET] OWNER TO [USER] name
 * REASSIGN OWNED BY name TO name
 * </pre>
 */
public final class GrantStatements {
  private static final String BETWEEN = "(?:\\s++|/\\*(?s:.*?)\\*/|--[^\\n]*+(?:\\n|$))*+";
  private static final String NAME_PART = "(?:`(?:[^`]|``)*+`|[\\p{L}\\p{N}_]++)";

  /** Matches the whole name, so that {@code RENAME COLUMN owner TO x} is left to Spark. */
  private static final String OWNER_TO =
      String.join(
          BETWEEN,
          "ALTER\\b",
          "(?:TABLE|VIEW|SCHEMA|DATABASE|NAMESPACE)\\b",
          NAME_PART,
          "(?:\\.",
          NAME_PART,
          ")*+(?:SET\\b)?",
          "OWNER\\b",
          "TO");

  static final Pattern FIRST_WORDS =
      Pattern.compile(
          BETWEEN + "(?:GRANT|REVOKE|REASSIGN|SHOW\\s+GRANTS|" + OWNER_TO + ")\\b",
          Pattern.CASE_INSENSITIVE);

  /** Matches one token: a name in backquotes, a quoted text, a word, or a punctuation mark. */
  private static final Pattern TOKEN =
      Pattern.compile(
          BETWEEN + "(`(?:[^`]|``)*+`|'[^']*+'|\"[^\"]*+\"|[^\\s,.;`'\"]++|[,.;])" + BETWEEN);

  private final SparkSession session;
  private final List<String> tokens = new ArrayList<>();

  private GrantStatements(String text, SparkSession session) {
    this.session = session;
    Matcher token = TOKEN.matcher(text);
    int end = 0;
    while (end < text.length() && token.find(end) && token.start() == end) {
      tokens.add(token.group(1));
      end = token.end();
    }
    if (end < text.length()) {
      throw wrong(text.substring(end));
    }
    while (!tokens.isEmpty() && tokens.get(tokens.size() - 1).equals(";")) {
      tokens.remove(tokens.size() - 1);
    }
  }

  /** Returns a parser that knows these statements, and leaves all others to {@code parser}. */
  public static ParserInterface wrapParser(ParserInterface parser, SparkSession session) {
    return OwnStatements.addTo(
        parser, FIRST_WORDS, text -> new GrantStatements(text, session).parse());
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
    List<Right> rights = rights();
    Securable object = skip("ON") ? object() : Securable.ALL_CODE;
    if (rights.isEmpty() && object == Securable.ALL_CODE) {
      throw wrong("ALL on nothing");
    }
    rights.forEach(right -> check(right, object));
    expect(isRevoke ? "FROM" : "TO");
    List<GrantChange.Principal> principals = new ArrayList<>();
    do {
      principals.add(principal());
    } while (skip(","));
    expectEnd();
    RightsCheck.requireOwnership(object, session);
    return new GrantChange(session, isRevoke, rights, object, principals);
  }

  /** Returns an empty list for {@code ALL}, whose meaning depends on the object. */
  private List<Right> rights() {
    if (skip("ALL")) {
      skip("PRIVILEGES");
      return List.of();
    }
    Set<Right> rights = new LinkedHashSet<>();
    do {
      rights.add(right());
    } while (skip(","));
    return List.copyOf(rights);
  }

  private Right right() {
    String word = next();
    if (word.matches("(?i)INSERT|UPDATE|DELETE")) {
      return Right.MODIFY;
    }
    String allowed =
        "SELECT, MODIFY (or INSERT, UPDATE, DELETE), CREATE, OWN, PATH, CODE, or ALL alone";
    return Arrays.stream(Right.values())
        .filter(right -> right.name().equalsIgnoreCase(word))
        .findFirst()
        .orElseThrow(() -> wrong(word + "; allowed are " + allowed));
  }

  private static void check(Right right, Securable object) {
    boolean fits =
        switch (right) {
          case PATH -> object.kind() == Securable.Kind.PATH;
          case CODE -> object.kind() == Securable.Kind.CODE;
          default -> object.kind() != Securable.Kind.PATH && object.kind() != Securable.Kind.CODE;
        };
    if (!fits) {
      throw wrong(right + " on " + (object.name().isEmpty() ? "nothing" : object));
    }
  }

  private Securable object() {
    String word = next();
    ObjectNames names = new ObjectNames(session);
    return switch (word.toUpperCase(Locale.ROOT)) {
      case "CATALOG" -> Securable.catalogObject(Securable.Kind.CATALOG, name(next()), null);
      case "SCHEMA", "DATABASE", "NAMESPACE" -> names.schema(name(next()));
      case "TABLE", "VIEW" -> names.table(name(next()));
      case "PATH" -> Securable.path(unquoted(next()));
      default ->
          word.startsWith("'") || word.startsWith("\"")
              ? Securable.path(unquoted(word))
              : names.table(name(word));
    };
  }

  private List<String> name(String first) {
    List<String> name = new ArrayList<>(List.of(unquoted(first)));
    while (skip(".")) {
      name.add(unquoted(next()));
    }
    return name;
  }

  /**
   * Parses a user or a group. dbt puts the word {@code group} inside the backquotes, as in {@code
   * `group analysts`}, and Libra accepts that too.
   */
  private GrantChange.Principal principal() {
    String first = next();
    if (first.equalsIgnoreCase("GROUP")) {
      return new GrantChange.Principal("group " + String.join(".", name(next())), false);
    }
    boolean isUser =
        first.equalsIgnoreCase("USER") && !tokens.isEmpty() && !tokens.get(0).equals(",");
    return new GrantChange.Principal(String.join(".", name(isUser ? next() : first)), isUser);
  }

  /** Parses the name of a user. A group can have grants, but it owns nothing. */
  private String user() {
    String name = principal().name().replaceFirst("(?i)^user:", "");
    if (name.matches("|everyone|(?i)group[ :].*")) {
      throw Errors.raise(
          "PARSE_SYNTAX_ERROR",
          "42601",
          "`" + name + "` is not a user. To let a group manage an object, use GRANT OWN");
    }
    return name;
  }

  private void expect(String token) {
    if (!skip(token)) {
      throw wrong(next() + " in place of " + token);
    }
  }

  private String next() {
    if (tokens.isEmpty()) {
      throw wrong("the end");
    }
    return tokens.remove(0);
  }

  private boolean skip(String token) {
    boolean isNext = !tokens.isEmpty() && tokens.get(0).equalsIgnoreCase(token);
    if (isNext) {
      tokens.remove(0);
    }
    return isNext;
  }

  private void expectEnd() {
    if (!tokens.isEmpty()) {
      throw wrong(tokens.get(0));
    }
  }

  private static String unquoted(String token) {
    char first = token.charAt(0);
    if (first != '`' && first != '\'' && first != '"') {
      return token;
    }
    return token.substring(1, token.length() - 1).replace("``", "`");
  }

  private static RuntimeException wrong(String found) {
    String allowed =
        "GRANT right ON object TO name, REVOKE right ON object FROM name, SHOW GRANTS [FOR USER"
            + " name] [ON object], ALTER TABLE object OWNER TO name, or REASSIGN OWNED BY name TO"
            + " name";
    return Errors.raise(
        "PARSE_SYNTAX_ERROR", "42601", "not expected: " + found + ". The statement is " + allowed);
  }
}
