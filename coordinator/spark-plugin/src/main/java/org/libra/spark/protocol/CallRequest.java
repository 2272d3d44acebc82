package org.libra.spark.protocol;

import com.fasterxml.jackson.databind.JsonNode;

/**
 * The envelope of a coordinator's call to the plug-in.
 *
 * @param call the name of the call, which determines the types of its argument and result
 */
public record CallRequest(String call, @MayBeAbsent JsonNode argument) {
  /** The ids of a Spark Connect session and of one of its operations. */
  public record OperationKey(String session, String operation) {}
}
