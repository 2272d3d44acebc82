package org.libra.spark.administration;

import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.spark.sql.classic.SparkSession;
import org.libra.spark.common.Errors;
import org.libra.spark.grants.Securable;
import org.libra.spark.rights.ObjectNames;

/** The tokens of one of Libra's own statements, and the parts that these statements share. */
abstract class StatementParser {
  /** Matches white space and comments. */
  static final String BETWEEN = "(?:\\s++|/\\*(?s:.*?)\\*/|--[^\\n]*+(?:\\n|$))*+";

  /** Matches one token: a name in backquotes, a quoted text, a word, or a punctuation mark. */
  private static final Pattern TOKEN =
      Pattern.compile(
          BETWEEN + "(`(?:[^`]|``)*+`|'[^']*+'|\"[^\"]*+\"|[^\\s,.;()`'\"]++|[,.;()])" + BETWEEN);

  final SparkSession session;
  private final String syntax;
  private final List<String> tokens = new ArrayList<>();

  /** Splits the text. Error messages show {@code syntax} as what is allowed. */
  StatementParser(String text, String syntax, SparkSession session) {
    this.session = session;
    this.syntax = syntax;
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

  final Securable object() {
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

  static String unquoted(String token) {
    char first = token.charAt(0);
    if (first != '`' && first != '\'' && first != '"') {
      return token;
    }
    return token.substring(1, token.length() - 1).replace("``", "`");
  }

  final RuntimeException wrong(String found) {
    return Errors.raise(
        "PARSE_SYNTAX_ERROR", "42601", "not expected: " + found + ". The statement is " + syntax);
  }
}
