package org.libra.spark.write.load.sheets;

/** One way to read the texts of one column. It may remember what it has read. */
interface Spelling {
  /**
   * Returns a value as SQL writes it, such as 1250.50 or 2026-03-14; null if it is not spelled in
   * this way.
   *
   * @param text is not empty, and has no surrounding spaces
   */
  String canonical(String text);

  /** Returns the option that chooses this spelling for a text. */
  String optionFor(String text);
}
