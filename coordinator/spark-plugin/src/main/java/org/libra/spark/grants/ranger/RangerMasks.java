package org.libra.spark.grants.ranger;

import java.util.Map;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DateType;
import org.apache.spark.sql.types.IntegralType;
import org.apache.spark.sql.types.StringType;
import org.apache.spark.sql.types.StructField;

/** Translates Ranger's mask types into Spark SQL. They are defined by Hive's masking functions. */
final class RangerMasks {
  private static final String COLUMN = "{col}";
  private static final String TEXT = "CAST({col} AS STRING)";
  private static final String ALL_BUT_LAST_4 = "left(" + TEXT + ", length(" + TEXT + ") - 4)";
  private static final String SIGN_AND_FIRST_4 = "if({col} < 0, 5, 4)";

  private static final Map<String, String> OF_STRINGS =
      Map.of(
          "MASK", "mask({col})",
          "MASK_SHOW_LAST_4", "mask(" + ALL_BUT_LAST_4 + ", 'x', 'x', 'x') || right({col}, 4)",
          "MASK_SHOW_FIRST_4", "left({col}, 4) || mask(substr({col}, 5), 'x', 'x', 'x')",
          "MASK_HASH", "sha2({col}, 256)",
          "MASK_DATE_SHOW_YEAR", "mask({col}, 'x', 'x', 'x')");

  /** Hive replaces each digit of a number with 1. */
  private static final Map<String, String> OF_INTEGERS =
      Map.of(
          "MASK", ones(TEXT),
          "MASK_SHOW_LAST_4", ones(ALL_BUT_LAST_4) + " || right(" + TEXT + ", 4)",
          "MASK_SHOW_FIRST_4",
              "left(%s, %s) || %s"
                  .formatted(
                      TEXT,
                      SIGN_AND_FIRST_4,
                      ones("substr(%s, %s + 1)".formatted(TEXT, SIGN_AND_FIRST_4))));

  private static final Map<String, String> OF_DATES =
      Map.of(
          "MASK", "if({col} IS NULL, NULL, DATE '0001-01-01')",
          "MASK_DATE_SHOW_YEAR", "trunc({col}, 'YEAR')");

  private RangerMasks() {}

  private static String ones(String text) {
    return "mask(" + text + ", 'x', 'x', '1')";
  }

  /**
   * Returns the expression for a column, or null if this type of mask has none for its data type.
   *
   * @param custom the expression of the type {@code CUSTOM}
   */
  static String toSql(String maskType, String custom, StructField column) {
    DataType type = column.dataType();
    Map<String, String> masks =
        type instanceof StringType
            ? OF_STRINGS
            : type instanceof IntegralType
                ? OF_INTEGERS
                : type instanceof DateType ? OF_DATES : Map.of();
    String sql =
        switch (maskType) {
          case "MASK_NULL" -> "NULL";
          case "CUSTOM" -> custom;
          default -> masks.get(maskType);
        };
    return sql == null ? null : sql.replace(COLUMN, "`" + column.name().replace("`", "``") + "`");
  }
}
