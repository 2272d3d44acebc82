package org.libra.spark.authorization.statements;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.libra.spark.common.SqlTokens;

class StatementParserTest {
  private static StatementParser parser(String text) {
    return new StatementParser(new SqlTokens(text), "a test", null) {};
  }

  private static boolean isOwn(String text) {
    SqlTokens sql = new SqlTokens(text);
    return GrantStatements.isOwn(sql) || PolicyStatements.isOwn(sql);
  }

  @Test
  void commentsAreParsedAsInSpark() {
    for (String sql :
        List.of(
            "REASSIGN OWNED BY ann TO bob",
            "GRANT SELECT ON t TO bob",
            "SHOW GRANTS",
            "ALTER TABLE t OWNER TO bob",
            "DROP POLICY p ON t")) {
      assertFalse(isOwn("/* /* */ " + sql + " -- */ SELECT 1"), sql);
      assertFalse(isOwn("-- continued \\\n" + sql + "\nSELECT 1"), sql);
      assertTrue(isOwn("/* a /* b */ c */ " + sql.replace(" ", "/**/")), sql);
      assertTrue(isOwn("-- a\r" + sql), sql);
    }
  }

  @Test
  void theParserUnquotesIdentifiersWithoutChangingTheirCase() {
    Map.of(
            "Lake . Fin.`a``.B`;", List.of("Lake", "Fin", "a`.B"),
            "db.2024", List.of("db", "2024"),
            "group:Data-Eng--, bob", List.of("group:Data-Eng"),
            "zoë@example.com/* /* */ , bob */", List.of("zoë@example", "com"),
            "'it\\'s'", List.of("it's"),
            "r'a\\b'", List.of("a\\b"))
        .forEach(
            (text, name) -> {
              StatementParser parser = parser(text);
              assertEquals(name, parser.name(parser.next()));
              parser.expectEnd();
            });
  }

  @Test
  void parenthesesInQuotesAndCommentsDoNotEndAnExpression() {
    for (String text :
        List.of("", "f(a) /* /* */ ) */ > 1", "'😀\\')' = `)`", "r'\\' -- )\n = \")\"")) {
      StatementParser parser = parser("/* 😀 */ (" + text + ") TO");
      assertEquals(text, parser.enclosed());
      assertEquals("TO", parser.next());
    }
  }

  @Test
  void anUnclosedDelimiterIsASyntaxError() {
    for (String text : List.of("bob /* a", "bob'", "`bob", "(a", "bob/*+ a */")) {
      String message = assertThrows(Exception.class, () -> parser(text), text).getMessage();
      assertTrue(message.contains("not expected"), message);
    }
  }
}
