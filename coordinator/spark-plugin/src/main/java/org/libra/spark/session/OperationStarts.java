package org.libra.spark.session;

import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.ReattachExecuteRequest;

/**
 * Keeps clients from attaching to an operation while Spark starts it.
 *
 * <p>Spark registers an operation, and then starts its thread. A request that attaches in between
 * finds no thread, and Spark drops the operation as "orphaned". After a pause of the server, a
 * request and its retries arrive together, however long the client has waited between them.
 */
public final class OperationStarts {
  private record Key(String user, String session, String operation) {}

  private static final Map<Key, CompletableFuture<Void>> HANDLING = new ConcurrentHashMap<>();

  private OperationStarts() {}

  /**
   * Runs Spark's handler of a request. Those that start or attach to the same reattachable
   * operation run one at a time. They return quickly, because another thread sends the responses.
   */
  public static void inTurn(Object request, Runnable handler) {
    Key key = keyOf(request);
    if (key == null) {
      handler.run();
      return;
    }
    CompletableFuture<Void> own = new CompletableFuture<>();
    CompletableFuture<Void> earlier = HANDLING.put(key, own);
    try {
      if (earlier != null) {
        earlier.join();
      }
      handler.run();
    } finally {
      HANDLING.remove(key, own);
      own.complete(null);
    }
  }

  /** Returns whether clients can attach to the operation of this request again. */
  public static boolean isReattachable(ExecutePlanRequest request) {
    return request.getRequestOptionsList().stream()
        .anyMatch(it -> it.getReattachOptions().getReattachable());
  }

  private static Key keyOf(Object request) {
    if (request instanceof ExecutePlanRequest it && it.hasOperationId() && isReattachable(it)) {
      return new Key(it.getUserContext().getUserId(), it.getSessionId(), it.getOperationId());
    }
    if (request instanceof ReattachExecuteRequest it) {
      return new Key(it.getUserContext().getUserId(), it.getSessionId(), it.getOperationId());
    }
    return null;
  }
}
