package org.libra.spark.common;

import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.Map;

/**
 * Creates bounded maps that evict their oldest entry. Every statement uses these maps, and Guava's
 * caches are too slow for that.
 */
public final class BoundedMaps {
  private BoundedMaps() {}

  /** Returns an empty, thread-safe map with at most {@code maxSize} entries. */
  public static <K, V> Map<K, V> withMaxSize(int maxSize) {
    return Collections.synchronizedMap(
        new LinkedHashMap<K, V>() {
          @Override
          protected boolean removeEldestEntry(Map.Entry<K, V> eldest) {
            return size() > maxSize;
          }
        });
  }
}
