package org.libra.spark.scheduling.diagnostics;

import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.apache.spark.SparkEnv;

/** Prepares the messages of exceptions and log events for users. */
final class Messages {
  static final String REDACTED = "*********(redacted)";
  static final int MAX_CHARS = 3_000;

  /** Bounds the work for a message that quotes a whole plan or record. */
  private static final int MAX_READ_CHARS = 200_000;

  private static final Pattern STACK_FRAME = Pattern.compile("\t+(at |\\.\\.\\. \\d)");

  private Messages() {}

  /**
   * Returns a bounded text without stack frames, and without what the operator has Spark redact.
   */
  static String shorten(String message) {
    String text =
        cut(message == null ? "" : message, MAX_READ_CHARS)
            .lines()
            .filter(it -> !STACK_FRAME.matcher(it).lookingAt())
            .collect(Collectors.joining("\n"));
    SparkEnv spark = SparkEnv.get();
    for (String key :
        new String[] {"spark.redaction.string.regex", "spark.sql.redaction.string.regex"}) {
      if (spark != null && spark.conf().contains(key)) {
        text = text.replaceAll(spark.conf().get(key), REDACTED);
      }
    }
    return cut(text.strip(), MAX_CHARS);
  }

  /** Cuts between words, because coordinators would not recognize half of a secret. */
  private static String cut(String text, int maxChars) {
    if (text.length() <= maxChars) {
      return text;
    }
    int end = maxChars - 2;
    while (end > 0 && !Character.isWhitespace(text.charAt(end))) {
      end--;
    }
    return text.substring(0, end) + " …";
  }
}
