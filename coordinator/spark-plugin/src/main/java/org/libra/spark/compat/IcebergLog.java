package org.libra.spark.compat;

import static org.libra.spark.compat.Reflection.callGetterChain;

import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.Table;

/** The snapshots of an Iceberg table at one moment, read by reflection. */
public final class IcebergLog {
  /** These catalogs check and commit in one step. Others check first, or rely on a lock. */
  private static final Set<String> ATOMIC_OPERATIONS =
      Set.of("RESTTableOperations", "JdbcTableOperations");

  private final Object table;
  private final Object metadata;

  private IcebergLog(Object table, String currentOrRefresh) {
    this.table = table;
    metadata = callGetterChain(table, "operations", currentOrRefresh);
  }

  /** Returns what a write knows of its table, without a call to the catalog. */
  public static IcebergLog ofWrite(Object write) {
    return new IcebergLog(Reflection.read(write, "table"), "current");
  }

  /** Returns what the catalog has now. */
  public static IcebergLog ofTable(Table table) {
    return new IcebergLog(callGetterChain(table, "table"), "refresh");
  }

  public static String branchOf(Object write) {
    return Objects.requireNonNullElse(Reflection.read(write, "branch"), "main");
  }

  /** Returns whether a write adds its snapshot to no branch, for write-audit-publish. */
  public static boolean onlyStages(Object write) {
    return Reflection.<Boolean>read(write, "wapEnabled") && Reflection.read(write, "wapId") != null;
  }

  public static Identifier pathIdentifier(String directory) {
    return Reflection.construct(TableFormats.ICEBERG + "spark.PathIdentifier", directory);
  }

  public String uuid() {
    return callGetterChain(metadata, "uuid");
  }

  public String location() {
    return callGetterChain(metadata, "location");
  }

  public long lastSequenceNumber() {
    return callGetterChain(metadata, "lastSequenceNumber");
  }

  public boolean hasAtomicCommits() {
    Object operations = callGetterChain(table, "operations");
    return ATOMIC_OPERATIONS.contains(operations.getClass().getSimpleName());
  }

  public boolean hasSnapshotWith(String key, String value) {
    return snapshots().stream()
        .<Map<String, String>>map(it -> callGetterChain(it, "summary"))
        .anyMatch(summary -> summary != null && value.equals(summary.get(key)));
  }

  /** Returns false if a later snapshot may have expired. Format 1 has no sequence numbers. */
  public boolean hasAllSnapshotsAfter(long sequenceNumber) {
    int format = callGetterChain(metadata, "formatVersion");
    long later =
        snapshots().stream()
            .<Long>map(it -> callGetterChain(it, "sequenceNumber"))
            .filter(it -> it > sequenceNumber)
            .distinct()
            .count();
    return format > 1 && later == lastSequenceNumber() - sequenceNumber;
  }

  /** Appends no files to a branch. The summary of the new snapshot has the given entry. */
  public void commitEmptySnapshot(String branch, String key, String value) {
    Object append = callGetterChain(table, "newFastAppend");
    Reflection.call(append, "set", key, value);
    Reflection.call(append, "toBranch", branch);
    Reflection.call(append, "commit");
  }

  private List<Object> snapshots() {
    return callGetterChain(metadata, "snapshots");
  }
}
