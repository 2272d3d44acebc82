package org.libra.spark.catalog;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import org.apache.spark.sql.catalyst.analysis.NoSuchTableException;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.CatalogPlugin;
import org.apache.spark.sql.connector.catalog.CatalogV2Util;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.TableFormats;
import scala.Option;

/**
 * The metastore's records of Delta and Iceberg tables. These formats keep the definition of a table
 * in their own files. Delta's record has no columns, and keeps its first comment. Iceberg's looks
 * like that of a Hive table, and has only the types that Hive knows.
 *
 * @param catalog the session's {@code spark_catalog}
 */
public record FormatRecords(CatalogPlugin catalog, SparkSession session) {
  public FormatRecords(SparkSession session) {
    this(Catalogs.get(Catalogs.SESSION_CATALOG, session), session);
  }

  /** Returns whether the catalog is that of a table format. */
  public boolean mayExist() {
    return CatalogAdapter.of(catalog) == CatalogAdapter.DELTA || areOfIceberg();
  }

  public boolean areOfIceberg() {
    return CatalogAdapter.of(catalog) == CatalogAdapter.ICEBERG_HIVE;
  }

  /** Returns whether a record only stands for a table of the catalog's format. */
  public boolean includes(CatalogTable record) {
    return areOfIceberg()
        ? record.properties().get("table_type").exists("iceberg"::equalsIgnoreCase)
        : mayExist() && record.provider().exists("delta"::equalsIgnoreCase);
  }

  /** Returns an included record without the details that may be outdated. Loads nothing. */
  public CatalogTable withoutDetails(CatalogTable record) {
    return copy(
        record,
        Map.of(
            "provider", Option.apply(areOfIceberg() ? "iceberg" : "delta"),
            "comment", Option.empty(),
            "schema", new StructType(),
            "partitionColumnNames", Plans.seq(List.of()),
            "properties", Plans.map(Map.<String, String>of())));
  }

  /** Returns an included record with the details that DESCRIBE shows. Reads the table's log. */
  public CatalogTable withDetails(CatalogTable record) throws NoSuchTableException {
    Identifier name = Identifier.of(new String[] {record.database()}, record.identifier().table());
    Table table =
        areOfIceberg()
            ? ((TableCatalog) catalog).loadTable(name)
            : TableFormats.loadDeltaTable(
                catalog, name, TableEntries.withFullName(record, session.sessionState().catalog()));
    Map<String, String> properties = new HashMap<>(table.properties());
    Map<String, Object> details = new HashMap<>();
    details.put("comment", Option.apply(properties.get(TableCatalog.PROP_COMMENT)));
    details.put("owner", properties.getOrDefault(TableCatalog.PROP_OWNER, record.owner()));
    details.put("schema", CatalogV2Util.v2ColumnsToStructType(table.columns()));
    details.put(
        "partitionColumnNames",
        Plans.seq(
            Stream.of(table.partitioning())
                .filter(it -> it.name().equals("identity"))
                .map(it -> String.join(".", it.references()[0].fieldNames()))
                .toList()));
    properties.keySet().removeIf(CatalogV2Util.TABLE_RESERVED_PROPERTIES()::contains);
    details.put("properties", Plans.map(properties));
    return copy(withoutDetails(record), details);
  }

  private static CatalogTable copy(CatalogTable record, Map<String, Object> fields) {
    for (Map.Entry<String, Object> field : fields.entrySet()) {
      record = CaseClass.copy(record, field.getKey(), field.getValue());
    }
    return record;
  }
}
