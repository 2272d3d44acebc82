package org.libra.spark.write.load.formats;

import static org.libra.spark.write.load.formats.ExactParsers.DIGITS_OF_DOUBLE;

import java.math.BigInteger;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DataTypes;
import org.apache.spark.sql.types.DecimalType;

/**
 * Finds the type that holds all numbers of a column: BIGINT, DOUBLE, DECIMAL, or else STRING.
 *
 * <p>In JSON, a number is known to be one. In CSV, it may be a code, so its spelling counts too:
 * 01067 and 12E3 are no numbers, and 1.10 must stay different from 1.1.
 */
final class InferredNumber {
  private static final Pattern NUMBER =
      Pattern.compile("-?(0|[1-9]\\d*|(?=[.]))(?:[.](\\d+))?(?:[eE]([-+]?\\d{1,3}))?");
  private static final Pattern NOT_FINITE = Pattern.compile("NaN|[-+]?(inf|INF|Infinity)");

  private static final int DIGITS_OF_LONG = 18;

  private boolean fitsLong = true;
  private boolean fitsDouble = true;
  private boolean fitsDecimal = true;
  private boolean hasOnlyIntegersOfCsv = true;
  private boolean hasTrailingZeros;
  private int integerDigits;

  /** In CSV, INF and NaN are numbers only beside other numbers. */
  private boolean hasNumber;

  private int maxScale;

  /** The fewest digits after the point, among the numbers that have a point. */
  private int minScale = Integer.MAX_VALUE;

  /** Adds a text, and returns whether it is a number. */
  boolean add(String text, boolean isFromCsv) {
    if (isSmallPositiveInteger(text)) {
      hasNumber = true;
      hasOnlyIntegersOfCsv &= isFromCsv;
      integerDigits = Math.max(integerDigits, text.length());
      return true;
    }
    Matcher parts = NUMBER.matcher(text);
    if (!parts.matches()) {
      fitsLong = fitsDecimal = hasOnlyIntegersOfCsv = false;
      hasNumber |= !isFromCsv;
      return NOT_FINITE.matcher(text).matches();
    }
    hasNumber = true;
    int whole = parts.end(1) - parts.start(1);
    int fraction = parts.end(2) - parts.start(2);
    String exponent = parts.group(3);
    if (isFromCsv && fraction == 0 && exponent != null && Character.isDigit(exponent.charAt(0))) {
      return false;
    }
    boolean isInteger = fraction == 0 && exponent == null;
    boolean isNegativeZero = text.startsWith("-0") && text.matches("-[0.]+([eE].*)?");
    int shift = exponent == null ? 0 : Integer.parseInt(exponent);
    hasOnlyIntegersOfCsv &= isFromCsv && isInteger && !isNegativeZero;
    fitsLong &= isInteger && !isNegativeZero && isLong(text, whole);
    fitsDecimal &= !isNegativeZero;
    fitsDouble =
        fitsDouble
            && ((exponent == null && whole + fraction <= DIGITS_OF_DOUBLE)
                || ExactParsers.isExactDouble(text));
    integerDigits =
        Math.max(integerDigits, (text.startsWith("0", parts.start(1)) ? 0 : whole) + shift);
    maxScale = Math.max(maxScale, fraction - shift);
    if (fraction > 0) {
      minScale = Math.min(minScale, fraction - shift);
      hasTrailingZeros |= isFromCsv && fraction > 1 && exponent == null && text.endsWith("0");
    }
    return true;
  }

  /**
   * Returns whether the text is an integer that all candidate types hold, so that the costlier
   * checks can be skipped.
   */
  private static boolean isSmallPositiveInteger(String text) {
    boolean isSmall = !text.isEmpty() && text.length() <= DIGITS_OF_DOUBLE && text.charAt(0) != '0';
    for (int i = 0; isSmall && i < text.length(); i++) {
      isSmall = text.charAt(i) >= '0' && text.charAt(i) <= '9';
    }
    return isSmall;
  }

  private static boolean isLong(String integer, int digits) {
    return digits <= DIGITS_OF_LONG
        || (digits == DIGITS_OF_LONG + 1 && new BigInteger(integer).bitLength() < Long.SIZE);
  }

  DataType type() {
    int digits = integerDigits + maxScale;
    boolean hasDecimalType = fitsDecimal && digits <= DecimalType.MAX_PRECISION();
    if (fitsLong) {
      return DataTypes.LongType;
    } else if (!hasNumber || hasOnlyIntegersOfCsv || (hasTrailingZeros && minScale < maxScale)) {
      return DataTypes.StringType;
    } else if (fitsDouble && !(hasTrailingZeros && hasDecimalType)) {
      return DataTypes.DoubleType;
    }
    // The tightest precision would refuse the larger values of the next file.
    int precision = digits < DIGITS_OF_LONG ? DIGITS_OF_LONG : DecimalType.MAX_PRECISION();
    return hasDecimalType ? new DecimalType(precision, maxScale) : DataTypes.StringType;
  }
}
