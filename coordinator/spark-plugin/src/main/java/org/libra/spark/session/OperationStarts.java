package org.libra.spark.session;

import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.ReattachExecuteRequest;
import org.libra.spark.common.operations.Attachment;
import org.libra.spark.common.operations.Operation;

/**
 * Keeps clients from attaching to an operation while Spark starts it.
 *
 * <p>Spark registers an operation, and then starts its thread. A request that attaches in between
 * finds no thread, and Spark drops the operation as "orphaned". After a pause of the server, a
 * request and its retries arrive together, however long the client has waited between them.
 */
public final class OperationStarts {
  private static final Attachment<Object> TURN = Attachment.whileRunning();

  private OperationStarts() {}

  /**
   * Runs Spark's handler of a request. Those that start or attach to the same reattachable
   * operation run one at a time. They return quickly, because another thread sends the responses.
   */
  public static void inTurn(Object request, Operation operation, Runnable handler) {
    if (request instanceof ReattachExecuteRequest
        || (request instanceof ExecutePlanRequest execute && isReattachable(execute))) {
      synchronized (operation.getOrAttach(TURN, Object::new)) {
        handler.run();
      }
    } else {
      handler.run();
    }
  }

  /** Returns whether clients can attach to the operation of this request again. */
  public static boolean isReattachable(ExecutePlanRequest request) {
    return request.getRequestOptionsList().stream()
        .anyMatch(it -> it.getReattachOptions().getReattachable());
  }
}
