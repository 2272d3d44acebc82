package org.libra.spark;

import java.util.Map;
import java.util.UUID;
import org.apache.spark.connect.proto.AnalyzePlanRequest;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.ReattachExecuteRequest;
import org.apache.spark.sql.connect.service.ExecuteHolder;
import org.libra.spark.authorization.RequestContext;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operation.Key;
import org.libra.spark.common.operations.Operations;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.ServerCall;
import org.sparkproject.connect.grpc.Status;

/** Ties a gRPC call to its {@link Operation}, which runs at least as long as the call. */
final class OperationCall {
  private static final int UUID_LENGTH = 36;

  private volatile boolean isOpen = true;
  private Operation operation = Operation.NONE;

  /** Returns {@link Operation#NONE} if the request has no plan, and does not reattach. */
  Operation operation() {
    return operation;
  }

  /**
   * Opens the operation of a request. Fails the call and returns true if it may not use its id.
   *
   * @param user null for Libra's own requests, and for clients that bypass the coordinators
   */
  boolean openOrFail(ServerCall<?, ?> call, Object request, String user) {
    Key key = keyOf(request);
    if (key == null) {
      return false;
    }
    // Only a request that starts an operation can take its id.
    String sender = request instanceof ReattachExecuteRequest ? null : user;
    Operation opened = Operations.open(key, sender, () -> isOpen);
    if (opened == null) {
      String reason =
          "operation_id " + key.id() + " belongs to another user; send a new random UUID";
      call.close(Status.INVALID_ARGUMENT.withDescription(reason), new Metadata());
      return true;
    }
    operation = opened;
    return false;
  }

  private static Key keyOf(Object request) {
    Key key;
    if (request instanceof ExecutePlanRequest it) {
      key = new Key(it.getUserContext().getUserId(), it.getSessionId(), it.getOperationId());
    } else if (request instanceof ReattachExecuteRequest it) {
      key = new Key(it.getUserContext().getUserId(), it.getSessionId(), it.getOperationId());
    } else if (request instanceof AnalyzePlanRequest it) {
      key = new Key(it.getUserContext().getUserId(), it.getSessionId(), "");
    } else {
      return null;
    }
    // Spark refuses what is no UUID. Such a text could be huge, so it is not kept.
    boolean isUsable =
        !key.id().isEmpty()
            && key.id().length() <= UUID_LENGTH
            && key.session().length() <= UUID_LENGTH;
    return isUsable ? key : Key.unnamed(UUID.randomUUID().toString());
  }

  /** Adds the local property by which threads find an operation that has no id. */
  void addProperties(Map<String, String> properties) {
    if (operation != Operation.NONE && !operation.isNamed()) {
      properties.put(DriverContext.UNNAMED_OPERATION_PROPERTY, operation.key().id());
    }
  }

  /** Lets the operation run while a thread works for this request. */
  void runWhileServed(RequestContext context) {
    Key key = operation.key();
    boolean isFirst =
        DriverContext.connectExecution(key.sessionUser(), key.session(), key.id()) == null;
    // The context learns of Spark's thread only when that thread first asks for it.
    operation.runWhile(() -> isOpen || (isFirst && isExecuting(key)) || context.hasLiveThread());
  }

  private static boolean isExecuting(Key key) {
    ExecuteHolder holder =
        DriverContext.connectExecution(key.sessionUser(), key.session(), key.id());
    return holder != null && holder.isExecuteThreadRunnerAlive();
  }

  /** Call this when the call is complete or cancelled. */
  void onEnd() {
    isOpen = false;
  }
}
