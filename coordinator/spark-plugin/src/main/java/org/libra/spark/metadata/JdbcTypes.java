package org.libra.spark.metadata;

import java.sql.Types;
import java.util.List;
import java.util.Map;
import org.apache.spark.sql.types.CharType;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DecimalType;

/** Describes Spark's types for JDBC, with the numbers that Spark's Thrift Server gives. */
final class JdbcTypes {
  /** Only numbers have a precision. */
  private record Type(String name, int code, Integer precision) {}

  private static final List<Type> ALL =
      List.of(
          new Type("VOID", Types.NULL, null),
          new Type("BOOLEAN", Types.BOOLEAN, null),
          new Type("STRING", Types.VARCHAR, null),
          new Type("BINARY", Types.BINARY, null),
          new Type("TINYINT", Types.TINYINT, 3),
          new Type("SMALLINT", Types.SMALLINT, 5),
          new Type("INT", Types.INTEGER, 10),
          new Type("BIGINT", Types.BIGINT, 19),
          new Type("FLOAT", Types.FLOAT, 7),
          new Type("DOUBLE", Types.DOUBLE, 15),
          new Type("DECIMAL", Types.DECIMAL, 38),
          new Type("DATE", Types.DATE, null),
          new Type("TIMESTAMP", Types.TIMESTAMP, null),
          new Type("ARRAY", Types.ARRAY, null),
          new Type("MAP", Types.JAVA_OBJECT, null),
          new Type("STRUCT", Types.STRUCT, null),
          new Type("CHAR", Types.CHAR, null),
          new Type("VARCHAR", Types.VARCHAR, null),
          new Type("INTERVAL_YEAR_MONTH", Types.OTHER, null),
          new Type("INTERVAL_DAY_TIME", Types.OTHER, null));

  private static final Map<String, Integer> DIGITS =
      Map.of("BOOLEAN", 0, "INT", 0, "FLOAT", 7, "DOUBLE", 15, "TIMESTAMP", 6);

  private JdbcTypes() {}

  /** Returns the rows of {@code getTypeInfo}. */
  static List<Object[]> all() {
    return ALL.stream().map(JdbcTypes::describe).toList();
  }

  private static Object[] describe(Type type) {
    boolean isNumber = type.precision() != null;
    short searchable = (short) (type.code() >= Types.JAVA_OBJECT ? 0 : 3);
    return new Object[] {
      type.name(),
      type.code(),
      type.precision(),
      null,
      null,
      null,
      (short) 1,
      type.name().equals("STRING"),
      searchable,
      !isNumber,
      false,
      false,
      null,
      (short) 0,
      (short) 0,
      null,
      null,
      isNumber ? 10 : null
    };
  }

  static int code(DataType type) {
    return ALL.stream()
        .filter(it -> it.name().equals(firstWord(type)))
        .map(Type::code)
        .findAny()
        .orElse(Types.OTHER);
  }

  /** Returns the number of decimal digits of a numeric type; null for other types. */
  static Integer precision(DataType type) {
    if (type instanceof DecimalType decimal) {
      return decimal.precision();
    }
    return ALL.stream()
        .filter(it -> it.name().equals(firstWord(type)))
        .findAny()
        .map(Type::precision)
        .orElse(null);
  }

  static Integer digits(DataType type) {
    return type instanceof DecimalType decimal
        ? Integer.valueOf(decimal.scale())
        : DIGITS.get(firstWord(type));
  }

  /** Returns the size of a value in bytes or characters; null if the size varies. */
  static Integer size(DataType type) {
    if (type instanceof CharType text) {
      return text.length();
    }
    return type.existsRecursively(JdbcTypes::varies) ? null : type.defaultSize();
  }

  private static boolean varies(DataType type) {
    return firstWord(type).matches("STRING|VARCHAR|BINARY|ARRAY|MAP|VARIANT|GEOMETRY|GEOGRAPHY");
  }

  private static String firstWord(DataType type) {
    return type.sql().split("[^A-Z]", 2)[0];
  }
}
