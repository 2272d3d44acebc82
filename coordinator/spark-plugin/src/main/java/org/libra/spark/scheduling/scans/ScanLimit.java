package org.libra.spark.scheduling.scans;

import java.util.List;
import org.libra.spark.protocol.Protocol;

/**
 * How much of each table a pool lets a statement scan. 0 means no limit.
 *
 * @param pool the statement's pool, or the default pool of its user
 */
public record ScanLimit(String pool, long maxBytes, long maxPartitions) {
  /** The content of {@link Protocol#SCAN_LIMITS_HEADER}. */
  public record Header(List<ScanLimit> limits) {}
}
