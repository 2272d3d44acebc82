package org.libra.spark.common.proof;

import org.libra.spark.common.Errors;
import org.sparkproject.connect.grpc.ServerCall;

/**
 * Says why the plug-in cannot rely on its hooks. Neither text ends with a full stop.
 *
 * @param reason names the kinds of hooks, and the Spark release or the setting
 * @param remedy what an operator or the user can do, in the imperative
 */
public record UnprovenHooks(String reason, String remedy) {
  public static final String ERROR_CLASS = "LIBRA_HOOKS_UNPROVEN";

  /** "Object not in prerequisite state". */
  private static final String SQL_STATE = "55000";

  /** Returns the reason and the remedy as one sentence. */
  public String message() {
    return reason + ": " + remedy + ".";
  }

  /** Returns the error for a statement. The error is unchecked, so that proxies pass it on. */
  public RuntimeException error() {
    return Errors.unchecked(ERROR_CLASS, SQL_STATE, message());
  }

  /** Fails a gRPC call with the same error. */
  public void failCall(ServerCall<?, ?> call) {
    Errors.failCall(call, ERROR_CLASS, SQL_STATE, message());
  }
}
