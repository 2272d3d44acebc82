package org.libra.spark.write.load.formats;

import java.util.ArrayList;
import java.util.Collections;
import java.util.EnumSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.function.Function;
import java.util.regex.Pattern;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DataTypes;
import org.apache.spark.sql.types.StructField;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.write.load.formats.FileValues.Atom;
import org.libra.spark.write.load.formats.FileValues.JsonLiteral;
import org.libra.spark.write.load.formats.FileValues.Text;

/** Finds a type that holds all values of a column or field. A string holds any value. */
public final class InferredType {
  private enum Kind {
    NUMBER,
    BOOLEAN,
    DATE,
    TIMESTAMP,
    STRING,
    ARRAY,
    OBJECT
  }

  private static final Pattern TIMESTAMP =
      Pattern.compile("\\d{4}-\\d\\d-\\d\\d[T ]\\d\\d?:\\d\\d.*");

  /** What all columns and fields of a file share. */
  private static final class OfFile {
    final Function<String, Object> timestamps = ExactParsers.of(DataTypes.TimestampType);
    final Function<String, Object> dates = ExactParsers.of(DataTypes.DateType);
    int fields;
  }

  private final OfFile file;
  private final Set<Kind> kinds = EnumSet.noneOf(Kind.class);
  private final InferredNumber numbers = new InferredNumber();
  private final Map<String, InferredType> fields = new LinkedHashMap<>();
  private final Map<String, String> spellings = new TreeMap<>(FileRows.orderOfNames());
  private InferredType element;
  private boolean hasDayWithoutMidnight;

  /** Creates the type of a file's rows. */
  public InferredType() {
    this(new OfFile());
  }

  private InferredType(OfFile file) {
    this.file = file;
  }

  /** Returns a type without values, for another column of the same file. */
  public InferredType sibling() {
    return new InferredType(file);
  }

  /** Returns whether the values so far are text, or a mixture. */
  public boolean isText() {
    boolean areTimes = kinds.contains(Kind.DATE) && kinds.contains(Kind.TIMESTAMP);
    return kinds.contains(Kind.STRING) || kinds.size() > (areTimes ? 2 : 1);
  }

  /** Returns the type of a field, and adds the field if it is new. Throws {@link Misfit}. */
  InferredType field(String name) {
    InferredType known = fields.get(name);
    if (known != null) {
      return known;
    }
    String other = spellings.putIfAbsent(name, name);
    if (other != null) {
      throw new Misfit("differs from the earlier key `" + other + "` only in its case")
          .inField(name);
    } else if (++file.fields > FileRows.MAX_COLUMNS) {
      throw new Misfit("exceeds the limit of " + FileRows.MAX_COLUMNS + " different keys")
          .inField(name);
    }
    fields.put(name, new InferredType(file));
    return fields.get(name);
  }

  /** Adds one of the {@link FileValues} of a CSV or JSON file. Throws {@link Misfit}. */
  public void add(Object value) {
    if (value == null || kinds.contains(Kind.STRING)) {
      return;
    } else if (value instanceof Text field) {
      addText(field.text().trim());
    } else if (value instanceof JsonLiteral literal) {
      boolean isNumber = numbers.add(literal.text(), false);
      kinds.add(isNumber ? Kind.NUMBER : isBoolean(literal.text()) ? Kind.BOOLEAN : Kind.STRING);
    } else if (value instanceof List<?> elements) {
      kinds.add(Kind.ARRAY);
      element = element == null ? new InferredType(file) : element;
      elements.forEach(element::add);
    } else if (value instanceof Map<?, ?> object) {
      kinds.add(Kind.OBJECT);
      object.forEach((key, part) -> addToField(((Atom) key).text(), part));
    } else {
      kinds.add(Kind.STRING);
    }
  }

  void addToField(String name, Object value) {
    InferredType field = field(name);
    try {
      field.add(value);
    } catch (Misfit misfit) {
      throw misfit.inField(name);
    }
  }

  private void addText(String text) {
    if (text.isEmpty()) {
      return;
    } else if (kinds.contains(Kind.TIMESTAMP)
        && text.contains(" ")
        && ExactParsers.hasUsualForm(text)) {
      kinds.add(file.timestamps.apply(text) == null ? Kind.STRING : Kind.TIMESTAMP);
    } else if (!kinds.contains(Kind.DATE)
        && !kinds.contains(Kind.BOOLEAN)
        && numbers.add(text, true)) {
      kinds.add(Kind.NUMBER);
    } else if (isBoolean(text)) {
      kinds.add(Kind.BOOLEAN);
    } else if (text.length() == ExactParsers.DATE_LENGTH
        && ExactParsers.hasUsualForm(text)
        && file.dates.apply(text) != null) {
      kinds.add(Kind.DATE);
      hasDayWithoutMidnight |= file.timestamps.apply(text) == null;
    } else {
      boolean isTimestamp =
          TIMESTAMP.matcher(text).matches() && file.timestamps.apply(text) != null;
      kinds.add(isTimestamp ? Kind.TIMESTAMP : Kind.STRING);
    }
  }

  private static boolean isBoolean(String text) {
    return text.equalsIgnoreCase("true") || text.equalsIgnoreCase("false");
  }

  /** Returns the fields in the order in which the file first has them. */
  StructType struct() {
    List<StructField> all = new ArrayList<>();
    fields.forEach((name, field) -> all.add(DataTypes.createStructField(name, field.type(), true)));
    return new StructType(all.toArray(StructField[]::new));
  }

  public DataType type() {
    if (kinds.equals(EnumSet.of(Kind.DATE, Kind.TIMESTAMP)) && !hasDayWithoutMidnight) {
      return DataTypes.TimestampType;
    }
    return switch (kinds.size() == 1 ? Collections.min(kinds) : Kind.STRING) {
      case NUMBER -> numbers.type();
      case BOOLEAN -> DataTypes.BooleanType;
      case DATE -> DataTypes.DateType;
      case TIMESTAMP -> DataTypes.TimestampType;
      case STRING -> DataTypes.StringType;
      case ARRAY -> DataTypes.createArrayType(element.type());
      // No table format stores a struct without fields.
      case OBJECT ->
          fields.isEmpty()
              ? DataTypes.createMapType(DataTypes.StringType, DataTypes.StringType)
              : struct();
    };
  }
}
