package org.libra.spark.scheduling.diagnostics;

import org.apache.spark.connect.proto.AnalyzePlanRequest;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.ReattachExecuteRequest;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.compat.CallStack;
import org.libra.spark.grants.Grants;
import org.libra.spark.request.RequestContext;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.sparkproject.connect.google_protos.rpc.ErrorInfo;
import org.sparkproject.connect.grpc.ForwardingServerCall.SimpleForwardingServerCall;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.ServerCall;
import org.sparkproject.connect.grpc.Status;
import org.sparkproject.connect.grpc.StatusRuntimeException;
import org.sparkproject.connect.grpc.protobuf.StatusProto;
import org.sparkproject.connect.protobuf.Any;

/**
 * Records the causes of a call's error. If its user may not see them, the error loses its stack
 * trace, and the id with which a client could fetch them from Spark.
 */
public final class CauseRecordingCall<Q, A> extends SimpleForwardingServerCall<Q, A> {
  private static final Logger LOG = LoggerFactory.getLogger(CauseRecordingCall.class);
  private static final String ERROR_ID = "errorId";

  /** Null if the request has no plan. */
  private volatile Operation.Key key;

  private volatile Diagnostics diagnostics;

  public CauseRecordingCall(ServerCall<Q, A> call) {
    super(call);
  }

  /** Call this before Spark handles the request. */
  public void onRequest(Object request, Operation operation, RequestContext context) {
    if (request instanceof ExecutePlanRequest it) {
      key =
          new Operation.Key(
              it.getUserContext().getUserId(), it.getSessionId(), it.getOperationId());
      diagnostics = Diagnostics.begin(operation, context);
    } else if (request instanceof AnalyzePlanRequest it) {
      key = new Operation.Key(it.getUserContext().getUserId(), it.getSessionId(), "");
      diagnostics = Diagnostics.begin(operation, context);
    } else if (request instanceof ReattachExecuteRequest it) {
      key =
          new Operation.Key(
              it.getUserContext().getUserId(), it.getSessionId(), it.getOperationId());
      diagnostics = Diagnostics.of(operation);
    }
  }

  @Override
  public void close(Status status, Metadata trailers) {
    ErrorInfo info = key == null || status.isOk() ? null : Errors.infoOf(status, trailers);
    if (info == null) {
      super.close(status, trailers);
      return;
    }
    Throwable error = record(info);
    // A session can tell Spark not to keep its errors. The cause is then unknown, so hide it if a
    // policy may apply.
    if (error == null && diagnostics != null && Grants.current().hasPolicyFor(diagnostics.caller)) {
      diagnostics.disclosure.restrict();
    }
    if (!isRestricted()) {
      super.close(status, trailers);
      return;
    }
    ErrorInfo.Builder shown = info.toBuilder().removeMetadata("stackTrace");
    // Without causes, the details have only the whole message and the position in the text.
    if (error == null || error.getCause() != null) {
      shown.removeMetadata(ERROR_ID);
    }
    StatusRuntimeException changed =
        StatusProto.toStatusRuntimeException(
            StatusProto.fromStatusAndTrailers(status, trailers).toBuilder()
                .clearDetails()
                .addDetails(Any.pack(shown.build()))
                .build());
    super.close(changed.getStatus(), changed.getTrailers());
  }

  private boolean isRestricted() {
    return diagnostics == null
        ? Grants.current().mode == Grants.Mode.ON
        : diagnostics.disclosure.isRestricted();
  }

  /** Returns the exception; null if Spark no longer has it. */
  private Throwable record(ErrorInfo info) {
    if (diagnostics == null) {
      return null;
    }
    if (info.getMetadataOrDefault("errorClass", "").equals(Errors.PERMISSION_DENIED)) {
      diagnostics.hideLog();
    }
    try {
      Throwable error = DriverContext.connectError(key.sessionUser(), key.session(), info);
      if (error != null && error.getCause() != null) {
        // An error from before the optimizer may precede the rule that detects policies, so assume
        // that one applies.
        if (Grants.current().hasPolicyFor(diagnostics.caller)
            && CallStack.isBeforeOptimizer(error)) {
          diagnostics.disclosure.restrict();
        }
        diagnostics.setCauses(Cause.chainOf(error.getCause()));
        if (isRestricted() && diagnostics.id != null) {
          LOG.warn("[{}] the user does not see the causes of this error", diagnostics.id, error);
        }
      }
      return error;
    } catch (RuntimeException unreadable) {
      // The methods of an exception can be a user's code. The call must end in any case.
      LOG.warn("cannot read the causes of an error", unreadable);
      return null;
    }
  }
}
