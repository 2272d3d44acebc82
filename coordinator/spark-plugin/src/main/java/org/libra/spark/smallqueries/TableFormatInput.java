package org.libra.spark.smallqueries;

import java.util.Optional;
import org.apache.spark.sql.execution.FileSourceScanExec;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.datasources.v2.BatchScanExec;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.compat.iceberg.IcebergReads;
import org.libra.spark.compat.iceberg.IcebergReads.ScanSize;

/**
 * Measures the scans of Delta Lake and Iceberg, after the format has skipped files by their
 * partitions and statistics. Change feeds and metadata tables are no inputs of the small path.
 */
final class TableFormatInput implements InputKind {
  @Override
  public Optional<InputSize> measure(SparkPlan leaf) {
    if (leaf instanceof FileSourceScanExec scan
        && TableFormats.isPreparedDeltaScan(scan.relation())) {
      // Check the total size first, because selecting the files again can need a job.
      boolean isLarge =
          scan.relation().location().sizeInBytes() > Settings.maxBytes(scan.session());
      return Optional.of(isLarge ? InputSize.UNBOUNDED : FileInput.sizeOf(scan));
    } else if (leaf instanceof BatchScanExec scan) {
      return IcebergReads.sizeOf(scan.scan(), scan.table()).map(size -> ofIceberg(scan, size));
    }
    return Optional.empty();
  }

  private static InputSize ofIceberg(BatchScanExec scan, ScanSize size) {
    String store = TableFormats.icebergLocation(scan.table()).toUri().getScheme();
    boolean isLocal = store == null || store.equals("file");
    long latency = isLocal ? 0 : size.files() * FileInput.EXTRA_BYTES_PER_REMOTE_FILE;
    return new InputSize(size.bytes() + latency, size.files(), size.rows());
  }
}
