package org.libra.spark.write.load.sheets;

import java.io.IOException;
import java.util.ArrayDeque;
import java.util.Arrays;
import java.util.Deque;
import java.util.List;

/** The rows below a header, all with its width, without empty rows and the skipped last ones. */
final class DataRows implements Sheet.Rows {
  /** Where the data of a sheet are. */
  record Layout(Sheet sheet, long headerLine, int width, int skippedLast, NullTexts nullTexts) {
    DataRows open() throws IOException {
      return new DataRows(this);
    }
  }

  private static final int MAX_WAITING_ROWS = 100_000;

  private final Layout layout;
  private final Sheet.Rows all;
  private final Deque<Row> ahead = new ArrayDeque<>();
  private int filledAhead;
  private long emptyRows;

  private DataRows(Layout layout) throws IOException {
    this.layout = layout;
    all = layout.sheet().open();
  }

  @Override
  public Row next() throws IOException {
    // With one column, an empty line is a NULL. It waits only behind a row that may be skipped.
    while (ahead.isEmpty()
        || (!ahead.getFirst().isEmpty() && filledAhead <= layout.skippedLast())) {
      Row row = all.next();
      if (row == null) {
        return null;
      } else if (row.line() <= layout.headerLine()) {
        continue;
      } else if (layout.width() > 1 && layout.nullTexts().removeFrom(row).isEmpty()) {
        emptyRows += row.cells().length > 1 ? 1 : 0;
        continue;
      }
      filledAhead += row.isEmpty() ? 0 : 1;
      ahead.add(row);
      if (ahead.size() > MAX_WAITING_ROWS) {
        throw layout.sheet().invalid(row.line(), "too many lines are empty for --skip-last-rows");
      }
    }
    Row row = ahead.remove();
    filledAhead -= row.isEmpty() ? 0 : 1;
    return layout.nullTexts().removeFrom(row.cells().length == layout.width() ? row : widened(row));
  }

  private Row widened(Row row) {
    Sheet sheet = layout.sheet();
    int width = layout.width();
    int length = row.cells().length;
    if (sheet.separator() != null) {
      throw sheet.invalid(
          row.line(),
          "the header has %d fields, but this line has %d. --skip-rows skips a title, and --skip-last-rows a footer"
              .formatted(width, length));
    }
    for (int i = width; i < length; i++) {
      if (row.at(i) != null) {
        throw sheet.invalid(
            row.line(), "column " + (i + 1) + " has a value, but no name in the header");
      }
    }
    return new Row(row.line(), Arrays.copyOf(row.cells(), width));
  }

  /** Returns the number of rows so far that have separators, but no value. */
  long emptyRows() {
    return emptyRows;
  }

  /** Returns the rows that were skipped at the end, once it is reached. */
  List<Row> skipped() {
    return List.copyOf(ahead);
  }

  @Override
  public void close() throws IOException {
    all.close();
  }
}
