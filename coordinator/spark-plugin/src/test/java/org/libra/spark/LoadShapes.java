package org.libra.spark;

import java.math.BigDecimal;
import java.math.RoundingMode;
import java.time.DateTimeException;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.OffsetDateTime;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.function.Function;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DecimalType;

/** Draws the columns and values for {@link LoadGeneratorTest}, and knows what each type holds. */
final class LoadShapes {
  /**
   * The kinds of values, each with its type in a Parquet file, those in tables, and edge values.
   */
  enum Family {
    INTEGER(
        "BIGINT",
        "TINYINT SMALLINT INT BIGINT BIGINT DECIMAL(38,18) DOUBLE DATE TIMESTAMP",
        "0|7|-128|128|32767|-32769|2147483647|-2147483649|20260301|1767225600000|9007199254740993|9223372036854775807|-9223372036854775808"),
    FRACTION(
        "DECIMAL(38,18)",
        "INT DECIMAL(38,18) DECIMAL(38,18) DECIMAL(18,2) DECIMAL(3,2) FLOAT DOUBLE",
        "0|1.9|2.0|-0.005|9.995|0.1|99999999999999.99|9007199254740993|1234567.123456789012345678"),
    FLOATING(
        "DOUBLE",
        "BIGINT DECIMAL(38,18) FLOAT DOUBLE DOUBLE",
        "1.5|-2.0|0.30000000000000004|1.0E-5|1.7976931348623157E308|4.9E-324|3.5E38"),
    BOOLEAN("BOOLEAN", "BOOLEAN BOOLEAN INT", "true|false"),
    DAY(
        "STRING",
        "DATE DATE TIMESTAMP_NTZ STRING",
        "2026-03-01|2024-02-29|1970-01-01|9999-12-31|1900-01-01|2026-02-30|2026|20260301|2026-03-01"
            + " to 2026-04-01"),
    INSTANT(
        "STRING",
        "TIMESTAMP TIMESTAMP TIMESTAMP_NTZ DATE STRING",
        "2026-03-01T10:00:00|1969-12-31T23:59:59.999999|2026-03-01T00:00:00|2026-03-01T10:00:00.123456Z|2026-03-01T10:00:00+05:30"
            + "|2026-03-01T10:00:00.123456789Z|2026-03-01T10:00:00.123456001Z"),
    DATE(
        "DATE",
        "DATE DATE TIMESTAMP TIMESTAMP_NTZ STRING INT",
        "0001-01-01|1582-10-10|1969-12-31|9999-12-31"),
    LOCAL_TIME(
        "TIMESTAMP_NTZ",
        "TIMESTAMP_NTZ TIMESTAMP_NTZ TIMESTAMP DATE BIGINT",
        "0001-01-01T00:00:00|1582-10-10T12:00:00|1969-12-31T23:59:59.999999|9999-12-31T23:59:59.999999"),
    CODE("STRING", "STRING", "12E3|01067|+49|1.10,1.1|0x1F|1d|12345678901234567890123"),
    TEXT("STRING", "STRING STRING INT", "x|ä 😀|a,\"b\"|two\nlines| padded |null|\\N");

    final String inParquet;
    final List<String> inTables;
    final List<String> edges;

    Family(String inParquet, String inTables, String edges) {
      this.inParquet = inParquet;
      this.inTables = List.of(inTables.split(" "));
      this.edges = List.of(edges.split("[|]"));
    }

    boolean isJsonString() {
      return inParquet.matches("STRING|DATE|TIMESTAMP_NTZ");
    }
  }

  /**
   * The form of a column. A value is null, an atom's text, a list, or a map for maps and structs.
   */
  sealed interface Shape {}

  record Atom(Family family, String typeInTable) implements Shape {}

  record ListOf(Shape element) implements Shape {}

  record MapOf(Shape value) implements Shape {}

  record Struct(Map<String, Shape> fields) implements Shape {}

  private final Random random;

  LoadShapes(Random random) {
    this.random = random;
  }

  <T> T oneOf(List<T> choices) {
    return choices.get(random.nextInt(choices.size()));
  }

  Struct struct(int depth) {
    List<String> names = new ArrayList<>(List.of("x", "y", "z"));
    Collections.shuffle(names, random);
    Map<String, Shape> fields = new LinkedHashMap<>();
    // Fields of the same shape can be swapped without an error.
    Shape first = shape(depth);
    for (String name : names.subList(0, 1 + random.nextInt(2))) {
      fields.put(name, random.nextBoolean() ? first : shape(depth));
    }
    return new Struct(fields);
  }

  /** Draws one column with structs whose fields have the same type of number. */
  Struct numbersInStructs() {
    Atom number =
        oneOf(
            List.of(new Atom(Family.INTEGER, "INT"), new Atom(Family.FRACTION, "DECIMAL(38,18)")));
    List<String> names = new ArrayList<>(List.of("x", "y", "z"));
    Collections.shuffle(names, random);
    Map<String, Shape> fields = new LinkedHashMap<>();
    names.forEach(name -> fields.put(name, number));
    Shape struct = new Struct(fields);
    return new Struct(Map.of("x", oneOf(List.of(struct, struct, new ListOf(struct)))));
  }

  private Shape shape(int depth) {
    Family family = oneOf(List.of(Family.values()));
    return switch (depth == 0 ? 0 : random.nextInt(6)) {
      case 0, 1 -> new Atom(family, oneOf(family.inTables));
      case 2 -> new ListOf(shape(depth - 1));
      case 3 -> new MapOf(shape(depth - 1));
      default -> struct(depth - 1);
    };
  }

  /**
   * Draws a value.
   *
   * @param row tells the versions 1.10 and 1.1 apart, which are codes only beside each other
   * @param prefersFitting whether each atom should be one that its type in the table holds
   */
  Object value(Shape shape, int row, boolean prefersFitting) {
    if (shape instanceof Atom atom) {
      List<String> texts = random.nextInt(3) == 0 ? ordinary(atom.family()) : atom.family().edges;
      List<String> fitting =
          texts.stream().filter(it -> held(it, atom.typeInTable()) != null).toList();
      String text = oneOf(prefersFitting && !fitting.isEmpty() ? fitting : texts);
      return random.nextInt(8) == 0
          ? null
          : text.equals("1.10,1.1") ? text.split(",")[row % 2] : text;
    } else if (shape instanceof Struct struct) {
      List<String> names = new ArrayList<>(struct.fields().keySet());
      Collections.shuffle(names, random);
      Map<String, Object> fields = new LinkedHashMap<>();
      names.forEach(
          name -> fields.put(name, value(struct.fields().get(name), row, prefersFitting)));
      return fields;
    }
    Shape part = shape instanceof ListOf list ? list.element() : ((MapOf) shape).value();
    Map<String, Object> parts = new LinkedHashMap<>();
    for (int count = random.nextInt(3); count > 0; count--) {
      parts.put("k" + count, value(part, row, prefersFitting));
    }
    return random.nextInt(8) == 0
        ? null
        : shape instanceof ListOf ? new ArrayList<>(parts.values()) : parts;
  }

  /** Draws some values of any size, which are no edge values. */
  private List<String> ordinary(Family family) {
    return Stream.generate(() -> oneOrdinary(family)).limit(4).toList();
  }

  private String oneOrdinary(Family family) {
    long integer = random.nextLong() >> random.nextInt(Long.SIZE);
    LocalDate day = LocalDate.ofEpochDay(random.nextInt(-200_000, 200_000));
    LocalTime time = LocalTime.ofNanoOfDay(random.nextLong(86_400_000_000L) * 1_000);
    String local = DateTimeFormatter.ISO_LOCAL_DATE_TIME.format(day.atTime(time));
    return switch (family) {
      case INTEGER -> Long.toString(integer);
      case FRACTION -> BigDecimal.valueOf(integer, random.nextInt(19)).toPlainString();
      // Below 2^53, the text of a whole double is its exact value.
      case FLOATING ->
          Double.toString(random.nextGaussian() * Math.pow(10, random.nextInt(-50, 15)));
      case DAY, DATE -> day.toString();
      case INSTANT -> local + oneOf(List.of("", "Z", "+05:30"));
      case LOCAL_TIME -> local;
      case TEXT -> "x" + Character.toString(random.nextInt(1, 0xD800)) + oneOf(family.edges);
      case BOOLEAN, CODE -> oneOf(family.edges);
    };
  }

  /**
   * Returns a type in SQL. With {@code isReversed}, each struct has its fields in reverse order.
   */
  static String typeOf(Shape shape, Function<Atom, String> ofAtom, boolean isReversed) {
    if (shape instanceof Struct struct) {
      List<String> fields = new ArrayList<>();
      struct
          .fields()
          .forEach((name, it) -> fields.add(name + ": " + typeOf(it, ofAtom, isReversed)));
      if (isReversed) {
        Collections.reverse(fields);
      }
      return fields.stream().collect(Collectors.joining(", ", "STRUCT<", ">"));
    } else if (shape instanceof ListOf list) {
      return "ARRAY<" + typeOf(list.element(), ofAtom, isReversed) + ">";
    }
    return shape instanceof MapOf map
        ? "MAP<STRING, " + typeOf(map.value(), ofAtom, isReversed) + ">"
        : ofAtom.apply((Atom) shape);
  }

  /**
   * Returns the value that the type of a table stores for a text; null if the type cannot hold it.
   */
  static Object held(String text, String type) {
    try {
      return switch (type) {
        case "STRING" -> text;
        case "SMALLINT" -> new BigDecimal(text).shortValueExact();
        case "BOOLEAN" -> text.matches("true|false") ? Boolean.valueOf(text) : null;
        case "TINYINT" -> new BigDecimal(text).byteValueExact();
        case "INT" -> new BigDecimal(text).intValueExact();
        case "BIGINT" -> new BigDecimal(text).longValueExact();
        case "FLOAT" -> exactly(Float.valueOf(text), text);
        case "DOUBLE" -> exactly(Double.valueOf(text), text);
        case "DATE" ->
            local(text).equals(local(text).toLocalDate().atStartOfDay())
                ? local(text).toLocalDate()
                : null;
        case "TIMESTAMP_NTZ" -> local(text);
        case "TIMESTAMP" -> {
          OffsetDateTime time =
              text.matches(".*(Z|[+].*)")
                  ? OffsetDateTime.parse(text)
                  : local(text).atOffset(ZoneOffset.UTC);
          yield time.getNano() % 1_000 == 0 ? time.toInstant() : null;
        }
        default -> {
          DecimalType decimal = (DecimalType) DataType.fromDDL(type);
          BigDecimal scaled =
              new BigDecimal(text).setScale(decimal.scale(), RoundingMode.UNNECESSARY);
          yield scaled.precision() <= decimal.precision() ? scaled : null;
        }
      };
    } catch (NumberFormatException | ArithmeticException | DateTimeException doesNotFit) {
      return null;
    }
  }

  private static Number exactly(Number number, String text) {
    BigDecimal meant = new BigDecimal(text);
    boolean isExact =
        Double.isFinite(number.doubleValue())
            && (meant.compareTo(new BigDecimal(number.toString())) == 0
                || meant.compareTo(new BigDecimal(number.doubleValue())) == 0);
    return isExact ? number : null;
  }

  private static LocalDateTime local(String text) {
    return text.contains("T") ? LocalDateTime.parse(text) : LocalDate.parse(text).atStartOfDay();
  }
}
