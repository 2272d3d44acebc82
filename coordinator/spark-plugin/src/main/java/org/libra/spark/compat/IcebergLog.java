package org.libra.spark.compat;

import static org.libra.spark.compat.Reflection.callGetterChain;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.function.Predicate;
import java.util.stream.Collectors;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.StagedTable;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.internal.SQLConf;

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

  private IcebergLog(Object table, Object metadata) {
    this.table = table;
    this.metadata = metadata;
  }

  /** Returns the state from which a staged table was made; null if there was no table. */
  public static IcebergLog startOf(StagedTable staged) {
    Object table = callGetterChain(staged, "table");
    // The table is an inner object of its transaction.
    Object metadata = callGetterChain(Reflection.read(table, "this$0"), "startMetadata");
    return metadata == null ? null : new IcebergLog(table, metadata);
  }

  /** Returns the full name of the table of Iceberg's StreamingWrite. */
  public static String tableNameOfStream(Object write) {
    return callGetterChain(Reflection.read(Reflection.read(write, "this$0"), "table"), "name");
  }

  /** Returns what a write knows of its table, without a call to the catalog. */
  public static IcebergLog ofWrite(Object write) {
    return new IcebergLog(Reflection.read(write, "table"), "current");
  }

  /** Returns the metadata that the table has loaded already; null for a metadata table. */
  public static IcebergLog knownTo(Table table) {
    Object base = callGetterChain(table, "table");
    return TableFormats.isIcebergMetadataTable(base) ? null : new IcebergLog(base, "current");
  }

  /** Returns the directory of the table of a write. */
  public static Path directoryOf(Object write) {
    return new Path(
        Reflection.<String>callGetterChain(Reflection.read(write, "table"), "location"));
  }

  /** Returns what the catalog has now. */
  public static IcebergLog ofTable(Table table) {
    return new IcebergLog(callGetterChain(table, "table"), "refresh");
  }

  /** Like {@link #ofTable}, for the table of a write. */
  public static IcebergLog refreshedForWrite(Object write) {
    return new IcebergLog(Reflection.read(write, "table"), "refresh");
  }

  /** Makes the abort of a write delete its files. Iceberg keeps them after an unknown error. */
  public static void deleteFilesOnAbort(Object write) {
    Reflection.write(write, "cleanupOnAbort", true);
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

  public String tableName() {
    return callGetterChain(table, "name");
  }

  /**
   * Returns whether a replacement that was made from an earlier state would undo no change that
   * must outlast it. It may only discard new rows of the main branch, and new columns.
   */
  public boolean mayBeReplacedLike(IcebergLog earlier) {
    return keptByReplacement().equals(earlier.keptByReplacement())
        && snapshotIds(it -> true).containsAll(earlier.snapshotIds(it -> true));
  }

  private List<Object> keptByReplacement() {
    Map<String, Object> references =
        new HashMap<>(Reflection.<Map<String, Object>>callGetterChain(metadata, "refs"));
    references.remove("main");
    return List.of(
        String.valueOf(uuid()),
        location(),
        callGetterChain(metadata, "properties"),
        references,
        snapshotIds(summary -> summary != null && summary.containsKey("wap.id")));
  }

  private Set<Long> snapshotIds(Predicate<Map<String, String>> bySummary) {
    return snapshots().stream()
        .filter(it -> bySummary.test(callGetterChain(it, "summary")))
        .<Long>map(it -> callGetterChain(it, "snapshotId"))
        .collect(Collectors.toSet());
  }

  /**
   * Returns the id of the snapshot on which a write to the branch builds; null if there is none.
   */
  public Long headOf(String branch) {
    Map<String, Object> references = callGetterChain(metadata, "refs");
    Object reference = references.getOrDefault(branch, references.get("main"));
    return reference == null ? null : callGetterChain(reference, "snapshotId");
  }

  /**
   * Throws Iceberg's ValidationException if a commit to the branch has added or deleted rows that
   * may match the filter. This runs the validation of an overwrite that is never committed.
   *
   * @param since only later snapshots count; null means all
   */
  public void validateUnchanged(String branch, Long since, Object filter) {
    Object overwrite = callGetterChain(table, "newOverwrite");
    Reflection.call(overwrite, "caseSensitive", SQLConf.get().caseSensitiveAnalysis());
    Reflection.call(overwrite, "overwriteByRowFilter", filter);
    if (since != null) {
      Reflection.call(overwrite, "validateFromSnapshot", since);
    }
    callGetterChain(overwrite, "validateNoConflictingData", "validateNoConflictingDeletes");
    Object head = Reflection.call(metadata, "snapshot", headOf(branch));
    Reflection.callProtected(overwrite, "validate", metadata, head);
  }

  /**
   * Returns whether this is a later state of the same table, with the same schema. REPLACE TABLE
   * keeps the id, but begins a new history.
   */
  public boolean continues(IcebergLog earlier) {
    Object columns = callGetterChain(metadata, "schema", "asStruct");
    if (!Objects.equals(uuid(), earlier.uuid())
        || !columns.equals(callGetterChain(earlier.metadata, "schema", "asStruct"))) {
      return false;
    }
    return earlier.headOf("main") == null
        || (headOf("main") != null && earlier.firstSnapshots().containsAll(firstSnapshots()));
  }

  /** Returns the ids of the snapshots without a parent. */
  private List<Long> firstSnapshots() {
    return snapshots().stream()
        .filter(it -> callGetterChain(it, "parentId") == null)
        .<Long>map(it -> callGetterChain(it, "snapshotId"))
        .toList();
  }

  public String location() {
    return callGetterChain(metadata, "location");
  }

  public long lastSequenceNumber() {
    return callGetterChain(metadata, "lastSequenceNumber");
  }

  public boolean hasAtomicCommits() {
    Object operations = ForwardingProxy.unwrap(callGetterChain(table, "operations"));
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
