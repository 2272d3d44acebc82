package org.libra.spark.protocol;

import com.fasterxml.jackson.annotation.JsonProperty;
import java.util.List;

/**
 * The plug-in's answer to a coordinator's handshake.
 *
 * @param protocolVersion the protocol version that the plug-in speaks
 * @param features the optional calls that the plug-in supports
 */
public record HandshakeResponse(
    @JsonProperty("protocol") int protocolVersion, String sparkVersion, List<String> features) {}
