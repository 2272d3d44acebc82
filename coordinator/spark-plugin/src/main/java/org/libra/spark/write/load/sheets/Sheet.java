package org.libra.spark.write.load.sheets;

import java.io.Closeable;
import java.io.IOException;
import org.libra.spark.write.load.formats.FileRows;

/** A CSV file or a worksheet. It can be read several times. */
interface Sheet {
  interface Rows extends Closeable {
    /** Returns null at the end. */
    Row next() throws IOException;
  }

  /** Starts to read behind the lines that the user has chosen to skip. */
  Rows open() throws IOException;

  String name();

  /** Returns the separator of the fields; null for a worksheet, whose rows can end anywhere. */
  Character separator();

  /** Returns "line" or "row". */
  default String unit() {
    return separator() == null ? "row" : "line";
  }

  default String place(long line) {
    return unit() + " " + line + " of " + name();
  }

  default RuntimeException invalid(long line, String problem) {
    return FileRows.invalid(place(line) + ": " + problem);
  }
}
