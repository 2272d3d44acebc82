package org.libra.spark.common;

import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.Map;

/**
 * Maps that keep only their newest entries. Each statement uses some, and Guava's caches take much
 * longer.
 */
public final class RecentEntries {
  private RecentEntries() {}

  /** An empty map, which several threads can use. */
  public static <K, V> Map<K, V> upTo(int maxSize) {
    return Collections.synchronizedMap(
        new LinkedHashMap<K, V>() {
          @Override
          protected boolean removeEldestEntry(Map.Entry<K, V> eldest) {
            return size() > maxSize;
          }
        });
  }
}
