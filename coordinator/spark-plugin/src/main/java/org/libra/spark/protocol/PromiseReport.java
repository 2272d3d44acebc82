package org.libra.spark.protocol;

/**
 * Says whether one of Libra's guarantees ("promises") holds with this server's configuration.
 *
 * @param state {@code holds}, {@code limited} or {@code off}
 * @param reason where the promise does not hold, and why
 * @param cure what an operator can do about it
 */
public record PromiseReport(String promise, String state, String reason, String cure) {}
