package org.libra.spark.common;

import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.Map;

/**
 * Creates maps that keep only their newest entries. Every statement uses such maps, and Guava's
 * caches would be much slower.
 */
public final class RecentEntries {
  private RecentEntries() {}

  /** Returns an empty map, which several threads can use. */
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
