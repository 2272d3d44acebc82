package org.libra.spark.write.load.formats;

import java.io.IOException;
import java.nio.ByteOrder;
import java.util.List;
import org.apache.parquet.column.ColumnDescriptor;
import org.apache.parquet.column.ColumnReader;
import org.apache.parquet.column.impl.ColumnReadStoreImpl;
import org.apache.parquet.column.page.PageReadStore;
import org.apache.parquet.example.data.simple.convert.GroupRecordConverter;
import org.apache.parquet.hadoop.ParquetFileReader;
import org.apache.parquet.schema.LogicalTypeAnnotation;
import org.apache.parquet.schema.LogicalTypeAnnotation.TimeUnit;
import org.apache.parquet.schema.LogicalTypeAnnotation.TimestampLogicalTypeAnnotation;
import org.apache.parquet.schema.MessageType;
import org.apache.parquet.schema.PrimitiveType.PrimitiveTypeName;
import org.apache.parquet.schema.Type;

/** Parquet's timestamps with nanoseconds. Spark refuses one kind of them, and cuts the other. */
final class ParquetTimestamps {
  private ParquetTimestamps() {}

  /** Returns a schema that Spark can convert. The values of the file still are nanoseconds. */
  static MessageType withMicroseconds(MessageType schema) {
    return new MessageType(schema.getName(), withMicroseconds(schema.getFields()));
  }

  private static List<Type> withMicroseconds(List<Type> fields) {
    return fields.stream().map(ParquetTimestamps::fieldWithMicroseconds).toList();
  }

  private static Type fieldWithMicroseconds(Type field) {
    if (!field.isPrimitive()) {
      return field.asGroupType().withNewFields(withMicroseconds(field.asGroupType().getFields()));
    }
    return field.getLogicalTypeAnnotation() instanceof TimestampLogicalTypeAnnotation timestamp
            && timestamp.getUnit() == TimeUnit.NANOS
        ? field
            .asPrimitiveType()
            .withLogicalTypeAnnotation(
                LogicalTypeAnnotation.timestampType(timestamp.isAdjustedToUTC(), TimeUnit.MICROS))
        : field;
  }

  /** Throws if a timestamp of the old type INT96 has digits that Spark's reader would drop. */
  static void requireWholeMicroseconds(ParquetFileReader file, String name) throws IOException {
    MessageType schema = file.getFileMetaData().getSchema();
    List<ColumnDescriptor> columns =
        schema.getColumns().stream()
            .filter(it -> it.getPrimitiveType().getPrimitiveTypeName() == PrimitiveTypeName.INT96)
            .toList();
    if (columns.isEmpty()) {
      return;
    }
    var converter = new GroupRecordConverter(schema).getRootConverter();
    long earlierRows = 0;
    for (PageReadStore rows; (rows = file.readNextRowGroup()) != null; ) {
      FileRows.stopIfCancelled();
      var store =
          new ColumnReadStoreImpl(rows, converter, schema, file.getFileMetaData().getCreatedBy());
      for (ColumnDescriptor column : columns) {
        long count = rows.getPageReader(column).getTotalValueCount();
        check(store.getColumnReader(column), count, earlierRows, name);
      }
      earlierRows += rows.getRowCount();
    }
  }

  private static void check(ColumnReader values, long count, long earlierRows, String name) {
    ColumnDescriptor column = values.getDescriptor();
    long row = earlierRows;
    for (long i = 0; i < count; i++, values.consume()) {
      row += values.getCurrentRepetitionLevel() == 0 ? 1 : 0;
      if (values.getCurrentDefinitionLevel() == column.getMaxDefinitionLevel()) {
        long nanosOfDay =
            values.getBinary().toByteBuffer().order(ByteOrder.LITTLE_ENDIAN).getLong();
        if (nanosOfDay % 1_000 != 0) {
          throw FileRows.invalid(
              "row %d of %s: `%s` has the fraction .%09d of a second, which a TIMESTAMP cannot hold"
                  .formatted(row, name, column.getPath()[0], nanosOfDay % 1_000_000_000));
        }
      }
    }
  }
}
