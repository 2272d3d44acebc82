package org.libra.spark.protocol;

/**
 * Says how far a write had come when somebody tried to stop it.
 *
 * @param phase {@code before-commit}, {@code commits-after-jobs} or {@code may-have-committed}
 * @param isEnding whether the plug-in holds interrupts back, because the write will end by itself
 */
public record CancelledWriteStatus(String phase, boolean isEnding) {}
