package org.libra.spark.write.load.sheets;

import java.io.IOException;
import java.math.BigDecimal;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.regex.Pattern;
import java.util.stream.IntStream;
import org.libra.spark.write.load.formats.FileValues.Atom;
import org.libra.spark.write.load.formats.FileValues.JsonLiteral;

/** Finds a row of totals, or a footer, at the end of a sheet. As data, totals double each sum. */
final class Totals {
  private static final String WORD =
      "(?iu)((grand|sub)[-"
          + " ]?)?(total|totals|totale|totaal|sum|summe|somme|suma|gesamt|insgesamt|gesamtsumme|gesamtergebnis|ergebnis|total"
          + " général|total general|итого|всего|合計|合计|总计)";
  private static final Pattern LABEL = Pattern.compile(WORD + "\\h?:?");
  private static final Pattern STARTS_WITH_LABEL = Pattern.compile(WORD + "\\h.*");
  private static final Pattern ENDS_WITH_LABEL = Pattern.compile("(.{1,60}\\h)?" + WORD + "\\h?:?");
  private static final int KEPT_ROWS = 6;
  private static final int MAX_NUMBER_CHARACTERS = 50;

  private final DataRows.Layout layout;
  private final SheetColumn.Context context;
  private final Deque<Row> last = new ArrayDeque<>();
  private Row subtotal;

  /**
   * Rows that may be no data.
   *
   * @param line that of the first of them
   * @param rows how many rows must be skipped, with those that the user has skipped already
   */
  record Found(long line, int rows, String kind) {}

  Totals(DataRows.Layout layout, SheetColumn.Context context) {
    this.layout = layout;
    this.context = context;
  }

  void add(Row row) {
    if (last.size() == KEPT_ROWS) {
      last.remove();
    }
    Row above = last.peekLast();
    if (subtotal == null && above != null && isSubtotal(above) && !isRemark(row)) {
      subtotal = above;
    }
    last.add(row);
  }

  /**
   * Returns the first row above the end that looks like a subtotal, such as "North Total"; or null.
   */
  Row subtotal() {
    return subtotal;
  }

  /** Looks for an empty cell first, because that is cheaper than matching the label. */
  private boolean isSubtotal(Row row) {
    Atom label = null;
    boolean hasGap = false;
    for (Atom cell : row.cells()) {
      hasGap |= cell == null;
      label = label == null ? cell : label;
    }
    return hasGap
        && label != null
        && Character.isLetter(label.text().isEmpty() ? ' ' : label.text().charAt(0))
        && ENDS_WITH_LABEL.matcher(label.text()).matches();
  }

  /** Returns null if the sheet ends with data. */
  Found find() throws IOException {
    List<Row> rows = List.copyOf(last);
    if (layout.width() < 2 || rows.size() < 2) {
      return null;
    }
    int end = rows.size();
    while (end > 1 && isRemark(rows.get(end - 1))) {
      end--;
    }
    int count = layout.skippedLast() + rows.size() - end;
    if (end > 1 && isTotal(rows.get(end - 1), rows.get(end - 2))) {
      return new Found(rows.get(end - 1).line(), count + 1, "a row of totals");
    }
    Row data = rows.get(end - 1);
    boolean hasFooter =
        end < rows.size()
            && data.filled().size() > 2
            && rows.get(end).line() > data.line() + 1
            && data.filled().stream().noneMatch(cell -> cell.text().contains("\n"));
    return hasFooter ? new Found(rows.get(end).line(), count, "a footer") : null;
  }

  private boolean isRemark(Row row) {
    return row.filled().size() == 1 && !context.isValue(row.filled().get(0));
  }

  private boolean isTotal(Row row, Row above) throws IOException {
    if (row.filled().stream().noneMatch(context::isValue)) {
      return false;
    } else if (hasLabel(row, LABEL)) {
      return true;
    }
    int first =
        IntStream.range(0, layout.width()).filter(it -> above.at(it) != null).findFirst().orElse(0);
    boolean lacksKey =
        row.at(first) == null
            || (context.isValue(above.at(first)) && !context.isValue(row.at(first)));
    return (lacksKey || hasLabel(row, STARTS_WITH_LABEL)) && hasSum(row);
  }

  private static boolean hasLabel(Row row, Pattern label) {
    return row.filled().stream()
        .limit(2)
        .anyMatch(cell -> label.matcher(cell.text().strip()).matches());
  }

  /** Reads the sheet once more. Each number may have been rounded to the digits that it shows. */
  private boolean hasSum(Row total) throws IOException {
    for (char mark : new char[] {'.', ','}) {
      BigDecimal[] rest = new BigDecimal[layout.width()];
      int[] summands = new int[rest.length];
      for (int i = 0; i < rest.length; i++) {
        rest[i] = numberOf(total.at(i), mark);
      }
      try (DataRows rows = layout.open()) {
        for (Row row = rows.next(); row.line() < total.line(); row = rows.next()) {
          for (int i = 0; i < rest.length; i++) {
            BigDecimal number = rest[i] == null ? null : numberOf(row.at(i), mark);
            if (number != null && number.signum() != 0) {
              rest[i] = rest[i].subtract(number);
              summands[i]++;
            }
          }
        }
      }
      for (int i = 0; i < rest.length; i++) {
        if (summands[i] > 1 && isRoundingError(rest[i], numberOf(total.at(i), mark), summands[i])) {
          return true;
        }
      }
    }
    return false;
  }

  private static boolean isRoundingError(BigDecimal rest, BigDecimal total, int summands) {
    double ofDigits = total.scale() > 0 ? total.ulp().doubleValue() * Math.sqrt(summands) : 0;
    return Math.abs(rest.doubleValue())
        <= Math.max(ofDigits, Math.abs(total.doubleValue()) * 1e-12);
  }

  private static BigDecimal numberOf(Atom cell, char mark) {
    if (cell == null || cell.text().length() > MAX_NUMBER_CHARACTERS) {
      return null;
    }
    String text =
        new NumberSpelling(cell instanceof JsonLiteral ? '.' : mark).canonical(cell.text().strip());
    return text != null && text.matches("[-+]?[\\d.]+([eE][-+]?\\d\\d?)?")
        ? new BigDecimal(text)
        : null;
  }
}
