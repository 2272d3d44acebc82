package org.libra.spark.smallqueries;

import java.util.Map;
import java.util.Optional;
import java.util.regex.Pattern;
import org.apache.spark.sql.execution.FileSourceScanExec;
import org.apache.spark.sql.execution.ScanFileListing;
import org.apache.spark.sql.execution.SparkPlan;
import org.apache.spark.sql.execution.datasources.BucketingUtils;
import org.apache.spark.sql.execution.datasources.CatalogFileIndex;
import org.apache.spark.sql.execution.datasources.FileIndex;
import org.apache.spark.sql.execution.datasources.PartitionedFile;
import org.apache.spark.sql.execution.datasources.PartitioningAwareFileIndex;
import org.apache.spark.sql.execution.datasources.csv.CSVFileFormat;
import org.apache.spark.sql.execution.datasources.json.JsonFileFormat;
import org.apache.spark.sql.execution.datasources.orc.OrcFileFormat;
import org.apache.spark.sql.execution.datasources.parquet.ParquetFileFormat;
import org.apache.spark.sql.execution.datasources.text.TextFileFormat;
import org.libra.spark.smallqueries.expressions.NotSmall;

/** Measures the scans of Spark's own file formats. */
final class FileInput implements InputKind {
  /** How much longer a byte of each format takes to read than a byte of Parquet. */
  private static final Map<Class<?>, Integer> WEIGHTS =
      Map.of(
          ParquetFileFormat.class, 1,
          OrcFileFormat.class, 1,
          TextFileFormat.class, 1,
          CSVFileFormat.class, 2,
          JsonFileFormat.class, 2);

  private static final Pattern COMPRESSED_TEXT =
      Pattern.compile("(?i)[.](gz|gzip|bz2|deflate|lz4|lzo|snappy|zst|zstd)$");

  private static final int COMPRESSION_RATIO = 10;

  /** One task opens its files one after the other, so the latency of a remote store adds up. */
  static final long EXTRA_BYTES_PER_REMOTE_FILE = 3 * InputSize.BYTES_PER_FILE;

  /** With more files, an input is large by any sensible limit. */
  private static final int MAX_FILES = 10_000;

  @Override
  public Optional<InputSize> measure(SparkPlan leaf) {
    if (!(leaf instanceof FileSourceScanExec scan)) {
      return Optional.empty();
    }
    FileIndex index = scan.relation().location();
    boolean isKnown =
        WEIGHTS.containsKey(scan.relation().fileFormat().getClass())
            && (index instanceof PartitioningAwareFileIndex || index instanceof CatalogFileIndex);
    return isKnown ? Optional.of(sizeOf(scan)) : Optional.empty();
  }

  static boolean isCompressedText(PartitionedFile file) {
    return COMPRESSED_TEXT.matcher(file.urlEncodedPath()).find();
  }

  /** Returns the size of the files that a scan of any format selects. */
  static InputSize sizeOf(FileSourceScanExec scan) {
    ScanFileListing listing = scan.selectedPartitions();
    if (listing.totalNumberOfFiles() > MAX_FILES) {
      return InputSize.UNBOUNDED;
    }
    int weight = WEIGHTS.getOrDefault(scan.relation().fileFormat().getClass(), 1);
    long bytes = 0;
    for (PartitionedFile file : listing.toPartitionArray()) {
      // Whether Spark refuses such a file depends on the shuffles of the normal plan.
      if (scan.bucketedScan() && BucketingUtils.getBucketId(file.toPath().getName()).isEmpty()) {
        throw new NotSmall("A bucketed table has a file that belongs to no bucket.");
      }
      String path = file.urlEncodedPath();
      bytes += file.length() * weight * (isCompressedText(file) ? COMPRESSION_RATIO : 1);
      bytes += path.startsWith("file:") ? 0 : EXTRA_BYTES_PER_REMOTE_FILE;
    }
    return new InputSize(bytes, listing.totalNumberOfFiles(), 0);
  }
}
