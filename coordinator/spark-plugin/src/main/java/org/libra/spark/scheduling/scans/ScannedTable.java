package org.libra.spark.scheduling.scans;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Supplier;

/** What all scans of one query select of a table. A file or partition counts only once. */
final class ScannedTable {
  private final String name;
  private final List<String> partitionColumns;
  private final Set<Object> partitions = new HashSet<>();
  private final Map<String, Long> bytesByFile = new HashMap<>();
  private final List<Supplier<Map<String, Long>>> pendingListings = new ArrayList<>();

  /**
   * Creates a table of which nothing is selected yet.
   *
   * @param name as an error shows it, such as "the table shop.orders"
   */
  ScannedTable(String name, List<String> partitionColumns) {
    this.name = name;
    this.partitionColumns = partitionColumns;
  }

  void addFile(String path, long bytes, Object partition) {
    bytesByFile.put(path, bytes);
    partitions.add(partition);
  }

  /** Adds partitions whose files are listed only if somebody asks for their size. */
  void addPartitions(List<?> selected, Supplier<Map<String, Long>> listing) {
    partitions.addAll(selected);
    pendingListings.add(listing);
  }

  String name() {
    return name;
  }

  List<String> partitionColumns() {
    return partitionColumns;
  }

  long partitions() {
    return partitions.size();
  }

  long bytes() {
    pendingListings.forEach(listing -> bytesByFile.putAll(listing.get()));
    pendingListings.clear();
    return bytesByFile.values().stream().mapToLong(Long::longValue).sum();
  }
}
