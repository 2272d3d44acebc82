package org.libra.spark.authorization.statements;

import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import org.apache.spark.sql.catalyst.parser.ParserUtils;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.catalog.objects.ObjectNames;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.common.Errors;
import org.libra.spark.common.SqlTokens;

/** The tokens of one of Libra's own statements, and the parts that these statements share. */
abstract class StatementParser {
  private static final Set<String> QUOTED =
      Set.of("BACKQUOTED_IDENTIFIER", "STRING_LITERAL", "DOUBLEQUOTED_STRING");
  private static final Set<String> PUNCTUATION =
      Set.of("COMMA", "SEMICOLON", "LEFT_PAREN", "RIGHT_PAREN");

  /** What is left of an unclosed quote, and the ends of a hint. */
  private static final Set<String> STRAY = Set.of("'", "\"", "`", "/*+", "*/");

  final SparkSession session;
  private final String syntax;
  private final List<String> tokens = new ArrayList<>();

  /**
   * Splits the statement. All text inside a pair of parentheses becomes one token.
   *
   * @param syntax what error messages show as allowed
   */
  StatementParser(SqlTokens sql, String syntax, SparkSession session) {
    this.session = session;
    this.syntax = syntax;
    if (sql.hasUnclosedComment()) {
      throw wrong("the end inside a comment");
    }
    for (int i = 0; sql.has(i); i++) {
      if (STRAY.contains(sql.text(i)) || sql.type(i).contains("DOLLAR_QUOTED")) {
        throw wrong(sql.text(i) + sql.after(i));
      } else if (sql.type(i).equals("LEFT_PAREN")) {
        int end = closingParenthesis(sql, i);
        tokens.addAll(List.of("(", sql.between(i, end).strip(), ")"));
        i = end;
      } else if (isPartOfWord(sql, i)) {
        // For Spark, a name such as group:data-eng is several tokens, and .2024 is one.
        StringBuilder word = new StringBuilder(sql.text(i));
        while (sql.touchesNext(i) && isPartOfWord(sql, i + 1)) {
          word.append(sql.text(++i));
        }
        tokens.addAll(List.of(word.toString().split("(?=[.])|(?<=[.])")));
      } else {
        tokens.add(sql.text(i));
      }
    }
    while (!tokens.isEmpty() && tokens.get(tokens.size() - 1).equals(";")) {
      tokens.remove(tokens.size() - 1);
    }
  }

  private static boolean isPartOfWord(SqlTokens sql, int index) {
    return !QUOTED.contains(sql.type(index))
        && !PUNCTUATION.contains(sql.type(index))
        && !STRAY.contains(sql.text(index))
        && !sql.type(index).contains("DOLLAR_QUOTED");
  }

  private int closingParenthesis(SqlTokens sql, int opening) {
    int depth = 0;
    for (int i = opening; sql.has(i); i++) {
      if (sql.type(i).equals("LEFT_PAREN")) {
        depth++;
      } else if (sql.type(i).equals("RIGHT_PAREN") && --depth == 0) {
        return i;
      }
    }
    throw wrong("the end in place of )");
  }

  /** Returns the text inside the pair of parentheses that comes next. */
  final String enclosed() {
    expect("(");
    String text = next();
    expect(")");
    return text;
  }

  final Securable object() {
    String word = next();
    ObjectNames names = new ObjectNames(session);
    return switch (word.toUpperCase(Locale.ROOT)) {
      case "CATALOG" -> names.object(Securable.Kind.CATALOG, name(next()));
      case "SCHEMA", "DATABASE", "NAMESPACE" -> names.schema(name(next()));
      case "TABLE", "VIEW" -> names.table(name(next()));
      case "PATH" -> Securable.path(unquoted(next()));
      default -> isString(word) ? Securable.path(unquoted(word)) : names.table(name(word));
    };
  }

  final List<String> name(String first) {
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
  final GrantChange.Principal principal() {
    String first = next();
    if (first.equalsIgnoreCase("GROUP")) {
      return new GrantChange.Principal("group " + String.join(".", name(next())), false);
    }
    boolean isUser =
        first.equalsIgnoreCase("USER") && !tokens.isEmpty() && !tokens.get(0).equals(",");
    return new GrantChange.Principal(String.join(".", name(isUser ? next() : first)), isUser);
  }

  /** Parses the name of a user. A group can have grants, but it owns nothing. */
  final String user() {
    String name = principal().name().replaceFirst("(?i)^user:", "");
    if (name.matches("|everyone|(?i)group[ :].*")) {
      throw Errors.raise(
          "PARSE_SYNTAX_ERROR",
          "42601",
          "`" + name + "` is not a user. To let a group manage an object, use GRANT OWN");
    }
    return name;
  }

  final void expect(String token) {
    if (!skip(token)) {
      throw wrong(next() + " in place of " + token);
    }
  }

  final String next() {
    if (tokens.isEmpty()) {
      throw wrong("the end");
    }
    return tokens.remove(0);
  }

  final boolean skip(String token) {
    boolean isNext = !tokens.isEmpty() && tokens.get(0).equalsIgnoreCase(token);
    if (isNext) {
      tokens.remove(0);
    }
    return isNext;
  }

  final void expectEnd() {
    if (!tokens.isEmpty()) {
      throw wrong(tokens.get(0));
    }
  }

  private static boolean isString(String token) {
    return token.endsWith("'") || token.endsWith("\"");
  }

  /** Returns the name or text that a token stands for. Throws if it is a punctuation mark. */
  final String unquoted(String token) {
    if (token.matches("[,.;()]")) {
      throw wrong(token + " in place of a name");
    } else if (token.startsWith("`")) {
      return token.substring(1, token.length() - 1).replace("``", "`");
    }
    return isString(token) ? ParserUtils.unescapeSQLString(token, false) : token;
  }

  final RuntimeException wrong(String found) {
    return Errors.raise(
        "PARSE_SYNTAX_ERROR", "42601", "not expected: " + found + ". The statement is " + syntax);
  }
}
