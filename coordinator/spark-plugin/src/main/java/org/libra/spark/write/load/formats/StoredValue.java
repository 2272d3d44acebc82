package org.libra.spark.write.load.formats;

import com.fasterxml.jackson.core.io.NumberOutput;
import java.math.BigDecimal;
import java.time.Instant;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.Cast;
import org.apache.spark.sql.catalyst.expressions.Literal;
import org.apache.spark.sql.catalyst.expressions.SpecializedGetters;
import org.apache.spark.sql.catalyst.util.ArrayData;
import org.apache.spark.sql.catalyst.util.DateTimeUtils;
import org.apache.spark.sql.catalyst.util.MapData;
import org.apache.spark.sql.types.ArrayType;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.DataTypes;
import org.apache.spark.sql.types.IntegralType;
import org.apache.spark.sql.types.MapType;
import org.apache.spark.sql.types.NumericType;
import org.apache.spark.sql.types.StructType;
import org.apache.spark.sql.types.TimeType;
import org.apache.spark.unsafe.types.UTF8String;
import org.libra.spark.write.load.formats.FileValues.Atom;
import org.libra.spark.write.load.formats.FileValues.Text;
import scala.Option;

/**
 * An atom of a Parquet file. It reaches any other type through its text.
 *
 * @param value Spark's internal value; an {@link Instant} for a timestamp that Spark cannot hold
 */
public record StoredValue(Object value, DataType type) implements Atom {
  /**
   * Returns the {@link FileValues} of a row or struct.
   *
   * @param read the type with which Spark has read the row
   * @param meant the same type, but with a timestamp where Spark has read nanoseconds as BIGINT
   */
  static Object[] fieldsOf(InternalRow row, StructType read, StructType meant) {
    Object[] values = new Object[read.size()];
    for (int i = 0; i < values.length; i++) {
      DataType type = read.apply(i).dataType();
      try {
        values[i] = partOf(row, i, type, meant.apply(i).dataType());
      } catch (Misfit misfit) {
        throw misfit.inField(read.apply(i).name());
      }
    }
    return values;
  }

  private static Object partOf(SpecializedGetters parts, int index, DataType read, DataType meant) {
    if (parts.isNullAt(index)) {
      return null;
    } else if (read instanceof TimeType) {
      LocalTime time = LocalTime.ofNanoOfDay(parts.getLong(index));
      return new Text(DateTimeFormatter.ISO_LOCAL_TIME.format(time));
    }
    return of(parts.get(index, read), read, meant);
  }

  private static Object of(Object value, DataType read, DataType meant) {
    if (read instanceof StructType struct) {
      return mapOf(
          Arrays.stream(struct.fieldNames()).map(Text::new).toList(),
          Arrays.asList(fieldsOf((InternalRow) value, struct, (StructType) meant)));
    } else if (read instanceof ArrayType array) {
      return listOf((ArrayData) value, array.elementType(), ((ArrayType) meant).elementType());
    } else if (read instanceof MapType map) {
      return mapOf(
          listOf(((MapData) value).keyArray(), map.keyType(), ((MapType) meant).keyType()),
          listOf(((MapData) value).valueArray(), map.valueType(), ((MapType) meant).valueType()));
    } else if (read.equals(DataTypes.LongType) && !meant.equals(read)) {
      long nanos = (Long) value;
      return new StoredValue(
          nanos % 1_000 == 0 ? (Object) (nanos / 1_000) : Instant.ofEpochSecond(0, nanos), meant);
    }
    return new StoredValue(value, read);
  }

  private static List<Object> listOf(ArrayData array, DataType read, DataType meant) {
    List<Object> elements = new ArrayList<>(array.numElements());
    for (int i = 0; i < array.numElements(); i++) {
      elements.add(partOf(array, i, read, meant));
    }
    return elements;
  }

  private static Map<Object, Object> mapOf(List<?> keys, List<?> values) {
    Map<Object, Object> entries = new LinkedHashMap<>();
    for (int i = 0; i < keys.size(); i++) {
      if (entries.containsKey(keys.get(i))) {
        throw new Misfit("has the key '" + FileValues.textOf(keys.get(i)) + "' twice");
      }
      entries.put(keys.get(i), values.get(i));
    }
    return entries;
  }

  /** Returns whether {@link #value} is a value of a type. */
  public boolean hasType(DataType other) {
    return type.equals(other) && !(value instanceof Instant);
  }

  /**
   * Returns the text for another type. The shortest text of a floating-point number is only near
   * its value, so a double and an integer get the exact one.
   */
  public String textFor(DataType other) {
    if ((value instanceof Float || value instanceof Double)
        && (other.equals(DataTypes.DoubleType) || other instanceof IntegralType)) {
      double number = ((Number) value).doubleValue();
      return other instanceof IntegralType && Double.isFinite(number)
          ? new BigDecimal(number).toString()
          : NumberOutput.toString(number, true);
    }
    return text().trim();
  }

  @Override
  public boolean isLiteralInJson() {
    return type instanceof NumericType || type.equals(DataTypes.BooleanType);
  }

  @Override
  public String text() {
    if (value instanceof byte[] || value instanceof UTF8String) {
      UTF8String text =
          value instanceof byte[] bytes ? UTF8String.fromBytes(bytes) : (UTF8String) value;
      if (!text.isValid()) {
        throw Misfit.of(
            new Text(HexFormat.of().formatHex(text.getBytes())), "in hexadecimal is not UTF-8");
      }
      return text.toString();
    } else if (type.equals(DataTypes.TimestampType) || type.equals(DataTypes.TimestampNTZType)) {
      Instant instant =
          value instanceof Instant it ? it : DateTimeUtils.microsToInstant((Long) value);
      LocalDateTime time = LocalDateTime.ofInstant(instant, ZoneOffset.UTC);
      return DateTimeFormatter.ISO_LOCAL_DATE_TIME.format(time)
          + (type.equals(DataTypes.TimestampType) ? "Z" : "");
    }
    return new Cast(new Literal(value, type), DataTypes.StringType, Option.apply("UTC"))
        .eval(null)
        .toString();
  }
}
