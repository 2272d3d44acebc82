package org.libra.spark.write.load.sheets;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.regex.Pattern;
import java.util.stream.IntStream;
import org.libra.spark.write.load.formats.FileValues.Atom;
import org.libra.spark.write.load.formats.Misfit;

/**
 * Finds the header among the first rows of a sheet. It skips a title only if the title cannot be
 * the header, and the next row is one.
 */
final class SheetHeader {
  static final int SAMPLE_CHARACTERS = 1_000_000;
  private static final int SAMPLE_ROWS = 50;

  /** Such a word among values says nothing about its row. */
  private static final Pattern NO_VALUE =
      Pattern.compile(
          "(?i)n[/.]?a[.]?|null|none|nil|unknown|missing|\\\\N|[-?.\u2013\u2014]+|#[\\w/]+[!?]?");

  private final Sheet sheet;
  private final SheetColumn.Context context;
  private final Set<String> known;

  /** The first rows that are not empty. */
  private final List<Row> rows = new ArrayList<>();

  private final int position;

  /**
   * Reads the first rows.
   *
   * @param isFirstRow whether the user has said where the header is
   * @param known the names of the columns of the table, or those that the user has declared
   */
  SheetHeader(
      SheetColumn.Context context, boolean isFirstRow, Set<String> known, NullTexts nullTexts)
      throws IOException {
    this.context = context;
    this.known = known;
    sheet = context.sheet();
    try (Sheet.Rows all = sheet.open()) {
      long length = 0;
      for (Row row;
          rows.size() < SAMPLE_ROWS && length < SAMPLE_CHARACTERS && (row = all.next()) != null; ) {
        if (!nullTexts.removeFrom(new Row(row.line(), row.cells().clone())).isEmpty()
            || (rows.isEmpty() && !row.isEmpty())) {
          rows.add(row);
          length += row.filled().stream().mapToInt(it -> it.text().length()).sum();
        }
      }
    }
    position = isFirstRow || rows.isEmpty() ? 0 : afterTitles();
    if (!isFirstRow && !rows.isEmpty()) {
      refuseSecondHeader();
    }
    if (position > 0) {
      String first = Misfit.shown(rows.get(0).filled().get(0));
      context
          .notes()
          .accept(
              "the header is in %s; skipped what is above it, beginning with %s"
                  .formatted(sheet.place(line()), first));
    }
  }

  /** Returns the line of the header; 0 if the sheet is empty. */
  long line() {
    return rows.isEmpty() ? 0 : rows.get(position).line();
  }

  /** Returns the name of each column; null for one that has none. */
  List<String> names() {
    List<String> names = new ArrayList<>();
    Set<String> seen = new TreeSet<>(String.CASE_INSENSITIVE_ORDER);
    for (int i = 0, width = rows.isEmpty() ? 0 : width(); i < width; i++) {
      Atom cell = rows.get(position).at(i);
      names.add(cell == null ? null : cell.text().strip());
      String name = cell == null ? unnamed(i) : names.get(i);
      if (!seen.add(name)) {
        throw sheet.invalid(line(), "the header has the column `" + name + "` twice");
      }
    }
    return names;
  }

  static String unnamed(int column) {
    return "_c" + column;
  }

  /** Some programs end only the header with a separator, or only the other lines. */
  private int width() {
    List<Row> below = rows.subList(position + 1, rows.size());
    int own = rows.get(position).cells().length;
    int longest = below.stream().mapToInt(it -> it.cells().length).max().orElse(own);
    if (sheet.separator() == null) {
      return Math.max(own, longest);
    }
    // In a single line, an empty last field can be the sign of a separator inside of a value.
    boolean endsEach =
        below.size() > 1
            && below.stream().allMatch(it -> it.cells().length == own + 1 && it.at(own) == null);
    boolean endsHeader =
        longest == own - 1 && longest > 0 && rows.get(position).at(longest) == null;
    return endsEach || endsHeader ? longest : own;
  }

  private int afterTitles() {
    int usualLength = rows.get(rows.size() - 1).cells().length;
    int next = 0;
    while (next < rows.size() && mayBeTitle(rows.get(next), usualLength)) {
      next++;
    }
    if (next == 0 || next == rows.size()) {
      return 0;
    }
    Row title = rows.get(0);
    Row header = rows.get(next);
    boolean isShorter = sheet.separator() != null && title.cells().length < header.cells().length;
    boolean isApart =
        header.line() > rows.get(next - 1).line() + 1
            || title.filled().get(0).text().startsWith("# ");
    boolean hasTwoColumns = header.cells().length == 2 && !isShorter;
    // pandas gives its index no name.
    if ((hasTwoColumns && title.at(0) == null)
        || (hasKnownNames(title) && !hasKnownNames(header))) {
      return 0;
    } else if (isHeader(next) || (isApart && hasOnlyText(header))) {
      return next;
    } else if ((hasTwoColumns && !hasOnlyText(header)) || next == rows.size() - 1) {
      return 0;
    }
    throw askForHeader(
        header, "this or " + sheet.unit() + " " + title.line() + " can be the header", title);
  }

  private boolean mayBeTitle(Row row, int usualLength) {
    List<Atom> filled = row.filled();
    boolean isComment = sheet.separator() != null && filled.get(0).text().startsWith("#");
    return filled.size() == 1 || (isComment && row.cells().length != usualLength);
  }

  private boolean hasKnownNames(Row row) {
    return row.filled().stream().allMatch(cell -> known.contains(cell.text().strip()));
  }

  private boolean hasOnlyText(Row row) {
    return row.filled().stream().noneMatch(context::isValue);
  }

  /** Returns whether a row has the table's names, or has only text and some of it above values. */
  private boolean isHeader(int index) {
    return hasKnownNames(rows.get(index)) || textsAboveValues(index) > 0;
  }

  /** Counts the columns with values below a row; 0 unless the row has only text. */
  private long textsAboveValues(int index) {
    Row row = rows.get(index);
    return !hasOnlyText(row)
        ? 0
        : IntStream.range(0, row.cells().length)
            .filter(it -> row.at(it) != null && !isNoValue(row.at(it)) && hasValuesBelow(index, it))
            .count();
  }

  private static boolean isNoValue(Atom cell) {
    return NO_VALUE.matcher(cell.text().strip()).matches();
  }

  /** A later row can be a total, so most of the cells suffice. */
  private boolean hasValuesBelow(int index, int column) {
    List<Atom> below =
        rows.subList(index + 1, rows.size()).stream()
            .map(row -> row.at(column))
            .filter(cell -> cell != null && !isNoValue(cell))
            .toList();
    return !below.isEmpty()
        && context.isValue(below.get(0))
        && below.stream().filter(context::isValue).count() * 2 > below.size();
  }

  /** Refuses a later row that is a better header, and a row of units below the header. */
  private void refuseSecondHeader() {
    Row header = rows.get(position);
    if (hasKnownNames(header) && header.filled().size() == header.cells().length) {
      return;
    }
    int named = header.filled().size();
    for (int i = position + 1; i < rows.size(); i++) {
      Row row = rows.get(i);
      if (row.filled().size() > named) {
        if (isHeader(i)) {
          throw askForHeader(row, "this looks like the header", header);
        }
        break;
      }
    }
    if (position + 2 >= rows.size()) {
      return;
    }
    Row next = rows.get(position + 1);
    long labels = textsAboveValues(position + 1);
    boolean hasGaps = next.filled().size() < rows.get(position + 2).filled().size();
    if (labels > 1 || (labels > 0 && hasGaps)) {
      throw sheet.invalid(
          next.line(),
          ("it has only text such as %s above values, like a second header or units. Delete it, or"
                  + " name its texts with --null. Add --skip-rows %d if it is the header, or"
                  + " --skip-rows %d if it is data")
              .formatted(Misfit.shown(next.filled().get(0)), next.line() - 1, header.line() - 1));
    }
  }

  private RuntimeException askForHeader(Row later, String problem, Row earlier) {
    return sheet.invalid(
        later.line(),
        "%s. Add --skip-rows %d if it is, or --skip-rows %d if %s %d is"
            .formatted(
                problem, later.line() - 1, earlier.line() - 1, sheet.unit(), earlier.line()));
  }
}
