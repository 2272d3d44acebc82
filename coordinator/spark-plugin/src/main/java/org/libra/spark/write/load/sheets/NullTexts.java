package org.libra.spark.write.load.sheets;

import java.util.List;
import org.libra.spark.write.load.formats.FileValues.Atom;

/** The texts that the user has named as NULL, such as n/a. */
record NullTexts(List<String> texts) {
  /** Empties the cells with such a text, and returns the same row. */
  Row removeFrom(Row row) {
    Atom[] cells = row.cells();
    for (int i = 0; !texts.isEmpty() && i < cells.length; i++) {
      if (cells[i] != null && texts.contains(cells[i].text().strip())) {
        cells[i] = null;
      }
    }
    return row;
  }
}
