package org.libra.spark.smallqueries.expressions;

import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.util.ArrayData;
import org.apache.spark.sql.catalyst.util.MapData;
import org.apache.spark.sql.types.ArrayType;
import org.apache.spark.sql.types.BinaryType;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.MapType;
import org.apache.spark.sql.types.StringType;
import org.apache.spark.sql.types.StructField;
import org.apache.spark.sql.types.StructType;
import org.apache.spark.sql.types.VariantType;
import org.apache.spark.unsafe.types.UTF8String;
import org.apache.spark.unsafe.types.VariantVal;

/** Measures values in Spark's internal format. */
public final class ValueSizes {
  private ValueSizes() {}

  /** Returns whether the values of a type can have any size. */
  public static boolean canBeLarge(DataType type) {
    return type instanceof StringType
        || type instanceof BinaryType
        || type instanceof ArrayType
        || type instanceof MapType
        || type instanceof StructType
        || type instanceof VariantType;
  }

  /** Returns the approximate size in bytes. It is 0 for null and for a value of a fixed size. */
  public static long of(Object value, DataType type) {
    if (value instanceof UTF8String text) {
      return text.numBytes();
    } else if (value instanceof byte[] bytes) {
      return bytes.length;
    } else if (value instanceof VariantVal variant) {
      return (long) variant.getValue().length + variant.getMetadata().length;
    } else if (value instanceof ArrayData array && type instanceof ArrayType arrayType) {
      return ofElements(array, arrayType.elementType());
    } else if (value instanceof MapData map && type instanceof MapType mapType) {
      return ofElements(map.keyArray(), mapType.keyType())
          + ofElements(map.valueArray(), mapType.valueType());
    } else if (value instanceof InternalRow row && type instanceof StructType struct) {
      return ofFields(row, struct.fields());
    }
    return 0;
  }

  private static long ofElements(ArrayData array, DataType type) {
    long bytes = (long) Long.BYTES * array.numElements();
    for (int i = 0; canBeLarge(type) && i < array.numElements(); i++) {
      bytes += array.isNullAt(i) ? 0 : of(array.get(i, type), type);
    }
    return bytes;
  }

  private static long ofFields(InternalRow row, StructField[] fields) {
    long bytes = (long) Long.BYTES * fields.length;
    for (int i = 0; i < fields.length; i++) {
      DataType type = fields[i].dataType();
      bytes += canBeLarge(type) && !row.isNullAt(i) ? of(row.get(i, type), type) : 0;
    }
    return bytes;
  }
}
