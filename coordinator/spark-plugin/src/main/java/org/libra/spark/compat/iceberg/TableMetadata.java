package org.libra.spark.compat.iceberg;

import static org.libra.spark.compat.Reflection.callGetterChain;

import java.util.Optional;
import java.util.Set;
import java.util.regex.Pattern;
import org.apache.hadoop.conf.Configuration;
import org.libra.spark.compat.Reflection;

/**
 * The parsed content of a metadata file of Iceberg, with the manifest lists that were read through
 * it. Iceberg never changes such an object, so many {@code Table} objects can start from it.
 */
public final class TableMetadata {
  private static final String TABLE = "org.apache.iceberg.BaseTable";
  private static final String HADOOP_CATALOG = "org.apache.iceberg.hadoop.HadoopCatalog";

  /** These catalogs store the location of a table's present metadata file. */
  private static final Set<String> CATALOGS_WITH_LOCATION =
      Set.of("org.apache.iceberg.hive.HiveCatalog", "org.apache.iceberg.jdbc.JdbcCatalog");

  /** Matches a file whose name has a UUID, and so is never used for other content. */
  private static final Pattern UNIQUE_LOCATION =
      Pattern.compile(".*/\\d+-\\p{XDigit}{8}(-\\p{XDigit}{4}){3}-\\p{XDigit}{12}[.][^/]*");

  private final Object content;
  private final String tableName;
  private final Object reporter;
  private final int version;

  /** Null unless the table is in a Hadoop catalog. */
  private final Configuration hadoop;

  private TableMetadata(Object table, boolean isInHadoopCatalog) {
    Object operations = callGetterChain(table, "operations");
    content = callGetterChain(operations, "current");
    tableName = callGetterChain(table, "name");
    reporter = Reflection.read(table, "reporter");
    version = Reflection.<Integer>read(operations, "version");
    hadoop = isInHadoopCatalog ? Reflection.read(operations, "conf") : null;
  }

  /** Returns the metadata of a table that was just loaded; empty if it cannot be used again. */
  public static Optional<TableMetadata> of(Object catalog, Object table) {
    String type = catalog.getClass().getName();
    boolean isHadoop = type.equals(HADOOP_CATALOG);
    if (!table.getClass().getName().equals(TABLE)
        || !(isHadoop || CATALOGS_WITH_LOCATION.contains(type))) {
      return Optional.empty();
    }
    return Optional.of(new TableMetadata(table, isHadoop))
        .filter(it -> it.uuid() != null)
        .filter(it -> isHadoop || UNIQUE_LOCATION.matcher(it.location()).matches());
  }

  /** Returns the location of the metadata file. */
  public String location() {
    return callGetterChain(content, "metadataFileLocation");
  }

  /** Returns the number in the name of the metadata file. */
  public int version() {
    return version;
  }

  /** Returns the table's UUID. Early tables of format 1 have none. */
  public String uuid() {
    return callGetterChain(content, "uuid");
  }

  /** Returns the time of the commit that has written the file, in milliseconds since 1970. */
  public long lastUpdatedMs() {
    return callGetterChain(content, "lastUpdatedMillis");
  }

  /** Returns the settings with which a Hadoop catalog finds the file; empty for other catalogs. */
  public Optional<Configuration> hadoopConfiguration() {
    return Optional.ofNullable(hadoop);
  }

  /**
   * Returns a new {@code Table}, as the catalog would. A catalog that stores locations is asked for
   * the present one, and reads the file only if that is another. For a Hadoop catalog, the caller
   * must have checked that this file is the present one.
   *
   * @throws RuntimeException also if the table was dropped or replaced
   */
  public Object newTable(Object catalog, Object name) {
    Object operations = Reflection.callProtected(catalog, "newTableOps", name);
    Reflection.write(operations, "currentMetadata", content);
    Reflection.write(operations, "version", version);
    if (hadoop != null) {
      Reflection.write(operations, "shouldRefresh", false);
    } else {
      Reflection.write(operations, "currentMetadataLocation", location());
      if (callGetterChain(operations, "refresh") == null) {
        throw new IllegalStateException(tableName + " no longer exists");
      }
    }
    return Reflection.construct(TABLE, operations, tableName, reporter);
  }
}
