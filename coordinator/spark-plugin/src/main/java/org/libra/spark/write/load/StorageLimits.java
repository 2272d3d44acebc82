package org.libra.spark.write.load;

import java.text.ParseException;
import java.time.ZoneId;
import java.time.ZonedDateTime;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.Predicate;
import org.apache.commons.lang3.StringUtils;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalogUtils;
import org.apache.spark.sql.catalyst.util.DateFormatter;
import org.apache.spark.sql.catalyst.util.DateTimeUtils;
import org.apache.spark.sql.catalyst.util.RebaseDateTime;
import org.apache.spark.sql.catalyst.util.TimestampFormatter;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DataTypes;
import org.apache.spark.sql.types.StringType;
import org.apache.spark.sql.util.CaseInsensitiveStringMap;
import org.apache.spark.unsafe.types.UTF8String;
import org.libra.spark.write.load.formats.FileRows;

/**
 * Knows the values that a column's type holds, but that the table's files would change.
 *
 * @param format a data source in lower case, {@link #HIVE_TEXT} or {@link #HIVE_BINARY}
 * @param directoryColumns the partition columns, if their values are in the names of directories
 */
record StorageLimits(
    String format, CaseInsensitiveStringMap options, Set<String> directoryColumns) {
  /** Stands for each SerDe of Hive that stores a row as a line. */
  static final String HIVE_TEXT = "hive";

  /** Stands for Hive's other SerDes, except that of Parquet. */
  static final String HIVE_BINARY = "hive-binary";

  private static final String DIRECTORY = "directory";

  // The patterns with which Spark writes CSV and JSON by default.
  private static final String DATE_PATTERN = "yyyy-MM-dd";
  private static final String TIMESTAMP_PATTERN = DATE_PATTERN + "'T'HH:mm:ss[.SSS]";

  private static final Predicate<Object> NONE = value -> false;
  private static final Predicate<Object> CHANGED_BY_OLD_CALENDAR =
      changedBy(
          value ->
              RebaseDateTime.rebaseJulianToGregorianMicros(
                  RebaseDateTime.rebaseGregorianToJulianMicros((Long) value)));

  private interface WriteAndRead {
    Object apply(Object value) throws ParseException;
  }

  static StorageLimits of(String format, Map<String, String> options, List<String> partitions) {
    Set<String> directoryColumns = new TreeSet<>(FileRows.orderOfNames());
    if (!format.equalsIgnoreCase("iceberg")) {
      directoryColumns.addAll(partitions);
    }
    return new StorageLimits(
        format.toLowerCase(Locale.ROOT), new CaseInsensitiveStringMap(options), directoryColumns);
  }

  /** Returns the limits of a column. A column's fields have those of the column. */
  StorageLimits of(String column) {
    return new StorageLimits(
        directoryColumns.contains(column) ? DIRECTORY : format, options, Set.of());
  }

  /** Returns a test that is true for each internal value of a type that would come back changed. */
  Predicate<Object> changedValues(DataType type) {
    if (type instanceof StringType) {
      return changedTexts();
    } else if (type.equals(DataTypes.BinaryType) && format.equals(DIRECTORY)) {
      return value -> {
        UTF8String text = UTF8String.fromBytes((byte[]) value);
        return !text.isValid() || isNullPartition(text.toString());
      };
    } else if (type.equals(DataTypes.DateType)) {
      return changedDates();
    }
    boolean hasZone = type.equals(DataTypes.TimestampType);
    return hasZone || type.equals(DataTypes.TimestampNTZType) ? changedTimestamps(hasZone) : NONE;
  }

  /** Says why a value is refused, as the rest of a sentence. */
  String reason() {
    return format.equals(DIRECTORY)
        ? "a partition column cannot hold"
        : "the table's files cannot hold in their format";
  }

  private Predicate<Object> changedTexts() {
    return switch (format) {
      case DIRECTORY -> value -> isNullPartition(value.toString());
      case "csv" -> value -> changesInCsv(value.toString());
      case "text" -> value -> hasLineBreak(value.toString());
      case HIVE_TEXT -> value -> changesInHive(value.toString());
      default -> NONE;
    };
  }

  private Predicate<Object> changedDates() {
    return switch (format) {
      case "csv", "json" -> {
        var text = DateFormatter.apply(options.getOrDefault("dateFormat", DATE_PATTERN), false);
        yield changedBy(value -> text.parse(text.format((Integer) value)));
      }
      // The calendar of these formats lacks ten days of October 1582.
      case "orc", HIVE_BINARY, HIVE_TEXT ->
          changedBy(
              value ->
                  RebaseDateTime.rebaseJulianToGregorianDays(
                      RebaseDateTime.rebaseGregorianToJulianDays((Integer) value)));
      default -> NONE;
    };
  }

  private Predicate<Object> changedTimestamps(boolean hasZone) {
    SQLConf settings = SQLConf.get();
    if (format.equals("csv") || format.equals("json")) {
      String zone = options.getOrDefault("timeZone", settings.sessionLocalTimeZone());
      return changedByPattern(hasZone, DateTimeUtils.getZoneId(zone));
    } else if (!hasZone) {
      return NONE;
    }
    return switch (format) {
      case DIRECTORY -> isRepeatedIn(DateTimeUtils.getZoneId(settings.sessionLocalTimeZone()));
      case HIVE_TEXT -> isRepeatedIn(ZoneId.systemDefault()).or(CHANGED_BY_OLD_CALENDAR);
      case "orc", HIVE_BINARY -> CHANGED_BY_OLD_CALENDAR;
      case "parquet", "delta" ->
          settings.parquetOutputTimestampType().toString().equals("TIMESTAMP_MILLIS")
              ? value -> (Long) value % 1_000 != 0
              : NONE;
      default -> NONE;
    };
  }

  private Predicate<Object> changedByPattern(boolean hasZone, ZoneId zone) {
    if (hasZone) {
      String pattern = options.getOrDefault("timestampFormat", TIMESTAMP_PATTERN + "[XXX]");
      var text = TimestampFormatter.apply(pattern, zone, false);
      return changedBy(value -> text.parse(text.format((Long) value)));
    }
    String pattern = options.getOrDefault("timestampNTZFormat", TIMESTAMP_PATTERN);
    var text = TimestampFormatter.apply(pattern, zone, false);
    return changedBy(
        value ->
            text.parseWithoutTimeZone(
                text.format(DateTimeUtils.microsToLocalDateTime((Long) value)), true));
  }

  /** Returns a test for the values that a write and a read change, or that cannot be read. */
  private static Predicate<Object> changedBy(WriteAndRead writeAndRead) {
    return value -> {
      try {
        return !writeAndRead.apply(value).equals(value);
      } catch (ParseException | RuntimeException unreadable) {
        return true;
      }
    };
  }

  /** A local time in the hour that the clocks repeat in autumn is read as the earlier instant. */
  private static Predicate<Object> isRepeatedIn(ZoneId zone) {
    return value -> {
      ZonedDateTime time = DateTimeUtils.microsToInstant((Long) value).atZone(zone);
      return !time.equals(time.withEarlierOffsetAtOverlap());
    };
  }

  private static boolean isNullPartition(String text) {
    return text.isEmpty() || text.equals(ExternalCatalogUtils.DEFAULT_PARTITION_NAME());
  }

  private boolean changesInCsv(String text) {
    return text.equals(options.getOrDefault("nullValue", ""))
        || (hasLineBreak(text) && !options.getBoolean("multiLine", false))
        || (text.contains("\r") && !options.containsKey("lineSep"))
        || (!text.isEmpty() && isTrimmed(text.charAt(0), "ignoreLeadingWhiteSpace"))
        || (!text.isEmpty()
            && isTrimmed(text.charAt(text.length() - 1), "ignoreTrailingWhiteSpace"));
  }

  private boolean isTrimmed(char end, String option) {
    return end <= ' ' && options.getBoolean(option, true);
  }

  private boolean changesInHive(String text) {
    String delimiters =
        options.containsKey("escape.delim")
            ? ""
            : "\1\2\3"
                + options.getOrDefault("field.delim", "")
                + options.getOrDefault("colelction.delim", "")
                + options.getOrDefault("mapkey.delim", "");
    return hasLineBreak(text)
        || StringUtils.containsAny(text, delimiters.toCharArray())
        || text.equals(options.getOrDefault("serialization.null.format", "\\N"));
  }

  private static boolean hasLineBreak(String text) {
    return StringUtils.containsAny(text, '\n', '\r');
  }
}
