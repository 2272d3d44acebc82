package org.libra.spark.write.load.sheets;

import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonToken;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.function.Consumer;
import org.libra.spark.write.load.formats.FileOptions;
import org.libra.spark.write.load.formats.FileRows;
import org.libra.spark.write.load.formats.FileValues;
import org.libra.spark.write.load.formats.FileValues.Atom;
import org.libra.spark.write.load.formats.FileValues.Text;
import org.libra.spark.write.load.formats.TextFile;

/**
 * Reads a sheet of a workbook, which a coordinator has unpacked to lines of JSON. A number or a
 * boolean is a {@code JsonLiteral}, a text a {@code JsonString}, and a date or time a {@code Text}.
 */
final class Worksheet implements Sheet {
  private final Path file;
  private final String name;
  private final String sheet;
  private final int skippedRows;

  Worksheet(Path file, String name, FileOptions options, Consumer<String> notes)
      throws IOException {
    this.file = file;
    this.name = name;
    skippedRows = Objects.requireNonNullElse(options.skipRows(), 0);
    List<String> all;
    try (TextFile text = openText()) {
      all =
          ((List<?>) FileValues.parseJson(text.readLine()))
              .stream().map(FileValues::textOf).toList();
    }
    String chosen = options.get(FileOptions.SHEET);
    if (all.isEmpty()) {
      throw FileRows.invalid(name + " has no worksheet");
    }
    // Excel does not allow two names that differ only in their case.
    sheet =
        all.stream()
            .filter(it -> chosen == null || it.equalsIgnoreCase(chosen))
            .findFirst()
            .orElseThrow(() -> options.invalid(FileOptions.SHEET, String.join(", ", all)));
    if (chosen == null && all.size() > 1) {
      notes.accept(
          "read the first sheet of %s. --sheet chooses among: %s"
              .formatted(name, String.join(", ", all)));
    }
  }

  private TextFile openText() throws IOException {
    return new TextFile(file, name, StandardCharsets.UTF_8);
  }

  @Override
  public Rows open() throws IOException {
    TextFile text = openText();
    JsonParser tokens = FileValues.JSON.createParser(text);
    return new Rows() {
      private boolean isInSheet;

      @Override
      public Row next() throws IOException {
        for (JsonToken token; (token = tokens.nextToken()) != null; ) {
          text.beginRecord(text.line());
          if (token == JsonToken.VALUE_STRING) {
            if (isInSheet) {
              break;
            }
            isInSheet = tokens.getText().equals(sheet);
          } else if (!isInSheet) {
            tokens.skipChildren();
          } else if (FileValues.readJson(tokens) instanceof List<?> parts
              && numberAt(parts, 0) > skippedRows) {
            return rowOf(parts);
          }
        }
        tokens.close();
        return null;
      }

      @Override
      public void close() throws IOException {
        text.close();
      }
    };
  }

  private static long numberAt(List<?> parts, int index) {
    return Long.parseLong(FileValues.textOf(parts.get(index)));
  }

  private Row rowOf(List<?> parts) {
    long line = numberAt(parts, 0);
    long width = numberAt(parts, parts.size() - 2) + 1;
    if (width > FileRows.MAX_COLUMNS) {
      throw invalid(line, "there are more than " + FileRows.MAX_COLUMNS + " columns");
    }
    Atom[] cells = new Atom[(int) width];
    for (int i = 1; i < parts.size(); i += 2) {
      Object value = parts.get(i + 1);
      if (value == null) {
        throw invalid(
            line,
            "a formula has no stored result. Open the workbook in a spreadsheet, and save it");
      }
      cells[(int) numberAt(parts, i)] =
          value instanceof Map<?, ?> time
              ? new Text(FileValues.textOf(time.get(new Text("time"))))
              : (Atom) value;
    }
    return new Row(line, cells);
  }

  @Override
  public String name() {
    return name;
  }

  @Override
  public Character separator() {
    return null;
  }
}
