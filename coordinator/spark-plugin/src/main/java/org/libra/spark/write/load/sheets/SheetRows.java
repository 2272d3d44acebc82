package org.libra.spark.write.load.sheets;

import static org.libra.spark.write.load.formats.FileOptions.DATE_FORMAT;
import static org.libra.spark.write.load.formats.FileOptions.DECIMAL_MARK;
import static org.libra.spark.write.load.formats.FileOptions.ENCODING;
import static org.libra.spark.write.load.formats.FileOptions.NULL_TEXT;
import static org.libra.spark.write.load.formats.FileOptions.SEPARATOR;
import static org.libra.spark.write.load.formats.FileOptions.SHEET;
import static org.libra.spark.write.load.formats.FileOptions.SKIP_LAST_ROWS;
import static org.libra.spark.write.load.formats.FileOptions.SKIP_ROWS;

import java.io.IOException;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.function.Consumer;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DataTypes;
import org.apache.spark.sql.types.StructField;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.write.load.formats.FileOptions;
import org.libra.spark.write.load.formats.FileRows;
import org.libra.spark.write.load.formats.InferredType;

/** The table in a CSV file or a worksheet. A first pass finds its extent, spellings and types. */
public final class SheetRows implements FileRows {
  private final Sheet sheet;
  private final SheetColumn[] columns;

  /** The positions of the columns that have a name or a value. */
  private final int[] used;

  private final DataRows rows;
  private long line;

  /**
   * Opens a CSV file.
   *
   * @param known the types that are not inferred, by name
   * @param notes gets a sentence for each thing that the user should check
   */
  public static SheetRows ofCsv(
      Path file,
      String name,
      FileOptions options,
      Map<String, DataType> known,
      Consumer<String> notes)
      throws IOException {
    options.allowOnly(
        name, ENCODING, SEPARATOR, DECIMAL_MARK, DATE_FORMAT, SKIP_ROWS, SKIP_LAST_ROWS, NULL_TEXT);
    return new SheetRows(new CsvSheet(file, name, options), options, known, notes);
  }

  /** Opens a sheet of a workbook. See {@link #ofCsv}. */
  public static SheetRows ofWorkbook(
      Path file,
      String name,
      FileOptions options,
      Map<String, DataType> known,
      Consumer<String> notes)
      throws IOException {
    options.allowOnly(name, SHEET, DECIMAL_MARK, DATE_FORMAT, SKIP_ROWS, SKIP_LAST_ROWS, NULL_TEXT);
    return new SheetRows(new Worksheet(file, name, options, notes), options, known, notes);
  }

  private SheetRows(
      Sheet sheet, FileOptions options, Map<String, DataType> known, Consumer<String> notes)
      throws IOException {
    this.sheet = sheet;
    var context =
        new SheetColumn.Context(
            sheet, options.decimalMark(), DatePattern.of(options), new InferredType(), notes);
    var nullTexts = new NullTexts(options.nullTexts());
    var header = new SheetHeader(context, options.skipRows() != null, known.keySet(), nullTexts);
    List<String> names = header.names();
    columns = new SheetColumn[names.size()];
    for (int i = 0; i < columns.length; i++) {
      String name = Objects.requireNonNullElse(names.get(i), SheetHeader.unnamed(i));
      columns[i] = new SheetColumn(name, known.get(name), context);
    }
    int skippedLast = Objects.requireNonNullElse(options.skipLastRows(), 0);
    var layout = new DataRows.Layout(sheet, header.line(), columns.length, skippedLast, nullTexts);
    if (columns.length > 0) {
      scan(layout, context, options.skipLastRows() != null);
    }
    Set<Character> marks =
        Arrays.stream(columns)
            .map(SheetColumn::shownMark)
            .filter(Objects::nonNull)
            .collect(Collectors.toSet());
    Arrays.stream(columns).forEach(column -> column.choose(marks));
    used =
        IntStream.range(0, columns.length)
            .filter(it -> names.get(it) != null || !columns[it].isUnused())
            .toArray();
    rows = layout.open();
  }

  private void scan(DataRows.Layout layout, SheetColumn.Context context, boolean isEndChosen)
      throws IOException {
    Totals totals = new Totals(layout, context);
    try (DataRows all = layout.open()) {
      for (Row row; (row = all.next()) != null; ) {
        for (int i = 0; i < columns.length; i++) {
          columns[i].add(row.cells()[i], row.line());
        }
        totals.add(row);
      }
      if (all.emptyRows() > 0) {
        context
            .notes()
            .accept(
                "skipped the rows of %s that have no value: %d"
                    .formatted(sheet.name(), all.emptyRows()));
      }
      if (!all.skipped().isEmpty()) {
        context
            .notes()
            .accept(
                "skipped everything from %s on"
                    .formatted(sheet.place(all.skipped().get(0).line())));
      }
    }
    if (totals.subtotal() != null && !isEndChosen) {
      throw sheet.invalid(
          totals.subtotal().line(),
          "this looks like a subtotal. Delete such rows, or add --skip-last-rows 0 if they are"
              + " data");
    } else if (totals.subtotal() != null) {
      context
          .notes()
          .accept(
              "loaded %s, although it looks like a subtotal"
                  .formatted(sheet.place(totals.subtotal().line())));
    }
    Totals.Found found = totals.find();
    if (found != null && !isEndChosen) {
      throw sheet.invalid(
          found.line(),
          "this looks like %s. Add --skip-last-rows %d to leave it out, or --skip-last-rows 0 if it is data"
              .formatted(found.kind(), found.rows()));
    } else if (found != null) {
      context
          .notes()
          .accept(
              "loaded %s, although it looks like %s"
                  .formatted(sheet.place(found.line()), found.kind()));
    }
  }

  @Override
  public StructType schema() {
    return new StructType(
        Arrays.stream(used)
            .mapToObj(
                it -> DataTypes.createStructField(columns[it].name(), columns[it].type(), true))
            .toArray(StructField[]::new));
  }

  @Override
  public Object[] next() throws IOException {
    Row row = rows.next();
    if (row == null) {
      return null;
    }
    line = row.line();
    Object[] values = new Object[used.length];
    for (int i = 0; i < values.length; i++) {
      values[i] = columns[used[i]].read(row.cells()[used[i]]);
    }
    return values;
  }

  @Override
  public RuntimeException invalidRow(String problem) {
    return sheet.invalid(line, problem);
  }

  @Override
  public void close() throws IOException {
    rows.close();
  }
}
