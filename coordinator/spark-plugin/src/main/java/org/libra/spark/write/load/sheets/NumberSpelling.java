package org.libra.spark.write.load.sheets;

import java.math.BigDecimal;
import java.util.Objects;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.commons.lang3.StringUtils;

/**
 * Numbers with one decimal mark. They can have groups of three digits, and all can have the same
 * unit: a percent sign, or the symbol of a currency.
 */
final class NumberSpelling implements Spelling {
  private static final String NUMBER =
      "(?<open>\\()?(?<sign>[-+\u2212])?(?:(?<before>\\p{Sc})\\h?(?<innerSign>[-\u2212])?)?"
          + "(?<whole>[1-9]\\d{0,2}(?<group>[%s\\h'\u2019])\\d{3}(?:\\k<group>\\d{3}){0,12}|\\d*)"
          + "(?:[%s](?<fraction>\\d*))?(?<exponent>[eE][-+]?\\d+)?"
          + "(?:\\h?(?<after>[%%\\p{Sc}]))?(?<close>\\))?";
  private static final Pattern WITH_POINT = Pattern.compile(NUMBER.formatted(",", "."));
  private static final Pattern WITH_COMMA = Pattern.compile(NUMBER.formatted(".", ","));
  private static final Pattern NOT_FINITE = Pattern.compile("(?i)[-+]?(nan|inf|infinity)");
  private static final Pattern ADDRESS =
      Pattern.compile("([01]?\\d?\\d|2[0-5]\\d)([.]([01]\\d\\d|2[0-5]\\d)){3}");
  private static final int MAX_PERCENTAGE_CHARACTERS = 50;

  private final char mark;

  /** Null before the first number. */
  private String unit;

  private boolean hasPoints;
  private boolean hasCommas;
  private boolean hasOnlyAddresses = true;
  private boolean hasOnlyBlocks = true;
  private int length;

  NumberSpelling(char mark) {
    this.mark = mark;
  }

  char mark() {
    return mark;
  }

  /** Returns the unit of the numbers so far; empty if they have none. */
  String unit() {
    return Objects.requireNonNullElse(unit, "");
  }

  /** Returns whether a number so far depends on the decimal mark. */
  boolean hasMarks() {
    return hasPoints || hasCommas;
  }

  boolean hasCommas() {
    return hasCommas;
  }

  /**
   * Returns whether the texts so far are rather codes: addresses such as 192.168.100.200, or blocks
   * of one length, such as 555 123 456. Blocks with points are numbers in a file that has decimal
   * commas.
   */
  boolean areCodes(boolean hasDecimalCommas) {
    return unit != null
        && (hasOnlyAddresses || (hasOnlyBlocks && !(hasPoints && hasDecimalCommas)));
  }

  @Override
  public String canonical(String text) {
    int marks = 0;
    boolean isPlain = true;
    for (int i = text.charAt(0) == '-' ? 1 : 0; isPlain && i < text.length(); i++) {
      char next = text.charAt(i);
      isPlain = (next >= '0' && next <= '9') || (next == mark && marks++ == 0);
    }
    if (!isPlain || !Character.isDigit(text.charAt(text.length() - 1))) {
      return NOT_FINITE.matcher(text).matches() ? text : ofParts(text);
    } else if (!hasUnit("")) {
      return null;
    }
    hasOnlyAddresses = hasOnlyBlocks = false;
    hasPoints |= marks > 0 && mark == '.';
    hasCommas |= marks > 0 && mark == ',';
    return text.replace(mark, '.');
  }

  private boolean hasUnit(String found) {
    unit = Objects.requireNonNullElse(unit, found);
    return unit.equals(found);
  }

  private String ofParts(String text) {
    Matcher parts = (mark == '.' ? WITH_POINT : WITH_COMMA).matcher(text);
    if (!parts.matches()) {
      return null;
    }
    String group = part(parts, "group");
    String whole = part(parts, "whole").replace(group, "");
    String fraction = parts.group("fraction");
    String found = part(parts, "before") + part(parts, "after");
    String signs = part(parts, "open") + part(parts, "sign") + part(parts, "innerSign");
    // Accountants put a negative amount in parentheses. (1) is rather the number of a footnote.
    boolean isAmount = fraction != null || !found.isEmpty() || !group.isEmpty();
    if ((whole.isEmpty() && StringUtils.isEmpty(fraction))
        || found.length() > 1
        || signs.length() > 1
        || signs.equals("(") != (parts.group("close") != null)
        || (signs.equals("(") && !isAmount)
        || !hasUnit(found)) {
      return null;
    }
    boolean isBlocks =
        group.equals(" ") || (group.equals(".") && text.length() - whole.length() > 1);
    hasOnlyBlocks &=
        isBlocks
            && fraction == null
            && (signs + found).isEmpty()
            && (length == 0 || length == text.length());
    length = text.length();
    hasOnlyAddresses = hasOnlyAddresses && ADDRESS.matcher(text).matches();
    hasPoints |= text.contains(".");
    hasCommas |= text.contains(",");
    String sign = signs.isEmpty() || signs.equals("+") ? signs : "-";
    String number = sign + whole + (fraction == null ? "" : "." + fraction);
    if (!found.equals("%")) {
      return number + part(parts, "exponent");
    }
    return parts.group("exponent") != null || number.length() > MAX_PERCENTAGE_CHARACTERS
        ? null
        : new BigDecimal(number).movePointLeft(2).stripTrailingZeros().toPlainString();
  }

  private static String part(Matcher parts, String name) {
    return Objects.requireNonNullElse(parts.group(name), "");
  }

  @Override
  public String optionFor(String text) {
    return "--decimal-mark " + mark;
  }
}
