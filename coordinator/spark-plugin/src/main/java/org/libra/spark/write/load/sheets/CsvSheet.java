package org.libra.spark.write.load.sheets;

import java.io.IOException;
import java.nio.charset.Charset;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Objects;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.commons.lang3.StringUtils;
import org.libra.spark.write.load.formats.FileOptions;
import org.libra.spark.write.load.formats.FileRows;
import org.libra.spark.write.load.formats.FileValues.Atom;
import org.libra.spark.write.load.formats.FileValues.Text;
import org.libra.spark.write.load.formats.TextFile;

/**
 * Reads RFC 4180. Spark's own reader cannot name a line, and accepts a quote that is never closed.
 */
final class CsvSheet implements Sheet {
  /** Excel's line that names the separator. Excel itself saves it with empty fields. */
  private static final Pattern SEPARATOR_LINE = Pattern.compile("(?i)(\"?)sep=([^\"])\\1[,;\t]*");

  private static final int SAMPLE_LINES = 50;

  private final Path file;
  private final String name;
  private final Charset encoding;
  private final int skippedLines;
  private final char separator;

  /** Whether a space follows each separator of the file. It is then no part of the field. */
  private final boolean isSpaced;

  CsvSheet(Path file, String name, FileOptions options) throws IOException {
    this.file = file;
    this.name = name;
    encoding = options.encoding();
    Character chosen = options.separator();
    int skipped = Objects.requireNonNullElse(options.skipRows(), 0);
    try (TextFile text = new TextFile(file, name, encoding)) {
      Matcher stated = SEPARATOR_LINE.matcher(text.readLine());
      if (stated.matches()) {
        chosen = Objects.requireNonNullElse(chosen, stated.group(2).charAt(0));
        skipped = Math.max(skipped, 1);
      }
    }
    skippedLines = skipped;
    List<String> sample = sample();
    if (chosen == null && name.toLowerCase(Locale.ROOT).endsWith(".tsv")) {
      chosen = '\t';
    }
    separator = chosen != null ? chosen : Separators.of(sample, options.skipRows() != null, name);
    isSpaced =
        separator != ' '
            && !sample.isEmpty()
            && sample.get(sample.size() - 1).contains(separator + " ")
            && hasSpaceAfterEachSeparator();
  }

  private TextFile openText() throws IOException {
    TextFile text = new TextFile(file, name, encoding);
    try {
      while (text.line() <= skippedLines && text.peek() >= 0) {
        text.readLine();
      }
      return text;
    } catch (Exception error) {
      text.close();
      throw error;
    }
  }

  /** Returns the first records that are not blank, with a quote in place of each quoted text. */
  private List<String> sample() throws IOException {
    List<String> records = new ArrayList<>();
    try (TextFile text = openText()) {
      for (long length = 0;
          text.peek() >= 0
              && records.size() < SAMPLE_LINES
              && length < SheetHeader.SAMPLE_CHARACTERS; ) {
        StringBuilder record = new StringBuilder();
        text.beginRecord(text.line());
        while (!text.isAtLineEnd()) {
          // A quote inside of a field, as in 5" nails, begins no quoted text.
          boolean beginsField =
              record.isEmpty() || !Character.isLetterOrDigit(record.charAt(record.length() - 1));
          record.append((char) text.read());
          if (beginsField && record.charAt(record.length() - 1) == '"') {
            skipQuoted(text);
          }
        }
        text.skipLineBreak();
        length += record.length();
        if (!StringUtils.isBlank(record)) {
          records.add(record.toString());
        }
      }
    }
    return records;
  }

  /** The separator is not known yet, so this may be no quoted field, and may have no end. */
  private static void skipQuoted(TextFile text) throws IOException {
    int next = text.read();
    while (next >= 0 && (next != '"' || text.skipIf('"'))) {
      text.beginRecord(text.line());
      next = text.read();
    }
  }

  private boolean hasSpaceAfterEachSeparator() throws IOException {
    try (Records records = new Records(openText(), true)) {
      Row row = records.next();
      while (row != null && !records.hasLackedSpace) {
        row = records.next();
      }
      return !records.hasLackedSpace;
    }
  }

  @Override
  public Rows open() throws IOException {
    return new Records(openText(), isSpaced);
  }

  @Override
  public String name() {
    return name;
  }

  @Override
  public Character separator() {
    return separator;
  }

  private final class Records implements Rows {
    private final TextFile text;
    private final boolean skipsSpaces;
    private final List<Atom> fields = new ArrayList<>();
    private boolean hasLackedSpace;

    Records(TextFile text, boolean skipsSpaces) {
      this.text = text;
      this.skipsSpaces = skipsSpaces;
    }

    @Override
    public Row next() throws IOException {
      if (text.peek() < 0) {
        return null;
      }
      long line = text.line();
      text.beginRecord(line);
      fields.clear();
      do {
        if (skipsSpaces && !fields.isEmpty() && !text.skipIf(' ')) {
          hasLackedSpace |= !text.isAtLineEnd() && text.peek() != separator;
        }
        if (hasLackedSpace) {
          return null;
        }
        fields.add(text.skipIf('"') ? readQuoted() : readPlain());
        if (fields.size() > FileRows.MAX_COLUMNS) {
          throw text.invalid("there are more than " + FileRows.MAX_COLUMNS + " fields");
        }
      } while (text.skipIf(separator));
      if (!text.isAtLineEnd()) {
        throw text.invalid("text follows a closing quote. Write a quote inside a field as \"\"");
      }
      text.skipLineBreak();
      return new Row(line, fields.toArray(new Atom[0]));
    }

    private Text readPlain() throws IOException {
      String field = text.readUntil(separator);
      return field.isEmpty() ? null : new Text(field);
    }

    private Text readQuoted() throws IOException {
      StringBuilder field = new StringBuilder(text.readUntil('"'));
      for (int next = text.read(); next != '"' || text.skipIf('"'); next = text.read()) {
        if (next < 0) {
          throw text.invalid("a quote is never closed");
        }
        field.append((char) next).append(text.readUntil('"'));
      }
      return new Text(field.toString());
    }

    @Override
    public void close() throws IOException {
      text.close();
    }
  }
}
