package org.libra.spark.cache.tables;

import com.google.common.collect.MapMaker;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.analysis.NoSuchNamespaceException;
import org.apache.spark.sql.catalyst.analysis.NoSuchTableException;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.util.CharVarcharUtils;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.cache.StatementLookups;
import org.libra.spark.cache.listings.Inspection;
import org.libra.spark.cache.listings.Validity;
import org.libra.spark.catalog.CatalogAdapter;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.TableEntries;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.TableFormats;

/**
 * Refuses a plan from an earlier statement if one of its tables was dropped, moved or redefined.
 *
 * <p>A DataFrame or its temporary view keeps the catalog's record of each table, and would go on
 * reading the old directory, in the old format. Spark itself checks only the tables of V2 sources,
 * such as Iceberg. A table that the statement has resolved itself costs no call to the catalog.
 */
public final class RefuseChangedTables {
  /** The statement that has loaded or checked each record. The weak keys compare by identity. */
  private final Map<CatalogTable, Validity> confirmedFor = new MapMaker().weakKeys().makeMap();

  public void afterAnalysis(LogicalPlan plan) {
    for (LogicalPlan read : reads(plan)) {
      confirmedFor.computeIfAbsent(
          RefreshFileLists.tableOf(read), it -> TableVersions.ofStatement());
    }
  }

  public void beforeExecution(LogicalPlan plan, SparkSession session) {
    for (LogicalPlan read : reads(plan)) {
      CatalogTable planned = RefreshFileLists.tableOf(read);
      Validity statement = TableVersions.ofStatement();
      if (statement.equals(confirmedFor.get(planned))) {
        continue;
      }
      Optional<String> change = changeOf(planned, presentRecord(planned, session), isDelta(read));
      if (change.isEmpty()) {
        confirmedFor.put(planned, statement);
      } else if (!Inspection.isOfCacheEntry()) {
        // The cache manager must be able to remove the plan, and to refresh other entries.
        throw Errors.raise(
            "INCOMPATIBLE_TABLE_CHANGE_AFTER_ANALYSIS.TABLE_ID_MISMATCH",
            "51024",
            "The table %s %s. Create the DataFrame or temporary view again."
                .formatted(planned.identifier().unquotedString(), change.get()));
      }
    }
  }

  /** Delta Lake's own plans have other file indexes, and can precede the table's record. */
  private static List<LogicalPlan> reads(LogicalPlan plan) {
    return Plans.allNodes(plan).stream()
        .filter(it -> RefreshFileLists.tableOf(it) != null && !it.isStreaming())
        .filter(it -> !isDelta(it) || TableFormats.isLatestDeltaVersion(filesOf(it).location()))
        .toList();
  }

  private static boolean isDelta(LogicalPlan read) {
    return filesOf(read) != null && TableFormats.isDeltaObject(filesOf(read).location());
  }

  private static HadoopFsRelation filesOf(LogicalPlan read) {
    return read instanceof LogicalRelation it && it.relation() instanceof HadoopFsRelation files
        ? files
        : null;
  }

  /** Returns null if the table is gone. */
  private static CatalogTable presentRecord(CatalogTable planned, SparkSession session) {
    TableIdentifier name = planned.identifier();
    String catalog = TableEntries.catalogOf(planned, session).orElse(null);
    if (catalog == null) {
      return null;
    }
    if (!CatalogAdapter.extendsMetastore(Catalogs.get(catalog, session))) {
      return TableEntries.load(
          new TableIdentifier(name.table(), name.database(), scala.Option.apply(catalog)), session);
    }
    try {
      return StatementLookups.record(name, session);
    } catch (Exception error) {
      if (error instanceof NoSuchTableException || error instanceof NoSuchNamespaceException) {
        return null;
      }
      throw error;
    }
  }

  private static Optional<String> changeOf(
      CatalogTable planned, CatalogTable present, boolean isDelta) {
    if (present == null) {
      return Optional.of("was dropped or renamed");
    }
    if (!present.storage().locationUri().equals(planned.storage().locationUri())) {
      return Optional.of("has another directory now");
    }
    // Delta Lake has its options and columns in its log, and checks them itself.
    if (!providerOf(present).equals(providerOf(planned))
        || (!isDelta && !formatOf(present).equals(formatOf(planned)))) {
      return Optional.of("has another format now");
    }
    return isDelta || hasColumnsOf(planned, present)
        ? Optional.empty()
        : Optional.of("has other columns now");
  }

  private static String providerOf(CatalogTable table) {
    return table.provider().getOrElse(() -> "").toLowerCase(Locale.ROOT);
  }

  private static List<Object> formatOf(CatalogTable table) {
    var storage = table.storage();
    return List.of(
        storage.serde(), storage.inputFormat(), storage.properties(), table.bucketSpec());
  }

  /** Appended columns are allowed, because they leave the values of the others as they are. */
  private static boolean hasColumnsOf(CatalogTable planned, CatalogTable present) {
    List<String> before = describe(planned.dataSchema());
    List<String> now = describe(present.dataSchema());
    return describe(planned.partitionSchema()).equals(describe(present.partitionSchema()))
        && now.stream().limit(before.size()).toList().equals(before);
  }

  private static List<String> describe(StructType columns) {
    return Stream.of(CharVarcharUtils.replaceCharVarcharWithStringInSchema(columns).fields())
        .map(it -> (it.name() + " " + it.dataType().catalogString()).toLowerCase(Locale.ROOT))
        .toList();
  }
}
