package org.libra.spark.write.files;

import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.LinkedList;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.StringJoiner;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.ExternalCatalogUtils;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.AlterTableAddPartitionCommand;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.HiveClients;
import scala.Option;
import scala.Tuple2;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Loads and adds the partitions of one INSERT in a Hive metastore, in place of Spark. Spark loads
 * all partitions before the job, to find custom locations. This loads only the written ones, at the
 * commit.
 */
public final class WrittenPartitions {
  private final SparkSession session;
  private final CatalogTable table;
  private final Path root;
  private final List<String> columns;

  /** The values of the written partitions that the metastore does not have. */
  private Collection<List<String>> missing = List.of();

  /**
   * The statement must hold the table's lock, which keeps others from moving or dropping
   * partitions.
   */
  public WrittenPartitions(SparkSession session, CatalogTable table, Path root) {
    this.session = session;
    this.table = table;
    this.root = root;
    columns = CollectionConverters.asJava(table.partitionColumnNames());
  }

  /** Returns whether a job with this output path is that of the INSERT. */
  public boolean isWrittenBy(String outputPath) {
    return root.toString().equals(outputPath);
  }

  /** Returns the number of partition columns. */
  public int depth() {
    return columns.size();
  }

  /**
   * Looks up the partitions with these default locations. Returns the custom location of each that
   * has one.
   */
  public Map<Path, Path> load(Collection<Path> written, FileSystem fs) {
    Map<List<String>, Path> byValues = new HashMap<>();
    written.forEach(directory -> byValues.put(valuesOf(directory), directory));
    List<String> names = byValues.keySet().stream().map(this::nameInMetastore).toList();
    Map<Path, Path> custom = new HashMap<>();
    Errors.orThrow(() -> new HiveClients(session.sharedState().externalCatalog().unwrapped()))
        .partitionLocations(table, names)
        .forEach(
            (values, location) -> {
              // The metastore's database may ignore case, and return another partition.
              Path regular = byValues.remove(values);
              if (regular != null && !fs.makeQualified(location).equals(regular)) {
                custom.put(regular, fs.makeQualified(location));
              }
            });
    missing = byValues.keySet();
    return custom;
  }

  /**
   * Adds the partitions that {@link #load} has not found, with the command that Spark would use.
   */
  public void addMissing() {
    List<Tuple2<scala.collection.immutable.Map<String, String>, Option<String>>> specs =
        new ArrayList<>();
    for (List<String> values : missing) {
      Map<String, String> spec = new HashMap<>();
      for (int i = 0; i < depth(); i++) {
        spec.put(columns.get(i), values.get(i));
      }
      specs.add(
          new Tuple2<>(
              scala.collection.immutable.Map.from(CollectionConverters.asScala(spec)),
              Option.empty()));
    }
    if (!specs.isEmpty()) {
      new AlterTableAddPartitionCommand(table.identifier(), Plans.seq(specs), true).run(session);
    }
  }

  private List<String> valuesOf(Path directory) {
    LinkedList<String> values = new LinkedList<>();
    for (Path it = directory; values.size() < depth(); it = it.getParent()) {
      values.addFirst(ExternalCatalogUtils.unescapePathName(it.getName().split("=", 2)[1]));
    }
    return values;
  }

  private String nameInMetastore(List<String> values) {
    StringJoiner name = new StringJoiner("/");
    for (int i = 0; i < depth(); i++) {
      name.add(
          ExternalCatalogUtils.getPartitionPathString(
              columns.get(i).toLowerCase(Locale.ROOT), values.get(i)));
    }
    return name.toString();
  }
}
