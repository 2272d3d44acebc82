package org.libra.spark.protocol;

/**
 * How far an operation had progressed when it failed, or when its cancellation was requested.
 *
 * @param changes {@code none}, {@code none-so-far}, {@code in-command}, {@code possible} or {@code
 *     in-commit}
 * @param isEnding whether the plug-in is holding back thread interrupts, because the write will end
 *     by itself
 */
public record CancelledWriteStatus(String changes, boolean isEnding) {}
