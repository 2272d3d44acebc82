package org.libra.spark.write.load;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.function.Function;
import java.util.function.Predicate;
import java.util.function.UnaryOperator;
import org.apache.spark.sql.catalyst.expressions.GenericInternalRow;
import org.apache.spark.sql.catalyst.util.ArrayBasedMapData;
import org.apache.spark.sql.catalyst.util.GenericArrayData;
import org.apache.spark.sql.catalyst.util.QuotingUtils;
import org.apache.spark.sql.types.AnsiIntervalType;
import org.apache.spark.sql.types.ArrayType;
import org.apache.spark.sql.types.CharType;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DataTypes;
import org.apache.spark.sql.types.FractionalType;
import org.apache.spark.sql.types.MapType;
import org.apache.spark.sql.types.NumericType;
import org.apache.spark.sql.types.StringType;
import org.apache.spark.sql.types.StructField;
import org.apache.spark.sql.types.StructType;
import org.apache.spark.sql.types.VarcharType;
import org.apache.spark.types.variant.VariantBuilder;
import org.apache.spark.unsafe.types.UTF8String;
import org.apache.spark.unsafe.types.VariantVal;
import org.libra.spark.write.load.formats.ExactParsers;
import org.libra.spark.write.load.formats.FileRows;
import org.libra.spark.write.load.formats.FileValues;
import org.libra.spark.write.load.formats.FileValues.Atom;
import org.libra.spark.write.load.formats.FileValues.JsonString;
import org.libra.spark.write.load.formats.FileValues.Text;
import org.libra.spark.write.load.formats.Misfit;
import org.libra.spark.write.load.formats.StoredValue;

/**
 * The one rule of loads (I36), for all formats and at each depth: fields match by name, and a value
 * is kept only if its type holds it.
 *
 * <p>A conversion takes one of the {@link FileValues}, and returns Spark's internal value. It
 * throws {@link Misfit} otherwise.
 *
 * @param exactColumn the declaration that would allow the rounding of numbers; null if it is
 *     allowed
 */
record Conversions(StorageLimits limits, String exactColumn) {
  /** Returns a conversion that replaces each value of a file's row with that of its column. */
  static UnaryOperator<Object[]> ofColumns(StructType columns, TargetColumns target) {
    Set<String> unrounded = target.unrounded();
    return toFields(
        columns,
        column ->
            new Conversions(
                target.limits().of(column.name()),
                unrounded.contains(column.name())
                    ? QuotingUtils.quoteIfNeeded(column.name()) + " " + column.dataType().sql()
                    : null));
  }

  /** Returns the conversion to a type, which may have CHAR and VARCHAR. */
  UnaryOperator<Object> to(DataType type, boolean isNullable) {
    UnaryOperator<Object> conversion = ofValues(type);
    boolean keepsBlanks = type instanceof StringType || type.equals(DataTypes.BinaryType);
    return value -> {
      boolean isNull =
          value == null || (!keepsBlanks && value instanceof Text it && it.text().trim().isEmpty());
      Object converted = isNull ? null : conversion.apply(value);
      if (converted == null && !isNullable) {
        throw new Misfit("is NULL, which its column does not allow");
      }
      return converted;
    };
  }

  private UnaryOperator<Object> ofValues(DataType type) {
    if (type instanceof StructType struct) {
      return ofParts(Map.class, type, toStruct(struct));
    } else if (type instanceof MapType map) {
      return ofParts(Map.class, type, toMap(map));
    } else if (type instanceof ArrayType array) {
      return ofParts(List.class, type, toArray(array));
    }
    Function<Object, Object> exact = toAtom(type);
    Predicate<Object> isChangedInFiles = limits.changedValues(type);
    return value -> {
      Object converted =
          value instanceof StoredValue stored && stored.hasType(type)
              ? stored.value()
              : exact.apply(value);
      if (converted == null) {
        throw invalid(value, type);
      } else if (isChangedInFiles.test(converted)) {
        throw Misfit.of(value, limits.reason());
      }
      return converted;
    };
  }

  private static Misfit invalid(Object value, DataType type) {
    return Misfit.of(value, "is not a valid " + type.sql());
  }

  /** A text, such as a field of CSV, can have a nested value as JSON. */
  private static UnaryOperator<Object> ofParts(
      Class<?> form, DataType type, UnaryOperator<Object> conversion) {
    return value -> {
      Object parts;
      try {
        parts = value instanceof Atom atom ? FileValues.parseJson(atom.text()) : value;
      } catch (IOException notJson) {
        throw invalid(value, type);
      }
      if (!form.isInstance(parts)) {
        throw invalid(value, type);
      }
      return conversion.apply(parts);
    };
  }

  private UnaryOperator<Object> toStruct(StructType type) {
    StructField[] fields = type.fields();
    Map<String, Integer> positions = new TreeMap<>(FileRows.orderOfNames());
    for (StructField field : fields) {
      positions.put(field.name(), positions.size());
    }
    UnaryOperator<Object[]> conversion =
        toFields(type, field -> new Conversions(limits.of(field.name()), exactColumn));
    return object -> {
      Object[] values = new Object[fields.length];
      boolean[] isGiven = new boolean[fields.length];
      for (Map.Entry<?, ?> entry : ((Map<?, ?>) object).entrySet()) {
        String name = FileValues.textOf(entry.getKey());
        Integer position = positions.get(name);
        if (position == null) {
          throw new Misfit("is no field of " + type.sql()).inField(name);
        } else if (isGiven[position]) {
          throw new Misfit("differs from another key only in its case").inField(name);
        }
        isGiven[position] = true;
        values[position] = entry.getValue();
      }
      return new GenericInternalRow(conversion.apply(values));
    };
  }

  private static UnaryOperator<Object[]> toFields(
      StructType type, Function<StructField, Conversions> ofField) {
    StructField[] fields = type.fields();
    List<UnaryOperator<Object>> conversions =
        List.of(fields).stream()
            .map(it -> ofField.apply(it).to(it.dataType(), it.nullable()))
            .toList();
    return values -> {
      for (int i = 0; i < values.length; i++) {
        try {
          values[i] = conversions.get(i).apply(values[i]);
        } catch (Misfit misfit) {
          throw misfit.inField(fields[i].name());
        }
      }
      return values;
    };
  }

  private UnaryOperator<Object> toArray(ArrayType type) {
    UnaryOperator<Object> conversion = to(type.elementType(), type.containsNull());
    return list -> {
      Object[] elements = ((List<?>) list).toArray();
      for (int i = 0; i < elements.length; i++) {
        try {
          elements[i] = conversion.apply(elements[i]);
        } catch (Misfit misfit) {
          throw misfit.inElement(i);
        }
      }
      return new GenericArrayData(elements);
    };
  }

  private UnaryOperator<Object> toMap(MapType type) {
    UnaryOperator<Object> ofKeys = to(type.keyType(), false);
    UnaryOperator<Object> ofValues = to(type.valueType(), type.valueContainsNull());
    return object -> {
      Map<?, ?> entries = (Map<?, ?>) object;
      Object[] keys = entries.keySet().toArray();
      Object[] values = entries.values().toArray();
      Set<Object> distinct = new HashSet<>();
      for (int i = 0; i < keys.length; i++) {
        Object key = keys[i];
        try {
          keys[i] = ofKeys.apply(key);
          values[i] = ofValues.apply(values[i]);
          if (!distinct.add(keys[i])) {
            throw new Misfit("equals another key as a " + type.keyType().sql());
          }
        } catch (Misfit misfit) {
          throw misfit.inField(FileValues.textOf(key));
        }
      }
      return new ArrayBasedMapData(new GenericArrayData(keys), new GenericArrayData(values));
    };
  }

  /** Returns a function that returns null if the type does not hold a value. */
  private Function<Object, Object> toAtom(DataType type) {
    if (type instanceof StringType) {
      int maxLength =
          type instanceof VarcharType varchar
              ? varchar.length()
              : type instanceof CharType fixed ? fixed.length() : Integer.MAX_VALUE;
      return value -> {
        UTF8String text = UTF8String.fromString(FileValues.textOf(value));
        return text.numBytes() <= maxLength || text.numChars() <= maxLength ? text : null;
      };
    } else if (type.equals(DataTypes.BinaryType)) {
      return Conversions::binary;
    } else if (type.equals(DataTypes.VariantType)) {
      return Conversions::variant;
    }
    Function<String, Object> parser = parserOf(type);
    return value -> {
      if (value instanceof StoredValue stored) {
        // Spark and pandas store durations as numbers, and only their own metadata has the unit.
        boolean lacksUnit =
            type instanceof AnsiIntervalType && stored.type() instanceof NumericType;
        return lacksUnit ? null : parser.apply(stored.textFor(type));
      }
      return value instanceof Atom atom ? parser.apply(atom.text().trim()) : null;
    };
  }

  private Function<String, Object> parserOf(DataType type) {
    Function<String, Object> parser = ExactParsers.of(type);
    if (exactColumn == null || !(type instanceof FractionalType)) {
      return parser;
    }
    return text -> {
      Object number = parser.apply(text);
      if (ExactParsers.isRounded(text, number)) {
        throw Misfit.of(
            new Text(text),
            "%s would round. To allow that, add --column '%s'".formatted(type.sql(), exactColumn));
      }
      return number;
    };
  }

  /** Spark writes bytes to JSON in Base64. */
  private static byte[] binary(Object value) {
    try {
      return value instanceof JsonString string
          ? Base64.getDecoder().decode(string.text())
          : FileValues.textOf(value).getBytes(StandardCharsets.UTF_8);
    } catch (IllegalArgumentException notBase64) {
      return null;
    }
  }

  /** A variant stores a number as a decimal, and as a double if it has too many digits. */
  private static VariantVal variant(Object value) {
    if (!hasOnlyExactNumbers(value)) {
      return null;
    }

    try {
      var variant = VariantBuilder.parseJson(FileValues.toJson(value), false);
      return new VariantVal(variant.getValue(), variant.getMetadata());
    } catch (IOException | RuntimeException invalid) {
      return null;
    }
  }

  private static boolean hasOnlyExactNumbers(Object value) {
    if (value instanceof Atom literal && literal.isLiteralInJson()) {
      String text = literal.text();
      return text.matches("true|false|-?(0[.]\\d{1,38}|\\d{1,38}|(?=.*[.])[\\d.]{1,39})")
          || (text.matches("-?[\\d.]+([eE][-+]?\\d{1,3})?") && ExactParsers.isExactDouble(text));
    } else if (value instanceof Map<?, ?> object) {
      return object.values().stream().allMatch(Conversions::hasOnlyExactNumbers);
    }
    return !(value instanceof List<?> list)
        || list.stream().allMatch(Conversions::hasOnlyExactNumbers);
  }
}
