package org.libra.spark.write.load.formats;

import java.nio.charset.Charset;
import java.nio.charset.StandardCharsets;
import java.util.Collections;
import java.util.List;
import java.util.Map;

/**
 * The user's choices of how a file is read. Each method returns null if there is no choice.
 *
 * @param values by the name of the argument of {@code uploaded_file()}
 */
public record FileOptions(Map<String, List<String>> values) {
  public static final String SHEET = "sheet";
  public static final String ENCODING = "encoding";
  public static final String SEPARATOR = "separator";
  public static final String DECIMAL_MARK = "decimal_mark";
  public static final String DATE_FORMAT = "date_format";
  public static final String SKIP_ROWS = "skip_rows";
  public static final String SKIP_LAST_ROWS = "skip_last_rows";
  public static final String NULL_TEXT = "null_text";

  private static final int MAX_FIRST_ROWS = 1_000_000;

  /** A reader keeps these rows in memory, because it knows the last ones only at the end. */
  private static final int MAX_LAST_ROWS = 100;

  /** Refuses each option but those that a format has. */
  public void allowOnly(String file, String... allowed) {
    values.forEach(
        (name, all) -> {
          if (!List.of(allowed).contains(name)) {
            throw FileRows.invalid(
                "%s takes no option %s; allowed: %s"
                    .formatted(
                        file, name, allowed.length == 0 ? "none" : String.join(", ", allowed)));
          } else if (all.size() > 1 && !name.equals(NULL_TEXT)) {
            throw FileRows.invalid("the option " + name + " is given twice");
          }
        });
  }

  public String get(String name) {
    return values.containsKey(name) ? values.get(name).get(0) : null;
  }

  /** Returns an error for the value of an option. */
  public RuntimeException invalid(String name, String allowed) {
    return FileRows.invalid(
        "--%s is %s; allowed: %s"
            .formatted(
                name.replace('_', '-'), Misfit.shown(new FileValues.Text(get(name))), allowed));
  }

  /** Returns UTF-8 if there is no choice. */
  public Charset encoding() {
    try {
      return get(ENCODING) == null ? StandardCharsets.UTF_8 : Charset.forName(get(ENCODING));
    } catch (IllegalArgumentException unknown) {
      throw invalid(ENCODING, "a name such as UTF-8, windows-1252, ISO-8859-15 or Shift_JIS");
    }
  }

  public Character separator() {
    String text = get(SEPARATOR);
    if ("tab".equals(text) || "\\t".equals(text)) {
      return '\t';
    }
    return character(SEPARATOR, "[^\"\\r\\n]", "one character but a quote, or tab");
  }

  public Character decimalMark() {
    return character(DECIMAL_MARK, "[.,]", "a point or a comma");
  }

  private Character character(String name, String pattern, String allowed) {
    String text = get(name);
    if (text != null && !(text.length() == 1 && text.matches(pattern))) {
      throw invalid(name, allowed);
    }
    return text == null ? null : text.charAt(0);
  }

  public Integer skipRows() {
    return number(SKIP_ROWS, MAX_FIRST_ROWS);
  }

  public Integer skipLastRows() {
    return number(SKIP_LAST_ROWS, MAX_LAST_ROWS);
  }

  private Integer number(String name, int max) {
    String text = get(name);
    if (text != null && !(text.matches("\\d{1,9}") && Integer.parseInt(text) <= max)) {
      throw invalid(name, "0 to " + max);
    }
    return text == null ? null : Integer.valueOf(text);
  }

  /** Returns an empty list if there is no choice. */
  public List<String> nullTexts() {
    return values.getOrDefault(NULL_TEXT, Collections.emptyList());
  }
}
