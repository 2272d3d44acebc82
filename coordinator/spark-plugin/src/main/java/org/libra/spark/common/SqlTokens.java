package org.libra.spark.common;

import java.util.ArrayList;
import java.util.List;
import org.antlr.v4.runtime.CharStreams;
import org.antlr.v4.runtime.CodePointCharStream;
import org.antlr.v4.runtime.Token;
import org.antlr.v4.runtime.misc.Interval;
import org.apache.spark.sql.catalyst.parser.SqlBaseLexer;
import org.apache.spark.sql.catalyst.parser.UpperCaseCharStream;

/**
 * Reads SQL with Spark's lexer, so that the plug-in and Spark agree on comments and quotes. It
 * skips comments and white space, and reads only as far as it is asked. Tokens keep their case.
 */
public final class SqlTokens {
  private final CodePointCharStream text;
  private final SqlBaseLexer lexer;
  private final List<Token> tokens = new ArrayList<>();

  public SqlTokens(String sql) {
    text = CharStreams.fromString(sql);
    lexer = new SqlBaseLexer(new UpperCaseCharStream(text));
    lexer.removeErrorListeners();
  }

  /** Returns whether there is a token at this index. */
  public boolean has(int index) {
    while (tokens.size() <= index) {
      Token token = lexer.nextToken();
      if (token.getType() == Token.EOF) {
        return false;
      } else if (token.getChannel() == Token.DEFAULT_CHANNEL) {
        tokens.add(token);
      }
    }
    return true;
  }

  /** Returns a token as it was written, with its quotes; "" after the end. */
  public String text(int index) {
    return has(index) ? tokens.get(index).getText() : "";
  }

  /**
   * Returns the name of a token's type in Spark's grammar; "" after the end. The numbers of the
   * types change with each new keyword, so they must not be compiled into the jar.
   */
  public String type(int index) {
    return has(index) ? lexer.getVocabulary().getSymbolicName(tokens.get(index).getType()) : "";
  }

  /** Returns whether these words follow from the index on, unquoted and in any case. */
  public boolean hasWords(int index, String... words) {
    for (int i = 0; i < words.length; i++) {
      if (!text(index + i).equalsIgnoreCase(words[i])) {
        return false;
      }
    }
    return true;
  }

  /** Returns whether another token follows this one without white space or a comment. */
  public boolean touchesNext(int index) {
    return has(index + 1)
        && tokens.get(index).getStopIndex() + 1 == tokens.get(index + 1).getStartIndex();
  }

  /** Returns the original text between two tokens. */
  public String between(int first, int last) {
    return slice(first, has(last) ? tokens.get(last).getStartIndex() : text.size());
  }

  /** Returns the original text after a token, which need not be SQL. */
  public String after(int index) {
    return slice(index, text.size());
  }

  private String slice(int afterToken, int end) {
    return has(afterToken)
        ? text.getText(Interval.of(tokens.get(afterToken).getStopIndex() + 1, end - 1))
        : "";
  }

  /** Returns whether the text ends inside a comment. Spark rejects such a text. */
  public boolean hasUnclosedComment() {
    return !has(Integer.MAX_VALUE) && lexer.has_unclosed_bracketed_comment;
  }

  /** Returns the text with one space in place of each run of comments and white space. */
  public String withoutComments() {
    StringBuilder result = new StringBuilder();
    for (int i = 0; has(i); i++) {
      result.append(text(i)).append(touchesNext(i) ? "" : " ");
    }
    return result.toString();
  }
}
