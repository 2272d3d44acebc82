package org.libra.spark.write.load;

import java.io.IOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.ToIntFunction;
import java.util.stream.IntStream;
import org.apache.commons.lang3.StringUtils;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.write.load.FileValues.Text;

/**
 * Reads RFC 4180 with a header. Spark's own reader cannot name a line, and accepts a quote that is
 * never closed.
 */
final class CsvRows implements FileRows {
  private static final List<Character> SEPARATORS = List.of(',', ';', '\t', '|');

  private final char separator;
  private final List<String> header;
  private final TextFile text;
  private final StructType schema;

  /** Opens a file. It infers no type for the columns in {@code known}. */
  CsvRows(Path file, String name, Set<String> known) throws IOException {
    separator = name.toLowerCase(Locale.ROOT).endsWith(".tsv") ? '\t' : separatorOf(file, name);
    try (TextFile all = new TextFile(file, name)) {
      header = readHeader(all);
      schema = infer(all, known);
    }
    text = new TextFile(file, name);
    readHeader(text);
  }

  /** Returns the most frequent separator of the header, outside of quotes. A tie is an error. */
  private static char separatorOf(Path file, String name) throws IOException {
    try (TextFile text = new TextFile(file, name)) {
      StringBuilder unquoted = new StringBuilder();
      skipEmptyLines(text);
      text.beginRecord(text.line());
      for (boolean isQuoted = false; isQuoted ? text.peek() >= 0 : !endsLine(text.peek()); ) {
        char next = (char) text.read();
        isQuoted ^= next == '"';
        unquoted.append(isQuoted ? ' ' : next);
      }
      ToIntFunction<Character> count = separator -> StringUtils.countMatches(unquoted, separator);
      int most = SEPARATORS.stream().mapToInt(count).max().orElseThrow();
      List<Character> best =
          SEPARATORS.stream().filter(it -> count.applyAsInt(it) == most).toList();
      if (most > 0 && best.size() > 1) {
        throw text.invalid(
            "the header has '%s' as often as '%s', so the separator is unclear. Put the names of the columns into quotes"
                .formatted(best.get(0), best.get(1)));
      }
      return best.get(0);
    }
  }

  private List<String> readHeader(TextFile from) throws IOException {
    List<String> names = new ArrayList<>();
    Set<String> seen = new TreeSet<>(String.CASE_INSENSITIVE_ORDER);
    skipEmptyLines(from);
    for (String field : readFields(from)) {
      String name = StringUtils.isBlank(field) ? "_c" + names.size() : field.strip();
      if (!seen.add(name)) {
        throw from.invalid("the header has the column `" + name + "` twice");
      }
      names.add(name);
    }
    return names;
  }

  private StructType infer(TextFile from, Set<String> known) throws IOException {
    InferredType rows = new InferredType();
    List<InferredType> columns = header.stream().map(rows::field).toList();
    int[] unknown =
        IntStream.range(0, header.size()).filter(it -> !known.contains(header.get(it))).toArray();
    for (List<String> row; unknown.length > 0 && !(row = readRow(from)).isEmpty(); ) {
      for (int position : unknown) {
        columns.get(position).add(valueOf(row.get(position)));
      }
    }
    return rows.struct();
  }

  private static Text valueOf(String field) {
    return field == null ? null : new Text(field);
  }

  @Override
  public StructType schema() {
    return schema;
  }

  @Override
  public Object[] next() throws IOException {
    List<String> row = readRow(text);
    Object[] values = new Object[row.size()];
    Arrays.setAll(values, position -> valueOf(row.get(position)));
    return row.isEmpty() ? null : values;
  }

  private List<String> readRow(TextFile from) throws IOException {
    from.skipIf('\r');
    from.skipIf('\n');
    // With one column, an empty line is a NULL.
    if (header.size() > 1) {
      skipEmptyLines(from);
    }
    List<String> row = readFields(from);
    if (!row.isEmpty() && row.size() != header.size()) {
      throw from.invalid(
          "the header has " + header.size() + " fields, but this line has " + row.size());
    }
    return row;
  }

  /** Returns no fields at the end of the file. */
  private List<String> readFields(TextFile from) throws IOException {
    List<String> fields = new ArrayList<>();
    from.beginRecord(from.line());
    for (boolean hasMore = from.peek() >= 0; hasMore; hasMore = from.skipIf(separator)) {
      fields.add(from.skipIf('"') ? readQuoted(from) : readPlain(from));
      if (fields.size() > MAX_COLUMNS) {
        throw from.invalid("there are more than " + MAX_COLUMNS + " fields");
      }
    }
    if (!endsLine(from.peek())) {
      throw from.invalid("text follows a closing quote. Write a quote inside a field as \"\"");
    }
    return fields;
  }

  private String readPlain(TextFile from) throws IOException {
    StringBuilder field = new StringBuilder();
    while (from.peek() != separator && !endsLine(from.peek())) {
      field.append((char) from.read());
    }
    return field.isEmpty() ? null : field.toString();
  }

  private static String readQuoted(TextFile from) throws IOException {
    StringBuilder field = new StringBuilder();
    for (int next = from.read(); next != '"' || from.skipIf('"'); next = from.read()) {
      if (next < 0) {
        throw from.invalid("a quote is never closed");
      }
      field.append((char) next);
    }
    return field.toString();
  }

  private static void skipEmptyLines(TextFile from) throws IOException {
    while (from.peek() == '\n' || from.peek() == '\r') {
      from.read();
    }
  }

  private static boolean endsLine(int next) {
    return next < 0 || next == '\n' || next == '\r';
  }

  @Override
  public RuntimeException invalidRow(String problem) {
    return text.invalid(problem);
  }

  @Override
  public void close() throws IOException {
    text.close();
  }
}
