package org.libra.spark.write.load.sheets;

import java.util.Arrays;
import java.util.List;
import org.libra.spark.write.load.formats.FileValues.Atom;

/**
 * A record of a CSV file, or a row of a worksheet.
 *
 * @param line where it begins, from 1
 * @param cells null for a cell without a value
 */
record Row(long line, Atom[] cells) {
  static boolean isBlank(Atom cell) {
    return cell == null || cell.text().isBlank();
  }

  /** Returns null for a cell that is blank, or beyond the row's end. */
  Atom at(int column) {
    return column < cells.length && !isBlank(cells[column]) ? cells[column] : null;
  }

  /** Returns the cells that are not blank. */
  List<Atom> filled() {
    return Arrays.stream(cells).filter(cell -> !isBlank(cell)).toList();
  }

  boolean isEmpty() {
    for (Atom cell : cells) {
      if (!isBlank(cell)) {
        return false;
      }
    }
    return true;
  }
}
