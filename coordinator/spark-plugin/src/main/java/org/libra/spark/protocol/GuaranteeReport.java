package org.libra.spark.protocol;

/**
 * Says whether a guarantee made by Libra holds with this server's configuration.
 *
 * @param state {@code holds}, {@code limited} or {@code off}
 * @param reason in which cases the guarantee does not hold, and why
 * @param cure what an operator can do to restore the guarantee
 */
public record GuaranteeReport(String guarantee, String state, String reason, String cure) {}
