package org.libra.spark.rights;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.RowFactory;
import org.apache.spark.sql.catalyst.parser.ParserInterface;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.ExternalCommandExecutor;
import org.apache.spark.sql.types.DataTypes;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.common.Errors;
import org.libra.spark.common.OwnStatements;
import org.libra.spark.grants.Caller;
import org.libra.spark.grants.Grants;
import org.libra.spark.grants.RequiredRight;
import org.libra.spark.grants.Right;
import org.libra.spark.grants.Securable;
import scala.collection.immutable.Map$;

/**
 * Adds the following statements to Spark SQL. SHOW GRANTS returns the columns that dbt expects.
 *
 * <pre>
 * GRANT right [, …] [ON [CATALOG | SCHEMA | TABLE | VIEW | PATH] object]
 *     TO [GROUP | USER] name [, …]
 * REVOKE right [, …] [ON …] FROM [GROUP | USER] name [, …]
 * SHOW GRANTS [ON …]
 * </pre>
 */
public final class GrantStatements {
  private static final String BETWEEN = "(?:\\s++|/\\*(?s:.*?)\\*/|--[^\\n]*+(?:\\n|$))*+";
  private static final Pattern FIRST_WORD =
      Pattern.compile(BETWEEN + "(?:GRANT|REVOKE|SHOW\\s+GRANTS)\\b", Pattern.CASE_INSENSITIVE);

  /** Matches one token: a name in backquotes, a quoted text, a word, or a punctuation mark. */
  private static final Pattern TOKEN =
      Pattern.compile(
          BETWEEN + "(`(?:[^`]|``)*+`|'[^']*+'|\"[^\"]*+\"|[^\\s,.;`'\"]++|[,.;])" + BETWEEN);

  private static final StructType COLUMNS =
      new StructType()
          .add("Principal", DataTypes.StringType)
          .add("ActionType", DataTypes.StringType)
          .add("ObjectType", DataTypes.StringType)
          .add("ObjectKey", DataTypes.StringType);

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
        parser, FIRST_WORD, text -> new GrantStatements(text, session).parse());
  }

  private LogicalPlan parse() {
    String first = next().toUpperCase(Locale.ROOT);
    if (first.equals("SHOW")) {
      next();
      Securable object = skip("ON") ? object() : null;
      expectEnd();
      return show(object);
    }
    boolean isRevoke = first.equals("REVOKE");
    List<Right> rights = new ArrayList<>();
    do {
      rights.add(right());
    } while (skip(","));
    Securable object = skip("ON") ? object() : Securable.ALL_CODE;
    rights.forEach(right -> check(right, object));
    if (!skip(isRevoke ? "FROM" : "TO")) {
      throw wrong(tokens.isEmpty() ? "the end" : tokens.get(0));
    }
    List<GrantChange.Principal> principals = new ArrayList<>();
    do {
      principals.add(principal());
    } while (skip(","));
    expectEnd();
    RequiredRights needs = new RequiredRights(session, Grants.current());
    needs.addOwnership(object, Caller.current());
    List<RequiredRight> missing = needs.missing();
    if (!missing.isEmpty()) {
      throw RightsCheck.denied(missing, Caller.current());
    }
    GrantChange change = new GrantChange(session, isRevoke, rights, object, principals);
    return new ExternalCommandExecutor(change, first, Map$.MODULE$.empty());
  }

  private Right right() {
    String word = next();
    return Arrays.stream(Right.values())
        .filter(right -> right.name().equalsIgnoreCase(word))
        .findFirst()
        .orElseThrow(() -> wrong(word + "; allowed are " + Arrays.toString(Right.values())));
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
      case "SCHEMA", "DATABASE" -> names.schema(name(next()));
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

  private LogicalPlan show(Securable object) {
    Grants grants = Grants.current();
    Caller caller = Caller.current();
    boolean seesAll = caller.isAdmin();
    if (object != null && !seesAll) {
      RequiredRights needs = new RequiredRights(session, grants);
      needs.addOwnership(object, caller);
      seesAll = needs.missing().isEmpty();
    }
    // Show the object's owner to every user. This is no secret, because the owner also appears in
    // permission errors.
    Set<Grants.Grant> shown =
        new LinkedHashSet<>(
            object == null ? List.of() : CatalogLookupResult.lookUp(object, session).owners());
    for (Grants.Grant grant : grants.allGrants) {
      boolean isMeant =
          object == null || object.grantKeysOfSelfAndParents().contains(grant.object().grantKey());
      if (isMeant && (seesAll || caller.principals().contains(grant.principal()))) {
        shown.add(grant);
      }
    }
    List<Row> rows = new ArrayList<>();
    for (Grants.Grant grant : shown) {
      Securable on = grant.object();
      rows.add(
          RowFactory.create(
              grant.principal(), grant.right().name(), on.kind().name(), on.fullName()));
    }
    return session.createDataFrame(rows, COLUMNS).queryExecution().analyzed();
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
        "GRANT right ON object TO name, REVOKE right ON object FROM name, or SHOW GRANTS ON object";
    return Errors.raise(
        "PARSE_SYNTAX_ERROR", "42601", "not expected: " + found + ". The statement is " + allowed);
  }
}
