package org.libra.spark.write.load;

import org.apache.commons.lang3.StringUtils;

/** Says that a column cannot hold a value of the file. The reader adds the line. */
final class Misfit extends RuntimeException {
  private static final long serialVersionUID = 1;

  private static final int SHOWN_CHARACTERS = 80;

  /** The names and positions that lead from the row to the value, each with its separator. */
  private String path = "";

  /**
   * Creates the error.
   *
   * @param problem continues a sentence whose subject is the column
   */
  Misfit(String problem) {
    super(problem, null, false, false);
  }

  /**
   * Returns the error for a value.
   *
   * @param reason follows the word "which"
   */
  static Misfit of(Object value, String reason) {
    String text = StringUtils.abbreviate(FileValues.textOf(value), SHOWN_CHARACTERS);
    return new Misfit("is '" + text + "', which " + reason);
  }

  Misfit inField(String name) {
    path = "." + StringUtils.abbreviate(name, SHOWN_CHARACTERS) + path;
    return this;
  }

  Misfit inElement(int index) {
    path = "[" + index + "]" + path;
    return this;
  }

  @Override
  public String getMessage() {
    return (path.isEmpty() ? "the row" : "`" + path.substring(1) + "`") + " " + super.getMessage();
  }
}
