package org.libra.spark.write.load;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.regex.Pattern;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.util.CharVarcharUtils;
import org.apache.spark.sql.connector.catalog.CatalogV2Util;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.connector.catalog.V1Table;
import org.apache.spark.sql.types.DataType;
import org.apache.spark.sql.types.StructField;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.write.load.formats.FileRows;
import scala.jdk.javaapi.CollectionConverters;

/**
 * The columns whose types are known before a file is read: those of the table into which the file
 * is loaded by name, or those that the user has declared. All other types are inferred.
 *
 * @param columns may have CHAR and VARCHAR
 * @param declared the columns that the user has declared
 */
record TargetColumns(StructType columns, Origin origin, StorageLimits limits, StructType declared) {
  enum Origin {
    /** The user has declared the columns. The file must have them, and may have more. */
    DECLARATION,
    /** The file may lack columns of the table, but must have no others. */
    TABLE,
    /** The statement adds the file's other columns to the table. */
    EVOLVING_TABLE
  }

  private static final Pattern BINARY_SERDE = Pattern.compile("(?i)parquet|orc|avro|columnar");

  static TargetColumns of(Table table, Origin origin) {
    StructType columns =
        CharVarcharUtils.getRawSchema(CatalogV2Util.v2ColumnsToStructType(table.columns()));
    String format = table.properties().getOrDefault(TableCatalog.PROP_PROVIDER, "");
    Map<String, String> options = Map.of();
    if (table instanceof V1Table files) {
      CatalogTable entry = files.catalogTable();
      options = CollectionConverters.asJava(entry.storage().properties());
      if (format.equalsIgnoreCase(StorageLimits.HIVE_TEXT)
          && entry.storage().serde().exists(serde -> BINARY_SERDE.matcher(serde).find())) {
        boolean isParquet = entry.storage().serde().get().contains(".parquet.");
        format = isParquet ? "parquet" : StorageLimits.HIVE_BINARY;
      }
    }
    List<String> partitions =
        Arrays.stream(table.partitioning())
            .filter(transform -> transform.name().equals("identity"))
            .map(transform -> transform.references()[0].fieldNames()[0])
            .toList();
    return new TargetColumns(
        columns, origin, StorageLimits.of(format, options, partitions), new StructType());
  }

  /** Returns the same columns of a table, with the declarations of a load. */
  TargetColumns declaring(StructType declared) {
    return new TargetColumns(columns, origin, limits, declared);
  }

  /**
   * Returns the known columns whose numbers must not be rounded. A table cannot tell a type that
   * somebody has chosen from an inferred one, so only the load itself can allow that.
   */
  Set<String> unrounded() {
    Map<String, DataType> types = types();
    for (StructField column : declared.fields()) {
      DataType type = types.get(column.name());
      if (type != null
          && type.catalogString().equalsIgnoreCase(column.dataType().catalogString())) {
        types.remove(column.name());
      }
    }
    return types.keySet();
  }

  /** Ignores the columns' metadata, because an identity column keeps its counter there. */
  boolean holdSameValuesAs(TargetColumns other) {
    return columns.catalogString().equals(other.columns.catalogString())
        && limits.equals(other.limits);
  }

  Map<String, DataType> types() {
    Map<String, DataType> types = new TreeMap<>(FileRows.orderOfNames());
    Arrays.stream(columns.fields()).forEach(field -> types.put(field.name(), field.dataType()));
    return types;
  }

  /** Returns the columns of a file, with the known types in place of the file's own. */
  StructType applyTo(StructType ofFile, String fileName) {
    Map<String, StructField> unused = new TreeMap<>(FileRows.orderOfNames());
    Arrays.stream(columns.fields()).forEach(column -> unused.put(column.name(), column));
    List<StructField> all = new ArrayList<>();
    for (StructField field : ofFile.fields()) {
      StructField known = unused.remove(field.name());
      if (known == null && origin == Origin.TABLE) {
        throw FileRows.invalid(
            "%s has the column `%s`, which the table lacks; the table's columns are: %s"
                .formatted(fileName, field.name(), String.join(", ", columns.fieldNames())));
      }
      all.add(
          known == null
              ? field
              : field.copy(field.name(), known.dataType(), known.nullable(), field.metadata()));
    }
    if (origin == Origin.DECLARATION && !unused.isEmpty()) {
      throw FileRows.invalid(
          "%s has no column `%s`; its columns are: %s"
              .formatted(
                  fileName,
                  unused.keySet().iterator().next(),
                  String.join(", ", ofFile.fieldNames())));
    }
    return new StructType(all.toArray(StructField[]::new));
  }
}
