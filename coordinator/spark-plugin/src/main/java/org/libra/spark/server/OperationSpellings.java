package org.libra.spark.server;

import java.util.Objects;
import org.apache.spark.connect.proto.InterruptRequest;
import org.apache.spark.connect.proto.ReattachExecuteRequest;
import org.apache.spark.connect.proto.ReleaseExecuteRequest;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.operations.Attachment;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operation.Key;
import org.libra.spark.common.operations.Operations;

/**
 * Gives an operation's id only one spelling.
 *
 * <p>Coordinators and the plug-in know an id as its client has written it. Spark stores it as a
 * UUID in lower case, but searches for the exact text. So Spark would not find the statement that a
 * coordinator cancels, and a second spelling would reach an operation without its redaction.
 */
final class OperationSpellings {
  /** The id in the request that has started an operation. It is attached under Spark's spelling. */
  private static final Attachment<String> FIRST = Attachment.keptFor(100_000);

  private OperationSpellings() {}

  /** Returns false if another spelling or another user already has the id of a new operation. */
  static boolean claim(Operation operation, String user) {
    Operation inSpark = Operations.open(inSpark(operation.key()), user, () -> false);
    if (inSpark == null) {
      return false;
    }
    if (inSpark != operation) {
      inSpark.runWhile(operation::isRunning);
    }
    String id = operation.key().id();
    return inSpark.getOrAttach(FIRST, () -> id).equals(id);
  }

  /** Returns the key under which the operation with any spelling of this key was started. */
  static Key first(Key key) {
    String id = Objects.toString(Operations.find(inSpark(key)).get(FIRST), key.id());
    return new Key(key.sessionUser(), key.session(), id);
  }

  private static Key inSpark(Key key) {
    return new Key(key.sessionUser(), key.session(), DriverContext.idInSpark(key.id()));
  }

  /** Returns a request with the id by which Spark finds its operation. */
  static Object forSpark(Object request) {
    if (request instanceof InterruptRequest it && it.hasOperationId()) {
      return it.toBuilder().setOperationId(DriverContext.idInSpark(it.getOperationId())).build();
    }
    if (request instanceof ReattachExecuteRequest it) {
      return it.toBuilder().setOperationId(DriverContext.idInSpark(it.getOperationId())).build();
    }
    if (request instanceof ReleaseExecuteRequest it) {
      return it.toBuilder().setOperationId(DriverContext.idInSpark(it.getOperationId())).build();
    }
    return request;
  }
}
