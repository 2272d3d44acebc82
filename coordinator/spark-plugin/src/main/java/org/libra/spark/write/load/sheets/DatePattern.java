package org.libra.spark.write.load.sheets;

import java.text.ParsePosition;
import java.time.DateTimeException;
import java.time.LocalDate;
import java.time.LocalTime;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.time.ZonedDateTime;
import java.time.format.DateTimeFormatter;
import java.time.format.DateTimeFormatterBuilder;
import java.time.format.ResolverStyle;
import java.time.temporal.ChronoField;
import java.time.temporal.TemporalAccessor;
import java.time.temporal.TemporalQueries;
import java.util.Locale;
import org.libra.spark.write.load.formats.FileOptions;

/** Dates with the pattern that the user has named. A time of day can follow a date. */
record DatePattern(String pattern, DateTimeFormatter format) implements Spelling {
  /** A valid pattern formats this time, and parses it to the same date. */
  private static final ZonedDateTime EXAMPLE =
      ZonedDateTime.of(2026, 11, 23, 14, 45, 0, 0, ZoneOffset.UTC);

  /** Returns null if the user has named no pattern. */
  static DatePattern of(FileOptions options) {
    String pattern = options.get(FileOptions.DATE_FORMAT);
    if (pattern == null) {
      return null;
    }
    RuntimeException cause = null;
    try {
      // People write dd/MM also for 1/2.
      String lenient = pattern.replaceAll("(?<![a-zA-Z])([dMHh])\\1(?![a-zA-Z])", "$1");
      DateTimeFormatter format =
          new DateTimeFormatterBuilder()
              .parseCaseInsensitive()
              .appendPattern(lenient)
              .parseDefaulting(ChronoField.ERA, 1)
              .toFormatter(Locale.US)
              .withResolverStyle(ResolverStyle.STRICT);
      DatePattern spelling = new DatePattern(pattern, format);
      String example = spelling.canonical(format.format(EXAMPLE));
      if (example != null
          && example.startsWith(EXAMPLE.toLocalDate().toString())
          && !pattern.contains("D")) {
        return spelling;
      }
    } catch (IllegalArgumentException | DateTimeException invalid) {
      cause = invalid;
    }
    throw options.invalid(
        FileOptions.DATE_FORMAT,
        "a pattern with the day, the month and the year, such as dd/MM/yyyy or 'M/d/yy h:mm a'"
            + (cause == null ? "" : " (" + cause.getMessage() + ")"));
  }

  @Override
  public String canonical(String text) {
    ParsePosition end = new ParsePosition(0);
    TemporalAccessor parts;
    try {
      parts = format.parse(text, end);
    } catch (DateTimeException noDate) {
      return null;
    }
    LocalDate date = parts.query(TemporalQueries.localDate());
    LocalTime time = parts.query(TemporalQueries.localTime());
    ZoneId zone = parts.query(TemporalQueries.zone());
    String rest = text.substring(end.getIndex());
    if (date == null) {
      return null;
    } else if (time != null) {
      return rest.isEmpty() ? date + " " + time + (zone == null ? "" : " " + zone.getId()) : null;
    }
    // The pattern hh:mm without AM or PM gives parts, but no time.
    boolean hasParts =
        zone != null
            || parts.isSupported(ChronoField.HOUR_OF_AMPM)
            || parts.isSupported(ChronoField.MINUTE_OF_HOUR);
    return hasParts ? null : DateSpelling.withTime(date, rest);
  }

  @Override
  public String optionFor(String text) {
    return "--date-format " + pattern;
  }
}
