package org.libra.spark.write.load.sheets;

import java.util.List;

/** Booleans, in the words of several languages' spreadsheets, and the dates of ISO 8601. */
final class PlainSpelling implements Spelling {
  private static final List<String> TRUE =
      List.of("true", "wahr", "vrai", "verdadero", "vero", "waar");
  private static final List<String> FALSE = List.of("false", "falsch", "faux", "falso", "onwaar");
  private static final int DIGITS_OF_YEAR = 4;

  @Override
  public String canonical(String text) {
    int start = text.charAt(0) == '-' || text.charAt(0) == '+' ? 1 : 0;
    int end = start;
    while (end < text.length() && Character.isDigit(text.charAt(end))) {
      end++;
    }
    if (end > start) {
      return end - start >= DIGITS_OF_YEAR && text.startsWith("-", end) ? text : null;
    }
    return has(TRUE, text) ? "true" : has(FALSE, text) ? "false" : null;
  }

  private static boolean has(List<String> words, String text) {
    for (String word : words) {
      if (word.equalsIgnoreCase(text)) {
        return true;
      }
    }
    return false;
  }

  @Override
  public String optionFor(String text) {
    return "--date-format yyyy-MM-dd";
  }
}
