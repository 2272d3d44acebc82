package org.libra.spark.usage;

import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.libra.spark.protocol.OperationsReport.StreamProgress;

/**
 * The latest progress of each streaming query of an operation or a batch. A query replaces an
 * earlier one of its name. This class is not thread-safe.
 */
public final class LatestProgress {
  private static final int MAX_STREAMS = 100;

  private final Map<String, StreamProgress> byName = new TreeMap<>();

  /**
   * Returns whether anything has changed. At the limit, a new query replaces a stopped one, or is
   * left out.
   */
  public boolean update(StreamProgress progress) {
    if (byName.size() == MAX_STREAMS && !byName.containsKey(progress.name())) {
      StreamProgress oldest =
          byName.values().stream()
              .filter(StreamProgress::isStopped)
              .min(Comparator.comparingLong(StreamProgress::lastProgressAtMs))
              .orElse(null);
      if (oldest == null) {
        return false;
      }
      byName.remove(oldest.name());
    }
    return !progress.equals(byName.put(progress.name(), progress));
  }

  public List<StreamProgress> toList() {
    return List.copyOf(byName.values());
  }
}
