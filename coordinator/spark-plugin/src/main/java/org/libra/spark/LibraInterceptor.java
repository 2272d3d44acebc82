package org.libra.spark;

import org.libra.spark.compat.SparkVersion;
import org.libra.spark.protocol.Protocol;
import org.libra.spark.server.ConnectInterceptor;
import org.slf4j.LoggerFactory;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.ServerCall;
import org.sparkproject.connect.grpc.ServerCallHandler;
import org.sparkproject.connect.grpc.ServerInterceptor;
import org.sparkproject.connect.grpc.Status;

/**
 * Starts the plug-in in a Spark Connect server. Add this class to {@code
 * spark.connect.grpc.interceptor.classes}.
 *
 * <p>If the jar was built for another version of Spark, no part of the plug-in starts, and each
 * call fails with the reason. So this class must link on every version: it uses only gRPC, and
 * leaves the work to {@link ConnectInterceptor}.
 */
public final class LibraInterceptor implements ServerInterceptor {

  private final ServerInterceptor delegate;

  /** Spark calls this once, when the Connect server starts. */
  public LibraInterceptor() {
    String mismatch = SparkVersion.mismatchMessage().orElse(null);
    delegate = mismatch == null ? new ConnectInterceptor() : refuseAll(mismatch);
  }

  @Override
  public <Q, A> ServerCall.Listener<Q> interceptCall(
      ServerCall<Q, A> call, Metadata headers, ServerCallHandler<Q, A> next) {
    return delegate.interceptCall(call, headers, next);
  }

  private static ServerInterceptor refuseAll(String reason) {
    LoggerFactory.getLogger(LibraInterceptor.class).error(reason);
    return new ServerInterceptor() {
      @Override
      public <Q, A> ServerCall.Listener<Q> interceptCall(
          ServerCall<Q, A> call, Metadata headers, ServerCallHandler<Q, A> next) {
        call.close(
            Status.FAILED_PRECONDITION.withDescription(Protocol.VERSION_MISMATCH_PREFIX + reason),
            new Metadata());
        return new ServerCall.Listener<Q>() {};
      }
    };
  }
}
