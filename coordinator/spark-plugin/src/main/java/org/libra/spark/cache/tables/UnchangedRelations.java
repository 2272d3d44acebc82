package org.libra.spark.cache.tables;

import static scala.jdk.javaapi.CollectionConverters.asJava;

import com.google.common.collect.MapMaker;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.QualifiedTableName;
import org.apache.spark.sql.catalyst.QueryPlanningTracker;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.UnresolvedCatalogRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.DDLUtils;
import org.apache.spark.sql.execution.datasources.CatalogFileIndex;
import org.apache.spark.sql.execution.datasources.DataSourceUtils;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.util.CaseInsensitiveStringMap;
import org.libra.spark.common.ParallelCalls;
import org.libra.spark.compat.PrivateMembers;
import org.sparkproject.guava.cache.Cache;
import org.sparkproject.guava.cache.CacheBuilder;

/**
 * Stands in for a session's relation cache while tables have no versions.
 *
 * <p>To resolve a table, Spark makes two file calls in a row, which look for the log of a streaming
 * query. If the catalog has the table's partitions, the result has no files. It follows from the
 * catalog's record, the settings, and the absence of that log. So this cache returns such a
 * relation if all three are the same for the present analysis. It needs one file call for that, and
 * makes it while Spark waits for the catalog. It keeps no other relation.
 */
final class UnchangedRelations extends PrivateMembers.SubstituteCache {
  private static final String STREAM_LOG = "_spark_metadata";

  private final SparkSession session;
  private final Cache<QualifiedTableName, Entry> entries;

  private final class Entry {
    private final LogicalRelation relation;
    private final HadoopFsRelation files;
    private final List<?> settings = settings();

    /** The answer of {@link #mayHaveStreamLog} for each analysis. */
    private final Map<QueryPlanningTracker, Supplier<Boolean>> checks =
        new MapMaker().weakKeys().makeMap();

    Entry(LogicalRelation relation, HadoopFsRelation files) {
      this.relation = relation;
      this.files = files;
    }

    Supplier<Boolean> checkFor(QueryPlanningTracker analysis) {
      return checks.computeIfAbsent(analysis, it -> ParallelCalls.start(this::mayHaveStreamLog));
    }

    private boolean mayHaveStreamLog() {
      Path log = new Path(files.location().rootPaths().head(), STREAM_LOG);
      try {
        return log.getFileSystem(session.sessionState().newHadoopConfWithOptions(files.options()))
            .exists(log);
      } catch (IOException | RuntimeException error) {
        // Spark's own look-up decides what the error means.
        return true;
      }
    }
  }

  UnchangedRelations(SparkSession session) {

    this.session = session;
    int size = session.sessionState().conf().tableRelationCacheSize();
    entries = CacheBuilder.newBuilder().maximumSize(size).softValues().build();
  }

  /** Begins the file calls for the tables with this name, in any schema. */
  void prepare(String name) {
    QueryPlanningTracker analysis = QueryPlanningTracker.get().getOrElse(() -> null);
    for (Map.Entry<QualifiedTableName, Entry> known : entries.asMap().entrySet()) {
      if (analysis != null && known.getKey().name().equalsIgnoreCase(name)) {
        known.getValue().checkFor(analysis);
      }
    }
  }

  @Override
  public LogicalPlan getIfPresent(Object name) {
    Entry entry = entries.getIfPresent(name);
    if (entry == null || QueryPlanningTracker.get().isEmpty()) {
      return null;
    }
    CatalogTable record = entry.relation.catalogTable().get();
    List<UnresolvedCatalogRelation> reads = readsInAnalysis(record.identifier());
    // `reads` is empty when Spark asks this cache while it is still loading the table's record.
    if (reads.isEmpty() || !reads.stream().allMatch(it -> it.options().isEmpty())) {
      return null;
    }
    if (!reads.stream().allMatch(it -> it.tableMeta().equals(record))
        || !entry.settings.equals(settings())
        || entry.checkFor(QueryPlanningTracker.get().get()).get()) {
      entries.invalidate(name);
      return null;
    }
    // Concurrent statements must not share an index: RefreshFileLists tells them apart by it.
    return RefreshFileLists.withList(
        entry.relation.newInstance(),
        new CatalogFileIndex(session, record, entry.files.location().sizeInBytes()));
  }

  @Override
  public void put(QualifiedTableName name, LogicalPlan plan) {
    if (plan instanceof LogicalRelation relation
        && relation.relation() instanceof HadoopFsRelation files
        && files.location().getClass() == CatalogFileIndex.class
        && relation.catalogTable().exists(record -> followsFromRecord(files, record))) {
      entries.put(name, new Entry(relation, files));
    }
  }

  @Override
  public void invalidate(Object name) {
    entries.invalidate(name);
  }

  @Override
  public void invalidateAll() {
    entries.invalidateAll();
  }

  /** Spark infers the columns from the files if the record has none. */
  private static boolean followsFromRecord(HadoopFsRelation files, CatalogTable record) {
    return DDLUtils.isDatasourceTable(record)
        && record.partitionColumnNames().nonEmpty()
        && record.schema().length() > record.partitionColumnNames().size()
        && record.storage().locationUri().isDefined()
        && new CaseInsensitiveStringMap(asJava(files.options()))
            .equals(
                new CaseInsensitiveStringMap(
                    asJava(
                        DataSourceUtils.generateDatasourceOptions(
                            CaseInsensitiveStringMap.empty(), record))));
  }

  private static List<UnresolvedCatalogRelation> readsInAnalysis(TableIdentifier table) {
    return ReadsInAnalysis.loadedTables().stream()
        .filter(it -> it.tableMeta().identifier().equals(table))
        .toList();
  }

  /** In a view, Spark reads some settings from the view, and others from the session. */
  private List<?> settings() {
    return List.of(SQLConf.get().getAllConfs(), session.sessionState().conf().getAllConfs());
  }
}
