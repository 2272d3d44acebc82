package org.libra.spark.scheduling.scans;

import static scala.jdk.javaapi.CollectionConverters.asJava;

import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Predicate;
import java.util.stream.Stream;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.CatalogTablePartition;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalogUtils;
import org.apache.spark.sql.catalyst.catalog.HiveTableRelation;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.expressions.PlanExpression;
import org.apache.spark.sql.catalyst.planning.PhysicalOperation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.FileSourceScanExec;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.adaptive.AdaptiveSparkPlanExec;
import org.apache.spark.sql.execution.columnar.InMemoryRelation;
import org.apache.spark.sql.execution.datasources.BucketingUtils;
import org.apache.spark.sql.execution.datasources.DataSource;
import org.apache.spark.sql.execution.datasources.FileIndex;
import org.apache.spark.sql.execution.datasources.FileSourceStrategy;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.PartitionDirectory;
import org.apache.spark.sql.execution.datasources.PartitionedFile;
import org.apache.spark.sql.execution.datasources.text.TextFileFormat;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2ScanRelation;
import org.apache.spark.sql.execution.datasources.v2.FileScan;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.cache.listings.DirectoryLister;
import org.libra.spark.cache.listings.FileList;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.compat.iceberg.IcebergReads;
import scala.Option;

/**
 * Finds the files and partitions that an optimized plan selects. It lists directories and reads the
 * metadata of table formats, but opens no data file. Other sources, such as JDBC, are left out.
 */
final class Scans {
  private final SparkSession session;

  /** Gets each relation that Spark may prune further at run time. Returns whether to skip it. */
  private final Predicate<LogicalPlan> skipsUnpruned;

  private final Map<Object, ScannedTable> tables = new LinkedHashMap<>();

  Scans(SparkSession session, Predicate<LogicalPlan> skipsUnpruned) {
    this.session = session;
    this.skipsUnpruned = skipsUnpruned;
  }

  Collection<ScannedTable> of(LogicalPlan plan) {
    addTree(plan);
    asJava(plan.subqueriesAll()).forEach(this::addTree);
    return tables.values();
  }

  /** Returns whether the value of an expression is known only after a subquery has run. */
  static boolean needsSubquery(Expression expression) {
    return expression.exists(PlanExpression.class::isInstance);
  }

  /**
   * Spark infers the schema of CSV and JSON files from a text scan. It plans that scan for all
   * files, also if it needs only the first line.
   */
  private static boolean infersSchema(HadoopFsRelation files) {
    return files.fileFormat() instanceof TextFileFormat
        && files.options().get(DataSource.GLOB_PATHS_KEY()).contains("false");
  }

  private void addTree(LogicalPlan node) {
    var operation = PhysicalOperation.unapply(node).get();
    List<Expression> filters = asJava(operation._2());
    LogicalPlan input = operation._3();
    if (input instanceof LogicalRelation table
        && table.relation() instanceof HadoopFsRelation files) {
      addFiles(node, table, files, filters);
    } else if (input instanceof HiveTableRelation table) {
      addHiveTable(table, filters);
    } else if (input instanceof DataSourceV2ScanRelation table) {
      if (table.scan() instanceof FileScan scan) {
        addFilesOfVersion2(table, scan, filters);
      } else {
        addIcebergTable(table, filters);
      }
    } else if (input instanceof InMemoryRelation cached) {
      if (!cached.cacheBuilder().isCachedColumnBuffersLoaded()) {
        addPlanned(cached.cachedPlan());
      }
    } else if (input != node) {
      addTree(input);
    } else {
      asJava(node.children()).forEach(this::addTree);
    }
  }

  private void addPlanned(SparkPlan plan) {
    if (plan instanceof AdaptiveSparkPlanExec adaptive) {
      addPlanned(adaptive.inputPlan());
      return;
    }
    if (plan.children().isEmpty() && plan.logicalLink().isDefined()) {
      addTree(plan.logicalLink().get());
    }
    asJava(plan.children()).forEach(this::addPlanned);
    asJava(plan.subqueries()).forEach(this::addPlanned);
  }

  private void addFiles(
      LogicalPlan node,
      LogicalRelation relation,
      HadoopFsRelation files,
      List<Expression> filters) {
    StructType columns = files.partitionSchema();
    if (TableFormats.isDeltaLogIndex(files.location())
        || infersSchema(files)
        || isSkipped(relation, filters, List.of(columns.fieldNames()))) {
      return;
    }
    ScannedTable table = tableOf(relation.catalogTable(), files.location());
    SparkPlan planned = FileSourceStrategy.apply(node).head();
    FileSourceScanExec scan = (FileSourceScanExec) planned.collectLeaves().head();
    for (PartitionedFile file : scan.selectedPartitions().toPartitionArray()) {
      if (isInSelectedBucket(file, scan)) {
        table.addFile(file.urlEncodedPath(), file.length(), file.partitionValues().toSeq(columns));
      }
    }
  }

  private static boolean isInSelectedBucket(PartitionedFile file, FileSourceScanExec scan) {
    return scan.optionalBucketSet()
        .forall(
            buckets ->
                BucketingUtils.getBucketId(file.toPath().getName())
                    .forall(bucket -> buckets.get((Integer) bucket)));
  }

  private void addFilesOfVersion2(LogicalPlan relation, FileScan scan, List<Expression> filters) {
    StructType columns = scan.fileIndex().partitionSchema();
    if (isSkipped(relation, filters, List.of(columns.fieldNames()))) {
      return;
    }
    ScannedTable table = tableOf(Option.empty(), scan.fileIndex());
    for (PartitionDirectory partition :
        asJava(scan.fileIndex().listFiles(scan.partitionFilters(), scan.dataFilters()))) {
      Object values = partition.values().toSeq(columns);
      asJava(partition.files())
          .forEach(file -> table.addFile(file.getPath().toString(), file.getLen(), values));
    }
  }

  private void addIcebergTable(DataSourceV2ScanRelation relation, List<Expression> filters) {
    var source = relation.relation().table();
    if (!TableFormats.isIcebergTable(source)) {
      return;
    }
    List<String> columns =
        Stream.of(source.partitioning())
            .flatMap(transform -> Stream.of(transform.references()))
            .map(column -> String.join(".", column.fieldNames()))
            .distinct()
            .toList();
    if (!isSkipped(relation, filters, columns)) {
      ScannedTable table = tableOf(source.name(), "the table " + source.name(), columns);
      IcebergReads.filesOf(relation.scan(), source)
          .forEach(file -> table.addFile(file.path(), file.bytes(), file.partition()));
    }
  }

  private void addHiveTable(HiveTableRelation relation, List<Expression> filters) {
    CatalogTable record = relation.tableMeta();
    List<String> columns = asJava(record.partitionColumnNames());
    if (isSkipped(relation, filters, columns)) {
      return;
    }
    List<Path> directories = new ArrayList<>();
    if (relation.isPartitioned()) {
      partitionsOf(relation, filters).stream()
          .filter(partition -> partition.storage().locationUri().isDefined())
          .forEach(partition -> directories.add(new Path(partition.location())));
    } else if (record.storage().locationUri().isDefined()) {
      directories.add(new Path(record.location()));
    }
    tableOf(record.qualifiedName(), "the table " + record.qualifiedName(), columns)
        .addPartitions(directories, () -> list(directories));
  }

  private List<CatalogTablePartition> partitionsOf(
      HiveTableRelation relation, List<Expression> filters) {
    if (relation.prunedPartitions().isDefined()) {
      return asJava(relation.prunedPartitions().get());
    }
    List<String> columns = asJava(relation.tableMeta().partitionColumnNames());
    List<Expression> known =
        filters.stream()
            .filter(it -> usesOnly(columns, it) && it.deterministic() && !needsSubquery(it))
            .toList();
    return asJava(
        ExternalCatalogUtils.listPartitionsByFilter(
            session.sessionState().conf(),
            session.sessionState().catalog(),
            relation.tableMeta(),
            Plans.seq(known)));
  }

  private Map<String, Long> list(List<Path> directories) {
    var lister = new DirectoryLister(session, session.sessionState().newHadoopConf(), Map.of());
    Map<String, Long> bytes = new HashMap<>();
    for (FileList list : lister.list(directories).values()) {
      for (FileStatus file : list.files()) {
        bytes.put(file.getPath().toString(), file.getLen());
      }
    }
    return bytes;
  }

  private boolean isSkipped(LogicalPlan relation, List<Expression> filters, List<String> columns) {
    return filters.stream().anyMatch(it -> needsSubquery(it) && usesOnly(columns, it))
        && skipsUnpruned.test(relation);
  }

  private static boolean usesOnly(List<String> columns, Expression filter) {
    return filter.references().nonEmpty()
        && filter.references().forall(it -> columns.stream().anyMatch(it.name()::equalsIgnoreCase));
  }

  private ScannedTable tableOf(Option<CatalogTable> record, FileIndex index) {
    List<String> columns = List.of(index.partitionSchema().fieldNames());
    if (record.isDefined()) {
      String name = record.get().qualifiedName();
      return tableOf(name, "the table " + name, columns);
    }
    List<Path> roots = asJava(index.rootPaths());
    String first = roots.isEmpty() ? "no path" : roots.get(0).toString();
    String more = roots.size() > 1 ? " and " + (roots.size() - 1) + " more paths" : "";
    return tableOf(roots, "the files at " + first + more, columns);
  }

  private ScannedTable tableOf(Object key, String name, List<String> partitionColumns) {
    return tables.computeIfAbsent(key, absent -> new ScannedTable(name, partitionColumns));
  }
}
