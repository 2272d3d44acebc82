package org.libra.spark.launch;

import java.util.ArrayList;
import java.util.List;
import java.util.regex.Pattern;

/** Extracts the error message from the output of a failed program. */
public final class ExceptionExtractor {
  private static final int MAX_LINES = 20;
  private static final int MAX_LINE = 1_000;

  /** How many frames of a Java stack trace are kept for each exception. */
  private static final int MAX_FRAMES = 2;

  /**
   * Matches the first line of an error message from Java, from Python or from Spark's own programs.
   */
  private static final Pattern BEGIN =
      Pattern.compile("Exception in thread \"|Traceback \\(most recent call last\\):|Error: ");

  /** Matches a line of Spark's own log, such as one that starts with a time or is a JSON object. */
  private static final Pattern LOG_LINE =
      Pattern.compile(
          "\\d{2,4}[/-]\\d\\d[/-]\\d\\d[ T]\\d\\d:\\d\\d:\\d\\d.*|\\{\"ts\":.*|WARNING: .*|Using"
              + " Spark's default log4j.*");

  private static final Pattern JAVA_FRAME =
      Pattern.compile("\\s+(at .+\\(.*\\).*|\\.\\.\\. \\d+ more)");

  private ExceptionExtractor() {}

  /**
   * Returns the lines that explain the failure.
   *
   * @param output the last lines that the program has written
   */
  public static List<String> extractFrom(List<String> output) {
    int begin = 0;
    for (int i = 0; i < output.size(); i++) {
      if (BEGIN.matcher(output.get(i)).lookingAt()) {
        begin = i;
      }
    }
    List<String> lines = new ArrayList<>();
    int frames = 0;
    for (String line : output.subList(begin, output.size())) {
      frames = JAVA_FRAME.matcher(line).matches() ? frames + 1 : 0;
      if (frames <= MAX_FRAMES && !line.isBlank() && !isLog(line)) {
        lines.add(line.length() > MAX_LINE ? line.substring(0, MAX_LINE) : line);
      }
    }
    // If there are too many lines, keep the first line and the last ones. Java prints the
    // exception's name at the start of a stack trace, and Python prints it at the end.
    while (lines.size() > MAX_LINES) {
      lines.remove(1);
    }
    return lines;
  }

  private static boolean isLog(String line) {
    return line.startsWith(ExecutorOutputForwarder.PREFIX)
        || line.startsWith(BatchLog.LIBRA_PREFIX)
        || LOG_LINE.matcher(line).matches();
  }
}
