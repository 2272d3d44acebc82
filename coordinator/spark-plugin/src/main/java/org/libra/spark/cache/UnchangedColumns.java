package org.libra.spark.cache;

import com.google.common.base.Throwables;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.types.StructType;
import scala.collection.immutable.Map;

/**
 * Recognizes a call of {@code alterTableDataSchema} that would leave a record as it is. Delta Lake
 * makes one for each replacement of a table. That costs five requests, because a metastore with its
 * default settings refuses Spark's first attempt.
 */
final class UnchangedColumns {
  /** The only column that Hive sees of a table whose columns are in Spark's properties. */
  private static final List<String> PLACEHOLDER = List.of("col array<string>");

  /** Whether this metastore has refused to replace a column by one of another type. */
  private volatile boolean refusesOtherTypes;

  boolean areIn(CatalogTable record, StructType columns, Map<String, String> properties) {
    List<String> stored = describe(record.dataSchema());
    // After a refusal, Spark stores the placeholder again.
    return properties.forall(it -> record.properties().get(it._1()).contains(it._2()))
        && (stored.equals(describe(columns)) || (refusesOtherTypes && stored.equals(PLACEHOLDER)));
  }

  void recordFailure(Throwable error) {
    if (Throwables.getCausalChain(error).stream()
        .anyMatch(it -> it.toString().contains("have types incompatible with"))) {
      refusesOtherTypes = true;
    }
  }

  /** The comments are part of Spark's properties too. */
  private static List<String> describe(StructType columns) {
    return Arrays.stream(columns.fields())
        .map(it -> (it.name() + " " + it.dataType().catalogString()).toLowerCase(Locale.ROOT))
        .toList();
  }
}
