package org.libra.spark.common;

import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.function.Predicate;

/**
 * Creates bounded maps that evict their oldest entry. Every statement uses these maps, and Guava's
 * caches are too slow for that.
 */
public final class BoundedMaps {
  private BoundedMaps() {}

  /** Returns an empty, thread-safe map with at most {@code maxSize} entries. */
  public static <K, V> Map<K, V> withMaxSize(int maxSize) {
    return withMaxSize(maxSize, value -> false);
  }

  /** Returns an empty, thread-safe, bounded map that never evicts an entry that is in use. */
  public static <K, V> Map<K, V> withMaxSize(int maxSize, Predicate<V> isInUse) {
    return Collections.synchronizedMap(
        new LinkedHashMap<K, V>() {
          @Override
          protected boolean removeEldestEntry(Map.Entry<K, V> eldest) {
            for (var all = values().iterator(); size() > maxSize && all.hasNext(); ) {
              if (!isInUse.test(all.next())) {
                all.remove();
              }
            }
            return false;
          }
        });
  }
}
