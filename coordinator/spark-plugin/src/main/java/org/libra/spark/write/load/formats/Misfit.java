package org.libra.spark.write.load.formats;

import org.apache.commons.lang3.StringUtils;

/** Says that a column cannot hold a value of the file. The reader adds the line. */
public final class Misfit extends RuntimeException {
  private static final long serialVersionUID = 1;

  private static final int SHOWN_CHARACTERS = 80;

  /** The names and positions that lead from the row to the value, each with its separator. */
  private String path = "";

  /**
   * Creates the error.
   *
   * @param problem continues a sentence whose subject is the column
   */
  public Misfit(String problem) {
    super(problem, null, false, false);
  }

  /**
   * Returns the error for a value.
   *
   * @param reason follows the word "which"
   */
  public static Misfit of(Object value, String reason) {
    return new Misfit("is " + shown(value) + ", which " + reason);
  }

  /** Returns the start of a value in quotes, for a message of one line. */
  public static String shown(Object value) {
    String text = StringUtils.abbreviate(FileValues.textOf(value), SHOWN_CHARACTERS);
    return "'" + text.replaceAll("\\p{Cc}", " ") + "'";
  }

  public Misfit inField(String name) {
    path = "." + StringUtils.abbreviate(name, SHOWN_CHARACTERS) + path;
    return this;
  }

  public Misfit inElement(int index) {
    path = "[" + index + "]" + path;
    return this;
  }

  @Override
  public String getMessage() {
    return (path.isEmpty() ? "the row" : "`" + path.substring(1) + "`") + " " + super.getMessage();
  }
}
