package org.libra.spark.write.streams;

import java.time.Instant;
import java.util.Arrays;
import java.util.Objects;
import org.apache.spark.sql.connector.read.streaming.ReadAllAvailable;
import org.apache.spark.sql.execution.streaming.ContinuousTrigger;
import org.apache.spark.sql.execution.streaming.ProcessingTimeTrigger;
import org.apache.spark.sql.execution.streaming.RealTimeTrigger;
import org.apache.spark.sql.execution.streaming.runtime.StreamExecution;
import org.apache.spark.sql.streaming.StreamingQueryProgress;
import org.libra.spark.protocol.OperationsReport.StreamProgress;

/**
 * Derives the progress and the lag of one streaming query from Spark's numbers. This class is not
 * thread-safe.
 */
final class ProgressReader {
  private static final int MAX_NAME_CHARS = 200;

  private StreamingQueryProgress last;
  private long batchId = -1;
  private long progressAtMs = System.currentTimeMillis();
  private long rowsPerHour;
  private Long lagMs;

  /** The query has processed all input from before this time. At first, the query's start. */
  private long caughtUpAtMs = progressAtMs;

  StreamProgress read(StreamExecution query) {
    boolean isStopped = !query.isActive() && query.exception().isEmpty();
    StreamingQueryProgress latest = query.lastProgress();
    if (latest != null && latest != last) {
      last = latest;
      update(query);
    }
    return new StreamProgress(
        name(query), batchId, progressAtMs, rowsPerHour, lagMs, intervalMs(query), isStopped);
  }

  /** Leaves out half characters, which would make the report about all operations invalid. */
  private static String name(StreamExecution query) {
    int[] characters =
        Objects.toString(query.name(), "")
            .codePoints()
            .filter(it -> Character.getType(it) != Character.SURROGATE)
            .limit(MAX_NAME_CHARS)
            .toArray();
    return characters.length == 0
        ? query.id().toString()
        : new String(characters, 0, characters.length);
  }

  private void update(StreamExecution query) {
    long beganAtMs = Instant.parse(last.timestamp()).toEpochMilli();
    boolean isIdle = !last.durationMs().containsKey("addBatch");
    // An idle query reports the number of its next micro-batch.
    batchId = Math.max(-1, isIdle ? last.batchId() - 1 : last.batchId());
    progressAtMs = beganAtMs + last.batchDuration();
    double rate = last.inputRowsPerSecond();
    rowsPerHour = Double.isFinite(rate) && rate > 0 ? Math.round(rate * 3_600) : 0;

    boolean tellsBacklog = Arrays.stream(last.sources()).allMatch(it -> it.latestOffset() != null);
    boolean tookAllInput =
        isIdle
            || query.uniqueSources().values().forall(ReadAllAvailable.class::isInstance)
            || (tellsBacklog
                && Arrays.stream(last.sources())
                    .allMatch(it -> it.latestOffset().equals(it.endOffset())));
    if (tookAllInput) {
      caughtUpAtMs = beganAtMs;
    }
    String newestEvent = last.eventTime().get("max");
    if (isIdle) {
      lagMs = 0L;
    } else if (newestEvent != null) {
      lagMs = Math.max(0, progressAtMs - Instant.parse(newestEvent).toEpochMilli());
    } else {
      lagMs = tookAllInput || tellsBacklog ? Math.max(0, progressAtMs - caughtUpAtMs) : null;
    }
  }

  private static long intervalMs(StreamExecution query) {
    if (query.trigger() instanceof ContinuousTrigger) {
      return 0;
    }
    long triggerMs = 1;
    if (query.trigger() instanceof ProcessingTimeTrigger trigger) {
      triggerMs = Math.max(1, trigger.intervalMs());
    } else if (query.trigger() instanceof RealTimeTrigger trigger) {
      triggerMs = trigger.batchDurationMs();
    }
    // An idle query checks for input at each trigger, but reports progress at most once per no-data
    // interval.
    return Math.max(
        triggerMs,
        query.sparkSessionForStream().sessionState().conf().streamingNoDataProgressEventInterval());
  }
}
