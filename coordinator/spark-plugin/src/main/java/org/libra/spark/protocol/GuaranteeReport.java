package org.libra.spark.protocol;

import com.fasterxml.jackson.annotation.JsonProperty;

/**
 * Says whether a guarantee made by Libra holds with this server's configuration.
 *
 * @param state {@code holds}, {@code limited} or {@code off}
 * @param reason in which cases the guarantee does not hold, and why
 * @param remedy what an operator can do to restore the guarantee
 */
public record GuaranteeReport(
    String guarantee, String state, String reason, @JsonProperty("cure") String remedy) {}
