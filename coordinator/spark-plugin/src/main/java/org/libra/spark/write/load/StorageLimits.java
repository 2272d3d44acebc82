package org.libra.spark.write.load;

import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import org.apache.commons.lang3.StringUtils;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalogUtils;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DataTypes;
import org.apache.spark.sql.util.CaseInsensitiveStringMap;
import org.apache.spark.unsafe.types.UTF8String;

/**
 * Knows the values that a column's type holds, but that the table's files would change.
 *
 * @param format a data source in lower case, or {@link #HIVE_TEXT}
 * @param directoryColumns the partition columns, if their values are in the names of directories
 */
record StorageLimits(
    String format, CaseInsensitiveStringMap options, Set<String> directoryColumns) {
  /** Stands for each SerDe of Hive that stores a row as a line. */
  static final String HIVE_TEXT = "hive";

  private static final String DIRECTORY = "directory";

  static StorageLimits of(String format, Map<String, String> options, List<String> partitions) {
    Set<String> directoryColumns = new TreeSet<>(TargetColumns.orderOfNames());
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

  /** Returns why Spark's internal value would come back changed, as the rest of a sentence. */
  Optional<String> objection(Object value, DataType type) {
    boolean isChanged =
        switch (format) {
          case DIRECTORY -> value instanceof UTF8String text && isNullPartition(text.toString());
          case "csv" ->
              value instanceof UTF8String text ? changesInCsv(text.toString()) : isCut(value, type);
          case "json" -> isCut(value, type);
          case "text" -> hasLineBreak(value.toString());
          case HIVE_TEXT -> value instanceof UTF8String text && changesInHive(text.toString());
          default -> false;
        };
    if (!isChanged) {
      return Optional.empty();
    }
    return Optional.of(
        format.equals(DIRECTORY)
            ? "a partition column would store as NULL"
            : "the table's text files cannot hold. Use a table of Parquet");
  }

  private static boolean isNullPartition(String text) {
    return text.isEmpty() || text.equals(ExternalCatalogUtils.DEFAULT_PARTITION_NAME());
  }

  /** By default, Spark writes timestamps as text with milliseconds. */
  private boolean isCut(Object value, DataType type) {
    String format =
        type.equals(DataTypes.TimestampType)
            ? "timestampFormat"
            : type.equals(DataTypes.TimestampNTZType) ? "timestampNTZFormat" : null;
    return format != null && !options.containsKey(format) && (Long) value % 1_000 != 0;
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
