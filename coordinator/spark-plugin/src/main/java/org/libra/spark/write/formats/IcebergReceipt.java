package org.libra.spark.write.formats;

import com.fasterxml.jackson.annotation.JsonProperty;
import java.io.IOException;
import java.util.List;
import java.util.Objects;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.Identifier;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.compat.IcebergLog;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.protocol.CommitMessages.Lookup;
import org.libra.spark.write.WriteAttempts;
import org.libra.spark.write.locks.CommitLock;

/**
 * A commit to an Iceberg table, with all retries inside the library.
 *
 * @param table the full name
 * @param directory empty, unless the statement names the table by its path
 * @param id the value of {@link #ATTEMPT_PROPERTY} in the commit's snapshot
 * @param sequenceNumber the table's last one before the commit
 * @param lock the name of the lock under which Libra's writers commit to the table
 * @param isConditional whether the commit fails if its branch has changed since it was read. That
 *     does not hold for one that creates or replaces the table, or only stages a snapshot
 */
record IcebergReceipt(
    List<String> table,
    // Receipts are stored in the registry, so the JSON field keeps its original name.
    @JsonProperty("folder") String directory,
    String uuid,
    String branch,
    String id,
    long sequenceNumber,
    String lock,
    boolean isConditional)
    implements Receipt {
  static final String ATTEMPT_PROPERTY = "libra.attempt";
  private static final String BARRIER_PROPERTY = "libra.barrier";

  /** Returns the encoded receipt. {@code write} is Iceberg's implementation of Spark's Write. */
  static String of(DataSourceV2Relation relation, Object write, String id, String lock) {
    Identifier identifier = relation.identifier().get();
    IcebergLog log = IcebergLog.ofWrite(write);
    return new IcebergReceipt(
            Catalogs.fullName(relation.catalog().get(), identifier),
            Objects.requireNonNullElse(TableFormats.icebergDirectory(identifier), ""),
            log.uuid(),
            IcebergLog.branchOf(write),
            id,
            log.lastSequenceNumber(),
            lock,
            WriteAttempts.createdTable().isEmpty() && !IcebergLog.onlyStages(write))
        .encode();
  }

  @Override
  public Lookup find(SparkSession session) {
    IcebergLog log = load(session);
    String name = String.join(".", table);
    if (log != null && log.hasSnapshotWith(ATTEMPT_PROPERTY, id)) {
      return Lookup.FOUND;
    } else if (!isConditional) {
      return Lookup.unknown(
          name
              + " does not show the commit yet, but the commit may still complete. Libra cannot"
              + " stop a commit that creates or replaces a table, or stages a snapshot");
    } else if (log == null || !log.uuid().equals(uuid)) {
      return Lookup.unknown(name + " was dropped or replaced since the commit began");
    }
    return log.hasAllSnapshotsAfter(sequenceNumber)
        ? Lookup.MISSING
        : Lookup.unknown(
            "the commit's snapshot is not found, but may have expired: "
                + name
                + " has a gap in its sequence numbers, or has format version 1");
  }

  /**
   * Adds an empty snapshot to the branch, so that the catalog refuses a late request. A living
   * writer would just retry.
   */
  @Override
  @SuppressWarnings("try")
  public boolean block(SparkSession session, Long deadForMs) throws IOException {
    if (deadForMs == null) {
      return false;
    }
    try (CommitLock held = CommitLock.take(lock)) {
      IcebergLog log = load(session);
      if (log == null || !log.uuid().equals(uuid)) {
        return false;
      }
      Path location = new Path(log.location());
      if (!log.hasAtomicCommits() && !Receipt.haveRequestsEnded(deadForMs, location)) {
        return false;
      }
      if (!log.hasSnapshotWith(BARRIER_PROPERTY, id)) {
        log.commitEmptySnapshot(branch, BARRIER_PROPERTY, id);
      }
      return true;
    }
  }

  private IcebergLog load(SparkSession session) {
    Identifier identifier =
        directory.isEmpty() ? Catalogs.identifier(table) : IcebergLog.pathIdentifier(directory);
    Table found = Receipt.load(table, identifier, session);
    return found != null && TableFormats.isIcebergObject(found) ? IcebergLog.ofTable(found) : null;
  }
}
