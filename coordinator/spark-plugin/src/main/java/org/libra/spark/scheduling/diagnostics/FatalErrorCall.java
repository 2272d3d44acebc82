package org.libra.spark.scheduling.diagnostics;

import java.util.function.Supplier;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.operations.Operation;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.sparkproject.connect.google_protos.rpc.ErrorInfo;
import org.sparkproject.connect.grpc.ForwardingServerCall.SimpleForwardingServerCall;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.ServerCall;
import org.sparkproject.connect.grpc.Status;

/**
 * Gives an error class to the failures that come from the JVM, or from the end of the SparkContext.
 *
 * <p>Spark Connect reports a Java {@link Error} with the status UNKNOWN, which a broken connection
 * has too. And while a SparkContext stops, its statements fail with arbitrary errors that look like
 * their own. A coordinator must tell these apart to know whether a statement should run again.
 */
public final class FatalErrorCall<Q, A> extends SimpleForwardingServerCall<Q, A> {
  private static final Logger LOG = LoggerFactory.getLogger(FatalErrorCall.class);

  private final Supplier<Operation.Key> keyOfRequest;

  /** {@code keyOfRequest} returns null if the request has no plan, and does not reattach. */
  public FatalErrorCall(ServerCall<Q, A> call, Supplier<Operation.Key> keyOfRequest) {
    super(call);
    this.keyOfRequest = keyOfRequest;
  }

  @Override
  public void close(Status status, Metadata trailers) {
    Operation.Key key = keyOfRequest.get();
    Throwable cause = status.getCause();
    if (key == null || status.isOk()) {
      super.close(status, trailers);
    } else if (cause instanceof StackOverflowError) {
      failAsTooDeep();
    } else if (FatalTaskErrors.isExitPending() && hasRunOutOfMemory(key, status, trailers)) {
      // An operation that is not to blame gets no answer. It is lost with the process.
      if (FatalTaskErrors.blame(key)) {
        failAsOutOfMemory("This statement has exhausted the memory of Spark's driver");
      }
    } else if (DriverContext.hasStopped()) {
      Errors.failCall(
          delegate(),
          "LIBRA_SPARK_STOPPED",
          "57P01",
          "The SparkContext has stopped while the statement ran.");
    } else if (cause instanceof OutOfMemoryError) {
      LOG.warn("the operation {} has run out of memory", key.id(), cause);
      failAsOutOfMemory("Spark's driver has too little free memory for this statement");
    } else if (cause instanceof Error) {
      LOG.warn("the operation {} has failed with a Java error", key.id(), cause);
      String message = "Spark has thrown " + cause.getClass().getName() + ". See Spark's log.";
      Errors.failCall(delegate(), "INTERNAL_ERROR", "XX000", message);
    } else {
      super.close(status, trailers);
    }
  }

  /**
   * Fails the call after a stack overflow. Spark has this error class only for one step of its own
   * parser.
   */
  public void failAsTooDeep() {
    Errors.failCall(
        delegate(),
        NestingLimit.ERROR_CLASS,
        NestingLimit.SQL_STATE,
        "The statement is too complex: Spark's stack has overflowed. Nest its expressions,"
            + " subqueries and views less deeply, or divide it into several statements.");
  }

  private void failAsOutOfMemory(String problem) {
    Errors.failCall(
        delegate(),
        "LIBRA_OUT_OF_MEMORY",
        "53200",
        problem
            + " (java.lang.OutOfMemoryError). Libra does not run it again. Make it use less memory,"
            + " or raise spark.driver.memory.");
  }

  private static boolean hasRunOutOfMemory(Operation.Key key, Status status, Metadata trailers) {
    try {
      ErrorInfo info = Errors.infoOf(status, trailers);
      return FatalTaskErrors.isOutOfMemory(
          info == null
              ? status.getCause()
              : DriverContext.connectError(key.sessionUser(), key.session(), info));
    } catch (RuntimeException unreadable) {
      // The methods of an exception can be a user's code. The call must end in any case.
      return false;
    }
  }
}
