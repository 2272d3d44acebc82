package org.libra.spark.write.load.sheets;

import java.text.DateFormatSymbols;
import java.time.DateTimeException;
import java.time.LocalDate;
import java.util.Locale;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.commons.lang3.StringUtils;

/**
 * Dates with the day before the month, or behind it: 14/03/2026, 14.3.2026, 14-Mar-2026 or March
 * 14, 2026. Both read 2026/03/14. A time of day can follow.
 */
final class DateSpelling implements Spelling {
  private static final String NAME = "\\p{L}{3,10}[.]?";
  private static final String END = "(?![\\d/.-])(?<time>.*)";
  private static final Pattern DIGITS =
      Pattern.compile(
          "(?<a>\\d\\d?)(?<between>[/.-])(?<b>\\d\\d?)\\k<between>(?<year>\\d\\d(?:\\d\\d)?)"
              + END);
  private static final Pattern YEAR_FIRST =
      Pattern.compile(
          "(?<year>\\d{4})(?<between>[/.])(?<month>\\d\\d?)\\k<between>(?<day>\\d\\d?)" + END);
  private static final Pattern DAY_AND_NAME =
      Pattern.compile(
          "(?<day>\\d\\d?)[.]?[-\\h](?<month>" + NAME + ")[-\\h](?<year>\\d\\d(?:\\d\\d)?)" + END);
  private static final Pattern NAME_AND_DAY =
      Pattern.compile("(?<month>" + NAME + ")\\h(?<day>\\d\\d?),?\\h(?<year>\\d{4})" + END);
  private static final Pattern TIME =
      Pattern.compile(",?[\\hT](\\d\\d?)(:\\d\\d(?::\\d\\d(?:[.,]\\d+)?)?)(?:\\h?([AaPp])[Mm])?");
  private static final int HOURS_OF_CLOCK = 12;

  private final boolean isDayFirst;
  private final boolean readsPoints;
  private boolean hasShortYears;

  /** The last name of a month and its number, because a search is slow. */
  private String lastName = "";

  private int lastMonth;

  /**
   * Creates a spelling.
   *
   * @param readsPoints whether it applies to 01.02.2026
   */
  DateSpelling(boolean isDayFirst, boolean readsPoints) {
    this.isDayFirst = isDayFirst;
    this.readsPoints = readsPoints;
  }

  /** Returns whether a date so far lacks its century. Its canonical text is then only a guess. */
  boolean hasShortYears() {
    return hasShortYears;
  }

  @Override
  public String canonical(String text) {
    Matcher parts = DIGITS.matcher(text);
    if (parts.matches()) {
      boolean hasPoints = parts.group("between").equals(".");
      // 1.2.10 is a version.
      if (hasPoints
          && (!readsPoints
              || parts.end("year") < "01.02.26".length() && parts.group("year").length() == 2)) {
        return null;
      }
      String month = parts.group(isDayFirst ? "b" : "a");
      return of(parts, Integer.parseInt(month), parts.group(isDayFirst ? "a" : "b"));
    } else if (parts.usePattern(YEAR_FIRST).matches()) {
      return of(parts, Integer.parseInt(parts.group("month")), parts.group("day"));
    } else if (parts.usePattern(DAY_AND_NAME).matches()
        || parts.usePattern(NAME_AND_DAY).matches()) {
      return of(parts, monthOf(parts.group("month")), parts.group("day"));
    }
    return null;
  }

  private String of(Matcher parts, int month, String day) {
    int year = Integer.parseInt(parts.group("year"));
    boolean isShort = parts.group("year").length() == 2;
    try {
      LocalDate date = LocalDate.of(isShort ? 2000 + year : year, month, Integer.parseInt(day));
      hasShortYears |= isShort;
      return withTime(date, parts.group("time"));
    } catch (DateTimeException noDate) {
      return null;
    }
  }

  /** Returns a date with the time of day that follows it; null if the rest is no such time. */
  static String withTime(LocalDate date, String rest) {
    if (rest.isEmpty()) {
      return date.toString();
    }
    Matcher parts = TIME.matcher(rest);
    if (!parts.matches()) {
      return null;
    }
    int hour = Integer.parseInt(parts.group(1));
    if (parts.group(3) != null) {
      if (hour < 1 || hour > HOURS_OF_CLOCK) {
        return null;
      }
      hour = hour % HOURS_OF_CLOCK + (parts.group(3).equalsIgnoreCase("p") ? HOURS_OF_CLOCK : 0);
    }
    return date + (hour < 10 ? " 0" : " ") + hour + parts.group(2).replace(',', '.');
  }

  /** Returns 0 for an unknown name. No two months share a name in these languages. */
  private int monthOf(String name) {
    if (!name.equals(lastName)) {
      lastName = name;
      lastMonth = searchMonth(StringUtils.stripEnd(name, "."));
    }
    return lastMonth;
  }

  private static int searchMonth(String name) {
    for (String language : new String[] {"en", "en-GB", "de", "fr", "es", "it", "nl"}) {
      var symbols = DateFormatSymbols.getInstance(Locale.forLanguageTag(language));
      for (String[] names : new String[][] {symbols.getShortMonths(), symbols.getMonths()}) {
        for (int i = 0; i < names.length; i++) {
          if (StringUtils.stripEnd(names[i], ".").equalsIgnoreCase(name)) {
            return i + 1;
          }
        }
      }
    }
    return 0;
  }

  @Override
  public String optionFor(String text) {
    Matcher parts = DIGITS.matcher(text);
    if (parts.matches()) {
      String year = "y".repeat(parts.group("year").length());
      String between = parts.group("between");
      return "--date-format "
          + String.join(between, isDayFirst ? "dd" : "MM", isDayFirst ? "MM" : "dd", year);
    }
    return text.contains("-") ? "--date-format dd-MMM-yy" : "--date-format 'dd MMM yy'";
  }
}
