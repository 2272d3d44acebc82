package org.libra.spark.write.reruns;

import org.apache.spark.sql.connect.service.SessionHolder;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.write.WriteAttempts;
import org.libra.spark.write.conflicts.WriteConflict;
import org.sparkproject.connect.google_protos.rpc.ErrorInfo;
import org.sparkproject.connect.grpc.ForwardingServerCall.SimpleForwardingServerCall;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.ServerCall;
import org.sparkproject.connect.grpc.Status;

/**
 * Ends a call with {@code LIBRA_WRITE_CONFLICT} if Delta Lake or Iceberg has rejected a commit
 * because of another one. No hook surrounds a procedure, a script or a write that is not guarded.
 */
public final class ConflictReportingCall<Q, A> extends SimpleForwardingServerCall<Q, A> {
  private volatile Operation operation = Operation.NONE;

  /** Null if the request has no plan. */
  private volatile Operation.Key key;

  public ConflictReportingCall(ServerCall<Q, A> call) {
    super(call);
  }

  /** Call this with the operation of the request, and with the key under which it was sent. */
  public void onRequest(Operation operation, Operation.Key key) {
    this.operation = operation;
    this.key = key;
  }

  @Override
  public void close(Status status, Metadata trailers) {
    ErrorInfo info = key == null || status.isOk() ? null : Errors.infoOf(status, trailers);
    String id = info == null ? "" : info.getMetadataOrDefault("errorId", "");
    RuntimeException conflict = id.isEmpty() ? null : replaceError(id);
    if (conflict == null) {
      super.close(status, trailers);
      return;
    }
    WriteAttempts.of(operation).endWithConflict();
    Errors.failCall(
        delegate(),
        Errors.describe(WriteConflict.ERROR_CLASS, WriteConflict.SQL_STATE)
            .putMetadata("errorId", id),
        conflict.getMessage());
  }

  /** If the error is a conflict, makes clients get the conflict when they ask for its details. */
  private RuntimeException replaceError(String id) {
    try {
      SessionHolder session = DriverContext.connectSession(key.sessionUser(), key.session());
      RuntimeException conflict =
          session == null ? null : WriteConflict.in(session.errorIdToError().getIfPresent(id));
      if (conflict != null) {
        session.errorIdToError().put(id, conflict);
      }
      return conflict;
    } catch (RuntimeException unreadable) {
      // The methods of an exception can be a user's code. The call must end in any case.
      return null;
    }
  }
}
