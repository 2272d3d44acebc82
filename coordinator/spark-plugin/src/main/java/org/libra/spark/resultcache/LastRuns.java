package org.libra.spark.resultcache;

import com.google.common.collect.Maps;
import com.google.common.collect.Sets;
import java.util.Map;
import java.util.Objects;
import org.libra.spark.common.BoundedMaps;

/** Remembers the last run of each query, to explain why the next one did not get its result. */
final class LastRuns {
  /** A run with more settings is not remembered, so that no user can fill the memory. */
  private static final int MAX_SETTINGS = 500;

  /**
   * @param settings the hash of each value, because values can be secret
   */
  private record Run(String query, Map<String, Integer> settings) {}

  /** By the hash of the query without its hints. */
  private static final Map<String, Run> RUNS = BoundedMaps.withMaxSize(1_000);

  private LastRuns() {}

  /**
   * Records a run. Returns what differed in the run before; empty if hints and settings were equal.
   *
   * @param query see {@link org.libra.spark.protocol.CacheMessages.Request}
   */
  static String record(String query, Map<String, String> settings) {
    if (settings.size() > MAX_SETTINGS) {
      return "";
    }
    Run run = new Run(query, Map.copyOf(Maps.transformValues(settings, String::hashCode)));
    Run last = RUNS.put(query.split("-")[0], run);
    if (last == null || last.equals(run)) {
      return "";
    }
    if (!last.query().equals(query)) {
      return "the last run of this query had other hints";
    }
    // The last run may be another user's, so names that only its session has are not shown.
    return Sets.union(settings.keySet(), last.settings().keySet()).stream()
        .filter(name -> !Objects.equals(run.settings().get(name), last.settings().get(name)))
        .filter(name -> settings.containsKey(name) || name.startsWith("spark.sql."))
        .sorted()
        .findFirst()
        .map(name -> "the last run of this query had another value of " + name)
        .orElse("the last run of this query had a setting that this session lacks");
  }
}
