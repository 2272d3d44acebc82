package org.libra.spark.compat.iceberg;

import static org.libra.spark.compat.Reflection.callGetterChain;

import java.util.List;
import java.util.Objects;
import java.util.Optional;
import org.apache.spark.sql.connector.catalog.StagedTable;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.read.Scan;
import org.apache.spark.util.Utils;
import org.libra.spark.compat.Reflection;
import org.libra.spark.compat.TableFormats;

/** Finds by reflection which snapshot and which rows of an Iceberg table a query reads. */
public final class IcebergReads {
  private static final String ICEBERG = "org.apache.iceberg.";

  private IcebergReads() {}

  /** Returns whether this is a present or staged table of Iceberg, and no metadata table. */
  public static boolean isDataTable(Table table) {
    return table instanceof StagedTable
        ? table.getClass().getName().equals(ICEBERG + "spark.source.StagedSparkTable")
        : !TableFormats.icebergSnapshotVersion(table).isEmpty();
  }

  /**
   * Returns whether {@code read} has the latest rows of a branch of {@code target}, under any name.
   * Time travel reads rows that never change. A copy in another location has the same UUID, but is
   * another table. Only a staged table can have a new location and still be the same table.
   */
  public static boolean follows(Table read, Table target) {
    return isDataTable(read)
        && Reflection.read(read, "timeTravel") == null
        && identityOf(read).equals(identityOf(target))
        && (target instanceof StagedTable || locationOf(read).equals(locationOf(target)));
  }

  private static String locationOf(Table table) {
    return callGetterChain(table, "table", "operations", "current", "location");
  }

  /** Early tables of format 1 have no UUID. */
  private static String identityOf(Table table) {
    Object metadata = callGetterChain(table, "table", "operations", "current");
    String uuid = callGetterChain(metadata, "uuid");
    return uuid != null ? uuid : callGetterChain(metadata, "location");
  }

  public static boolean haveSameBranch(Table one, Table other) {
    return branchOf(one).equals(branchOf(other));
  }

  private static String branchOf(Table table) {
    return Objects.requireNonNullElse(callGetterChain(table, "branch"), "main");
  }

  /** Returns the snapshot that scans of this object read; null if the table had none. */
  public static Long snapshotId(Table table) {
    return callGetterChain(table, "snapshotId");
  }

  /** Returns the time of {@link #snapshotId}, in milliseconds since 1970; 0 if there is none. */
  public static long snapshotTimeMs(Table table) {
    Object snapshot = Reflection.read(table, "snapshot");
    return snapshot == null ? 0 : Reflection.<Long>callGetterChain(snapshot, "timestampMillis");
  }

  /** Returns Iceberg's expression for the rows of a scan. An unknown scan reads all rows. */
  public static Object filterOf(Scan scan) {
    return isScanOfQuery(scan) ? Reflection.callProtected(scan, "filter") : allRows();
  }

  /**
   * What a scan reads, with its delete files.
   *
   * @param rows an estimate, before deletes
   */
  public record ScanSize(long bytes, long files, long rows) {}

  /**
   * Returns the size of a query's scan of a table, after Iceberg has pruned its files. Empty for
   * other scans, and for metadata tables, whose tasks have no true sizes.
   */
  public static Optional<ScanSize> sizeOf(Scan scan, Table table) {
    if (!isScanOfQuery(scan) || !isDataTable(table)) {
      return Optional.empty();
    }
    long bytes = 0;
    long files = 0;
    long rows = 0;
    for (Object group : (List<?>) Reflection.callProtected(scan, "taskGroups")) {
      bytes += Reflection.<Long>callGetterChain(group, "sizeBytes");
      files += Reflection.<Integer>callGetterChain(group, "filesCount");
      rows += Reflection.<Long>callGetterChain(group, "estimatedRowsCount");
    }
    return Optional.of(new ScanSize(bytes, files, rows));
  }

  /**
   * A data file that a scan reads.
   *
   * @param bytes with those of its delete files
   */
  public record ScannedFile(String path, long bytes, String partition) {}

  /** Returns the files that {@link #sizeOf} counts. */
  public static List<ScannedFile> filesOf(Scan scan, Table table) {
    if (!isScanOfQuery(scan) || !isDataTable(table)) {
      return List.of();
    }
    return ((List<?>) Reflection.callProtected(scan, "tasks"))
        .stream().map(IcebergReads::fileOf).toList();
  }

  private static ScannedFile fileOf(Object task) {
    Object file = callGetterChain(task, "file");
    Object partition = callGetterChain(file, "partition");
    return new ScannedFile(
        callGetterChain(file, "location"),
        Reflection.<Long>callGetterChain(task, "sizeBytes"),
        String.valueOf(partition));
  }

  private static boolean isScanOfQuery(Scan scan) {
    return scan.getClass().getName().equals(ICEBERG + "spark.source.SparkBatchQueryScan");
  }

  /** Returns Iceberg's expression that is true for all rows. */
  public static Object allRows() {
    try {
      ClassLoader loader = Utils.getContextOrSparkClassLoader();
      return Class.forName(ICEBERG + "expressions.Expressions", true, loader)
          .getMethod("alwaysTrue")
          .invoke(null);
    } catch (ReflectiveOperationException error) {
      throw new IllegalStateException("this version of Iceberg has other expressions", error);
    }
  }

  public static boolean isValidationError(Throwable error) {
    return error.getClass().getName().equals(ICEBERG + "exceptions.ValidationException");
  }
}
