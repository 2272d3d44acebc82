package org.libra.spark.protocol;

import java.util.List;

/**
 * The plug-in's answer to a coordinator's handshake.
 *
 * @param protocolVersion the protocol version that the plug-in speaks
 *
 * @param features the optional calls that the plug-in supports
 */
public record Hello(int protocol, String sparkVersion, List<String> features) {}
