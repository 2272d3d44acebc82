package org.libra.spark.protocol;

/**
 * How far a streaming query has come.
 *
 * @param name the name that the user gave it, or else its id
 * @param batchId the last completed micro-batch; -1 until the query has reported one
 * @param lastProgressAtMs when it last completed a micro-batch or found no input, in ms since the
 *     Unix epoch. At first, when it started
 * @param lagMs how far it was behind its input at that time; null if its sources do not tell
 * @param intervalMs the normal time between two reports of progress; 0 if none are expected
 * @param isStopped whether it has ended without an error
 */
public record StreamProgress(
    String name,
    long batchId,
    long lastProgressAtMs,
    long inputRowsPerHour,
    @MayBeAbsent Long lagMs,
    long intervalMs,
    boolean isStopped) {}
