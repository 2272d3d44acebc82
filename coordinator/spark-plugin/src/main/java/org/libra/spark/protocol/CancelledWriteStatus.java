package org.libra.spark.protocol;

/**
 * How far a write had progressed when its cancellation was requested.
 *
 * @param phase {@code before-commit}, {@code commits-after-jobs} or {@code may-have-committed}
 * @param isEnding whether the plug-in is holding back thread interrupts, because the write will end
 *     by itself
 */
public record CancelledWriteStatus(String phase, boolean isEnding) {}
