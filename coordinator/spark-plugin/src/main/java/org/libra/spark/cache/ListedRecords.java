package org.libra.spark.cache;

import java.util.List;
import java.util.function.Function;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.libra.spark.catalog.FormatRecords;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Loads the details of the Delta or Iceberg tables in a list of the metastore's records. */
public final class ListedRecords {
  private static final Logger LOG = LoggerFactory.getLogger(ListedRecords.class);

  private ListedRecords() {}

  /** Completes records that {@code formats} includes. A broken table is left without details. */
  public static List<CatalogTable> withDetails(List<CatalogTable> records, FormatRecords formats) {
    Function<CatalogTable, CatalogTable> load =
        record -> {
          StatementLookups.stopIfCancelled();
          try {
            return formats.withDetails(record);
          } catch (Exception error) {
            LOG.warn("{} is listed without its details: {}", record.identifier(), error.toString());
            return formats.withoutDetails(record);
          }
        };
    // Delta may run a query to read its log, and that needs the statement's thread.
    return formats.areOfIceberg()
        ? StatementLookups.inParallel(records, load)
        : records.stream().map(load).toList();
  }
}
