package org.libra.spark.smallqueries.plan;

import com.google.common.cache.Cache;
import com.google.common.cache.CacheBuilder;
import java.time.Duration;
import java.util.Arrays;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.function.Supplier;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.security.UserGroupInformation;
import org.apache.parquet.hadoop.ParquetInputFormat;
import org.apache.spark.rdd.RDD;
import org.apache.spark.sql.catalyst.FileSourceOptions;
import org.apache.spark.sql.catalyst.InternalRow;
import org.apache.spark.sql.catalyst.expressions.PlanExpression;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.FileSourceScanExec;
import org.apache.spark.sql.execution.datasources.FileFormat;
import org.apache.spark.sql.execution.datasources.FilePartition;
import org.apache.spark.sql.execution.datasources.FileScanRDD;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.PartitionedFile;
import org.apache.spark.sql.execution.datasources.parquet.ParquetFileFormat;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.sources.AlwaysTrue;
import org.apache.spark.sql.sources.And;
import org.apache.spark.sql.sources.Filter;
import org.apache.spark.sql.types.StructType;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.smallqueries.task.FilteredReader;
import scala.Function1;
import scala.collection.Iterator;
import scala.collection.immutable.ArraySeq;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Lets statements share Parquet readers. For each scan, Spark copies, serializes and broadcasts
 * Hadoop's configuration, which costs more than reading a small table.
 *
 * <p>A reader holds only settings: no file, no row and no connection. Each scan opens its files
 * again, so a revoked permission counts. Spark removes a broadcast when its reader is unreachable.
 */
public final class SharedReaders {
  /** The size of Hadoop's default configuration on the heap, and of its serialized copy. */
  private static final int BYTES_PER_READER = 256 << 10;

  private static final long MAX_BYTES = Math.min(64 << 20, Runtime.getRuntime().maxMemory() / 32);

  /**
   * All that Spark builds a reader from. Credentials are in the Hadoop user, in the settings or in
   * the options. Two Hadoop users are equal only if they are the same login.
   */
  private record Key(
      UserGroupInformation hadoopUser,
      Map<String, String> sessionSettings,
      int hashOfServerSettings,
      Map<String, String> options,
      List<StructType> schemas) {
    int bytes() {
      long characters = schemas.stream().mapToLong(it -> it.json().length()).sum();
      for (Map<String, String> texts : List.of(sessionSettings, options)) {
        characters += texts.entrySet().stream().mapToLong(it -> it.toString().length()).sum();
      }
      return (int) Math.min(Integer.MAX_VALUE, BYTES_PER_READER + 8 * characters);
    }
  }

  private record Reader(Function1<PartitionedFile, Iterator<InternalRow>> read, Filter[] filters) {}

  private final Cache<Key, Reader> readers =
      CacheBuilder.newBuilder()
          .concurrencyLevel(1)
          .maximumWeight(MAX_BYTES)
          .<Key, Reader>weigher((key, reader) -> key.bytes())
          .expireAfterAccess(Duration.ofMinutes(30))
          .build();

  /** The private sessions in which readers are built. */
  private final Queue<SparkSession> idleSessions = new ConcurrentLinkedQueue<>();

  /** Returns whether {@link #read} can replace the RDD of a scan. */
  static boolean accepts(FileSourceScanExec scan) {
    return (scan.relation().fileFormat().getClass() == ParquetFileFormat.class
            || TableFormats.readsDeltaAsPlainParquet(scan.relation(), scan.requiredSchema()))
        && scan.supportsColumnar()
        && scan.relation().bucketSpec().isEmpty()
        && scan.fileConstantMetadataColumns().isEmpty()
        && !scan.expressions().exists(it -> it.exists(PlanExpression.class::isInstance));
  }

  /** Returns one partition with all batches of a scan. Spark declares them as rows. */
  RDD<InternalRow> read(FileSourceScanExec scan) {
    HadoopFsRelation table = scan.relation();
    SparkSession session = (SparkSession) table.sparkSession();
    Reader reader = readerFor(scan, session);
    Filter filter =
        CollectionConverters.asJava(scan.pushedDownFilters()).stream()
            .reduce(And::new)
            .orElse(new AlwaysTrue());
    // Spark cuts files into splits, and reads the largest split first.
    long maxSplit = FilePartition.maxSplitBytes(session, scan.selectedPartitions());
    PartitionedFile[] files = scan.selectedPartitions().toPartitionArray();
    Arrays.sort(files, Comparator.comparingLong(file -> -Math.min(maxSplit, file.length())));
    scan.sendDriverMetrics();
    return new FileScanRDD(
        session,
        new FilteredReader(reader.read(), reader.filters(), filter),
        Plans.seq(List.of(new FilePartition(0, files))),
        scan.schema(),
        Plans.seq(List.of()),
        scala.collection.immutable.Map$.MODULE$.empty(),
        new FileSourceOptions(table.options()));
  }

  private Reader readerFor(FileSourceScanExec scan, SparkSession session) {
    HadoopFsRelation table = scan.relation();
    Key key = keyOf(scan, session);
    Reader known = readers.getIfPresent(key);
    if (known != null) {
      return known;
    }
    // Another statement could change the session's settings while Spark reads them, and a hostile
    // user could so leave a wrong reader for others. A private session has exactly those of the
    // key.
    SparkSession frozen = Objects.requireNonNullElseGet(idleSessions.poll(), session::newSession);
    SQLConf settings = frozen.sessionState().conf();
    settings.clear();
    settings.settings().putAll(key.sessionSettings());
    Map<String, String> options = new HashMap<>(key.options());
    options.put(FileFormat.OPTION_RETURNING_BATCH(), "true");
    Configuration hadoop = frozen.sessionState().newHadoopConfWithOptions(table.options());
    // This filter decodes each dictionary twice. Statistics still skip row groups and pages.
    hadoop.setIfUnset(ParquetInputFormat.DICTIONARY_FILTERING_ENABLED, "false");
    Filter[] filters = {new AlwaysTrue()};
    Supplier<Function1<PartitionedFile, Iterator<InternalRow>>> build =
        () ->
            new ParquetFileFormat()
                .buildReaderWithPartitionValues(
                    frozen,
                    table.dataSchema(),
                    table.partitionSchema(),
                    scan.requiredSchema(),
                    ArraySeq.unsafeWrapArray(filters),
                    Plans.map(options),
                    hadoop);
    Reader reader = new Reader(frozen.withActive(build::get), filters);
    idleSessions.add(frozen);
    readers.put(key, reader);
    return reader;
  }

  private static Key keyOf(FileSourceScanExec scan, SparkSession session) {
    HadoopFsRelation table = scan.relation();
    int hashOfServerSettings = 0;
    for (Map.Entry<String, String> setting : session.sparkContext().hadoopConfiguration()) {
      hashOfServerSettings += setting.hashCode();
    }
    return new Key(
        Errors.orThrow(UserGroupInformation::getCurrentUser),
        CollectionConverters.asJava(session.sessionState().conf().getAllConfs()),
        hashOfServerSettings,
        CollectionConverters.asJava(table.options()),
        List.of(table.dataSchema(), table.partitionSchema(), scan.requiredSchema()));
  }
}
