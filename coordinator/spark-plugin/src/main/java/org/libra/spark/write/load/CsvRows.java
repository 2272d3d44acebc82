package org.libra.spark.write.load;

import java.io.IOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.regex.Pattern;
import org.apache.commons.lang3.StringUtils;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.BoundReference;
import org.apache.spark.sql.catalyst.expressions.Cast;
import org.apache.spark.sql.catalyst.expressions.EvalMode;
import org.apache.spark.sql.catalyst.expressions.GenericInternalRow;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DataTypes;
import org.apache.spark.sql.types.StructType;
import org.apache.spark.unsafe.types.UTF8String;
import scala.Option;

/**
 * Reads RFC 4180 with a header. Spark's own reader cannot name a line, and accepts a quote that is
 * never closed.
 */
final class CsvRows implements FileRows {
  private record Guess(DataType type, Pattern form, Cast cast) {
    Guess(DataType type, String form) {
      this(type, Pattern.compile(form), castTo(type));
    }

    boolean fits(String value) {
      return form.matcher(value).matches() && convert(cast, value) != null;
    }
  }

  /** A column gets the first type that fits all values. Codes such as 01067 stay strings. */
  private final List<Guess> guesses =
      List.of(
          new Guess(DataTypes.LongType, "-?(0|[1-9]\\d{0,18})"),
          new Guess(
              DataTypes.DoubleType,
              "NaN|-?(inf|Infinity|(0|[1-9]\\d{0,14}|(?=\\.))(\\.\\d+)?([eE][-+]?\\d{1,2})?)"),
          new Guess(DataTypes.BooleanType, "(?i)true|false"),
          new Guess(DataTypes.DateType, "\\d{4}-\\d\\d-\\d\\d"),
          new Guess(DataTypes.TimestampType, "\\d{4}-\\d\\d-\\d\\d([T ]\\d\\d:\\d\\d.*)?"));

  private final char separator;
  private final List<String> header;
  private final List<Cast> casts = new ArrayList<>();
  private final TextFile text;
  private StructType schema = new StructType();

  CsvRows(Path file, String name, Map<String, DataType> types) throws IOException {
    separator = name.toLowerCase(Locale.ROOT).endsWith(".tsv") ? '\t' : separatorOf(file, name);
    try (TextFile all = new TextFile(file, name)) {
      header = readHeader(all);
      Map<Integer, List<Guess>> fitting =
          types.keySet().containsAll(header) ? Map.of() : infer(all);
      for (int i = 0; i < header.size(); i++) {
        List<Guess> left = fitting.getOrDefault(i, List.of());
        DataType type =
            types.getOrDefault(
                header.get(i), left.isEmpty() ? DataTypes.StringType : left.get(0).type());
        // For a type such as ARRAY, Spark's analysis explains the mismatch.
        type = Cast.canAnsiCast(DataTypes.StringType, type) ? type : DataTypes.StringType;
        schema = schema.add(header.get(i), type);
        casts.add(castTo(type));
      }
    }
    text = new TextFile(file, name);
    readHeader(text);
  }

  /** Returns the most frequent separator of the header, outside of quotes. */
  private static char separatorOf(Path file, String name) throws IOException {
    StringBuilder unquoted = new StringBuilder();
    try (TextFile text = new TextFile(file, name)) {
      skipEmptyLines(text);
      for (boolean isQuoted = false; isQuoted ? text.peek() >= 0 : !endsLine(text.peek()); ) {
        char next = (char) text.read();
        isQuoted ^= next == '"';
        unquoted.append(isQuoted ? ' ' : next);
      }
    }
    return Collections.max(
        List.of(',', ';', '\t', '|'),
        Comparator.comparing(it -> StringUtils.countMatches(unquoted, it)));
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

  /** Returns the guesses that fit, by the position of each column that has a value. */
  private Map<Integer, List<Guess>> infer(TextFile from) throws IOException {
    Map<Integer, List<Guess>> fitting = new HashMap<>();
    for (List<String> row = readRow(from); !row.isEmpty(); row = readRow(from)) {
      for (int i = 0; i < row.size(); i++) {
        String value = StringUtils.trimToNull(row.get(i));
        if (value != null) {
          fitting
              .computeIfAbsent(i, it -> new ArrayList<>(guesses))
              .removeIf(it -> !it.fits(value));
        }
      }
    }
    return fitting;
  }

  @Override
  public StructType schema() {
    return schema;
  }

  @Override
  public InternalRow next() throws IOException {
    List<String> row = readRow(text);
    Object[] values = new Object[row.size()];
    for (int i = 0; i < values.length; i++) {
      values[i] = convert(casts.get(i), row.get(i));
      if (values[i] == null && StringUtils.trimToNull(row.get(i)) != null) {
        throw text.invalid(
            "`%s` is '%s', which is not a valid %s"
                .formatted(
                    header.get(i),
                    StringUtils.abbreviate(row.get(i), 80),
                    casts.get(i).dataType().sql()));
      }
    }
    return row.isEmpty() ? null : new GenericInternalRow(values);
  }

  private static Cast castTo(DataType type) {
    return new Cast(
        new BoundReference(0, DataTypes.StringType, true),
        type,
        Option.apply(SQLConf.get().sessionLocalTimeZone()),
        EvalMode.TRY());
  }

  private static Object convert(Cast cast, String value) {
    return cast.eval(new GenericInternalRow(new Object[] {UTF8String.fromString(value)}));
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
