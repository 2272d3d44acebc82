package org.libra.spark.protocol;

import java.util.List;

/**
 * The plug-in's answer to the first call of a coordinator.
 *
 * @param protocol the protocol version that the plug-in speaks
 * @param features the optional calls that the plug-in answers
 */
public record Hello(int protocol, String sparkVersion, List<String> features) {}
