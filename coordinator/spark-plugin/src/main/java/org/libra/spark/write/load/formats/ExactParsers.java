package org.libra.spark.write.load.formats;

import com.fasterxml.jackson.core.io.NumberInput;
import com.fasterxml.jackson.core.io.NumberOutput;
import java.math.BigDecimal;
import java.math.RoundingMode;
import java.time.DateTimeException;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.ZoneId;
import java.time.ZonedDateTime;
import java.util.function.Function;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.commons.lang3.StringUtils;
import org.apache.spark.sql.catalyst.expressions.BoundReference;
import org.apache.spark.sql.catalyst.expressions.Cast;
import org.apache.spark.sql.catalyst.expressions.EvalMode;
import org.apache.spark.sql.catalyst.expressions.GenericInternalRow;
import org.apache.spark.sql.catalyst.util.DateTimeUtils;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DataTypes;
import org.apache.spark.sql.types.Decimal;
import org.apache.spark.sql.types.DecimalType;
import org.apache.spark.unsafe.types.UTF8String;
import scala.Option;

/**
 * Parses numbers, dates and times only if the type holds them. Spark's casts complete, cut and
 * shift such values. The only rounding here is that to a floating-point type or a decimal's scale.
 */
public final class ExactParsers {
  /** Java needs quadratic time for a decimal number. The smallest double has 1,074 digits. */
  private static final int MAX_NUMBER_CHARACTERS = 1_100;

  /** Each number with so many digits comes back from the type. */
  static final int DIGITS_OF_DOUBLE = 15;

  private static final int DIGITS_OF_FLOAT = 6;

  /** No integer or decimal of Spark has a digit further from the point. */
  private static final int MAX_MAGNITUDE = 40;

  private static final Pattern DATE_AND_TIME =
      Pattern.compile(
          "([-+]?\\d{4,7})-(\\d\\d?)-(\\d\\d?)"
              + "(?:[T ](\\d\\d?):(\\d\\d?)(?::(\\d\\d?)(?:[.](\\d{1,6})0*)?)? ?([-+A-Z].*)?)?");

  /** The usual form of a timestamp. A zero stands for any digit. */
  private static final String USUAL_FORM = "0000-00-00 00:00:00";

  static final int DATE_LENGTH = 10;

  private static final Pattern PRECISION = Pattern.compile("\\((\\d)\\)");
  private static final Pattern FRACTION = Pattern.compile("[.]\\d+");

  /** A point in time as it is written. The zone is null if the text has none. */
  private record Written(LocalDateTime time, ZoneId zone) {}

  private ExactParsers() {}

  /**
   * Returns a function from a text without surrounding spaces to Spark's internal value. The
   * function returns null if the type does not hold the value.
   */
  public static Function<String, Object> of(DataType type) {
    Function<String, Object> parser = throwingParser(type, SQLConf.get().sessionLocalTimeZone());
    return text -> {
      try {
        return parser.apply(text);
      } catch (NumberFormatException | ArithmeticException | DateTimeException doesNotFit) {
        return null;
      }
    };
  }

  /** Returns whether a value, which a parser has returned for a text, is only near its number. */
  public static boolean isRounded(String text, Object value) {
    if (value instanceof Decimal decimal) {
      int digits = text.length() - text.indexOf('.') - 1;
      boolean isShort =
          !hasExponent(text) && (digits == text.length() || digits <= decimal.scale());
      return !isShort && decimal.toJavaBigDecimal().compareTo(number(text)) != 0;
    } else if (!(value instanceof Double || value instanceof Float)) {
      return false;
    }
    double nearest = ((Number) value).doubleValue();
    int safeDigits = value instanceof Double ? DIGITS_OF_DOUBLE : DIGITS_OF_FLOAT;
    if (!Double.isFinite(nearest) || (text.length() <= safeDigits && !hasExponent(text))) {
      return false;
    }
    String shortest =
        value instanceof Float it
            ? NumberOutput.toString(it, true)
            : NumberOutput.toString(nearest, true);
    return nearest != 0
        && !shortest.equals(text)
        && (text.length() > MAX_NUMBER_CHARACTERS
            || (number(shortest).compareTo(number(text)) != 0
                && new BigDecimal(nearest).compareTo(number(text)) != 0));
  }

  private static boolean hasExponent(String number) {
    return number.indexOf('e') >= 0 || number.indexOf('E') >= 0;
  }

  private static Function<String, Object> throwingParser(DataType type, String zone) {
    if (type.equals(DataTypes.ByteType)) {
      return text -> integer(text).byteValueExact();
    } else if (type.equals(DataTypes.ShortType)) {
      return text -> integer(text).shortValueExact();
    } else if (type.equals(DataTypes.IntegerType)) {
      return text -> integer(text).intValueExact();
    } else if (type.equals(DataTypes.LongType)) {
      return text -> integer(text).longValueExact();
    } else if (type.equals(DataTypes.FloatType) || type.equals(DataTypes.DoubleType)) {
      return text -> floatingPoint(text, type.equals(DataTypes.FloatType));
    } else if (type instanceof DecimalType decimal) {
      return text -> decimal(text, decimal);
    } else if (type.equals(DataTypes.DateType)) {
      return ExactParsers::date;
    } else if (type.equals(DataTypes.TimestampNTZType)) {
      return text -> DateTimeUtils.localDateTimeToMicros(withoutZone(text));
    } else if (type.equals(DataTypes.TimestampType)) {
      ZoneId ofSession = DateTimeUtils.getZoneId(zone);
      return text -> timestamp(text, ofSession);
    }
    Function<String, Object> cast = checkedCast(type, zone);
    return type.equals(DataTypes.BooleanType)
        ? text ->
            text.equals("true") || text.equals("false") ? text.equals("true") : cast.apply(text)
        : cast;
  }

  /**
   * Parses booleans, intervals, times of day, and Spark 4.3's timestamps with nanoseconds. Spark's
   * casts would drop the digits beyond the type's precision, and complete a timestamp.
   */
  private static Function<String, Object> checkedCast(DataType type, String zone) {
    Matcher precision = PRECISION.matcher(type.sql());
    String digits = precision.find() ? precision.group(1) : "6";
    Pattern excessDigits = Pattern.compile("[.]\\d{" + digits + "}0*+[1-9]");
    Function<String, Object> wholeSeconds =
        type.sql().startsWith("TIMESTAMP")
            ? throwingParser(
                type.sql().contains("NTZ") ? DataTypes.TimestampNTZType : DataTypes.TimestampType,
                zone)
            : text -> text;
    var input = new BoundReference(0, DataTypes.StringType, true);
    Cast cast = new Cast(input, type, Option.apply(zone), EvalMode.TRY());
    return text ->
        !cast.resolved()
                || excessDigits.matcher(text).find()
                || wholeSeconds.apply(FRACTION.matcher(text).replaceFirst("")) == null
            ? null
            : cast.eval(new GenericInternalRow(new Object[] {UTF8String.fromString(text)}));
  }

  /** Returns whether the shortest text of the nearest double has the value of a number. */
  public static boolean isExactDouble(String number) {
    String shortest = NumberOutput.toString(NumberInput.parseDouble(number, true), true);
    return shortest.equals(number)
        || (!shortest.endsWith("Infinity")
            && number.length() <= MAX_NUMBER_CHARACTERS
            && new BigDecimal(shortest).compareTo(new BigDecimal(number)) == 0);
  }

  private static BigDecimal number(String text) {
    if (text.length() > MAX_NUMBER_CHARACTERS) {
      throw new NumberFormatException();
    }
    return new BigDecimal(text);
  }

  private static long magnitude(BigDecimal number) {
    return (long) number.precision() - number.scale();
  }

  private static BigDecimal integer(String text) {
    BigDecimal number = number(text);
    return number.scale() == 0 ? number : withScale(number, 0, RoundingMode.UNNECESSARY);
  }

  /** An exponent could otherwise ask for a billion zeros. */
  private static BigDecimal withScale(BigDecimal number, int scale, RoundingMode rounding) {
    BigDecimal bounded = number;
    if (number.signum() == 0 || magnitude(number) < -MAX_MAGNITUDE) {
      bounded = BigDecimal.valueOf(number.signum(), MAX_MAGNITUDE);
    } else if (magnitude(number) > MAX_MAGNITUDE) {
      throw new ArithmeticException();
    }
    return bounded.setScale(scale, rounding);
  }

  private static Decimal decimal(String text, DecimalType type) {
    BigDecimal rounded = withScale(number(text), type.scale(), RoundingMode.HALF_UP);
    return rounded.precision() > type.precision()
        ? null
        : Decimal.apply(rounded, type.precision(), type.scale());
  }

  /**
   * Parses a float or a double. Returns null if a finite number would overflow to infinity, or a
   * nonzero one would underflow to zero.
   */
  private static Object floatingPoint(String text, boolean isFloat) {
    // Java also accepts suffixes such as 1d, and hexadecimal numbers.
    if (!StringUtils.containsOnly(text, "0123456789.-+eE")) {
      return Cast.processFloatingPointSpecialLiterals(text, isFloat);
    }
    Number value =
        isFloat ? (Number) NumberInput.parseFloat(text, true) : NumberInput.parseDouble(text, true);
    boolean hasUnderflow = value.doubleValue() == 0 && number(text).signum() != 0;
    return hasUnderflow || Double.isInfinite(value.doubleValue()) ? null : value;
  }

  /** Returns whether a text is a date or a time in the usual form, which is cheaper to parse. */
  static boolean hasUsualForm(String text) {
    boolean matches = text.length() == DATE_LENGTH || text.length() == USUAL_FORM.length();
    for (int i = 0; matches && i < text.length(); i++) {
      char found = text.charAt(i);
      matches = (found >= '0' && found <= '9' ? '0' : found) == USUAL_FORM.charAt(i);
    }
    return matches;
  }

  private static int part(String text, int start, int length) {
    return start < text.length() ? Integer.parseInt(text, start, start + length, 10) : 0;
  }

  private static Written written(String text) {
    if (hasUsualForm(text)) {
      LocalDate date = LocalDate.of(part(text, 0, 4), part(text, 5, 2), part(text, 8, 2));
      return new Written(
          date.atTime(part(text, 11, 2), part(text, 14, 2), part(text, 17, 2)), null);
    }
    Matcher parts = DATE_AND_TIME.matcher(text);
    if (!parts.matches()) {
      throw new DateTimeException(null);
    }
    int nanos =
        parts.start(7) < 0 ? 0 : Integer.parseInt(StringUtils.rightPad(parts.group(7), 9, '0'));
    return new Written(
        LocalDateTime.of(
            LocalDate.of(part(parts, 1), part(parts, 2), part(parts, 3)),
            LocalTime.of(part(parts, 4), part(parts, 5), part(parts, 6), nanos)),
        parts.start(8) < 0 ? null : ZoneId.of(parts.group(8)));
  }

  private static int part(Matcher parts, int group) {
    return parts.start(group) < 0 ? 0 : Integer.parseInt(parts.group(group));
  }

  private static LocalDateTime withoutZone(String text) {
    Written written = written(text);
    if (written.zone() != null) {
      throw new DateTimeException(null);
    }
    return written.time();
  }

  private static Integer date(String text) {
    LocalDateTime time = withoutZone(text);
    return time.toLocalTime().equals(LocalTime.MIDNIGHT)
        ? Math.toIntExact(time.toLocalDate().toEpochDay())
        : null;
  }

  /** Java would move a time that the clocks have skipped in spring. */
  private static Long timestamp(String text, ZoneId ofSession) {
    Written written = written(text);
    ZonedDateTime time = written.time().atZone(written.zone() == null ? ofSession : written.zone());
    return time.toLocalDateTime().equals(written.time())
        ? DateTimeUtils.instantToMicros(time.toInstant())
        : null;
  }
}
