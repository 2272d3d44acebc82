package org.libra.spark.common;

import java.util.concurrent.Callable;
import org.apache.commons.lang3.exception.ExceptionUtils;
import org.apache.spark.QueryContext;
import org.apache.spark.SparkException;
import org.apache.spark.SparkThrowable;
import org.apache.spark.package$;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.sparkproject.connect.google_protos.rpc.Code;
import org.sparkproject.connect.google_protos.rpc.ErrorInfo;
import org.sparkproject.connect.google_protos.rpc.Status;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.ServerCall;
import org.sparkproject.connect.grpc.StatusRuntimeException;
import org.sparkproject.connect.grpc.protobuf.StatusProto;
import org.sparkproject.connect.protobuf.Any;
import scala.Option;
import scala.collection.immutable.Map$;

/** Creates errors that reach clients in the same form as Spark's own errors. */
public final class Errors {
  public static final String PERMISSION_DENIED = "LIBRA_PERMISSION_DENIED";

  /** The SQLSTATE of {@link #PERMISSION_DENIED}. */
  public static final String INSUFFICIENT_PRIVILEGE = "42501";

  private static final Logger LOG = LoggerFactory.getLogger(Errors.class);

  private static final class WithState extends SparkException {
    private static final long serialVersionUID = 1;
    private final String sqlState;

    WithState(String errorClass, String sqlState, String message) {
      super(message, null, Option.apply(errorClass), Map$.MODULE$.empty(), new QueryContext[0]);
      this.sqlState = sqlState;
    }

    @Override
    public String getSqlState() {
      return sqlState;
    }
  }

  private static final class Unchecked extends RuntimeException implements SparkThrowable {
    private static final long serialVersionUID = 1;
    private final String condition;
    private final String sqlState;

    Unchecked(SparkException error) {
      super(error.getMessage());
      condition = error.getCondition();
      sqlState = error.getSqlState();
    }

    @Override
    public String getSqlState() {
      return sqlState;
    }

    @Override
    public String getCondition() {
      return condition;
    }
  }

  private Errors() {}

  /** Returns the first line of an error's message. Spark puts whole plans into the others. */
  public static String firstLine(Throwable error) {
    String message = error.getMessage() == null ? "" : error.getMessage();
    return message.strip().lines().findFirst().orElse(error.getClass().getSimpleName());
  }

  /** Returns an unchecked exception with the same message and error class. */
  public static RuntimeException asUnchecked(SparkException error) {
    return new Unchecked(error);
  }

  /**
   * Throws a SparkException with the given error class. The method never returns; its return type
   * lets callers write {@code throw Errors.raise(…)}.
   */
  public static RuntimeException raise(String errorClass, String sqlState, String message) {
    return throwUnchecked(new WithState(errorClass, sqlState, "[" + errorClass + "] " + message));
  }

  /** Like {@link #raise}, but returns an unchecked error, which a proxy passes on unchanged. */
  public static RuntimeException unchecked(String errorClass, String sqlState, String message) {
    return new Unchecked(new WithState(errorClass, sqlState, "[" + errorClass + "] " + message));
  }

  /** Throws the error for a missing privilege, like {@link #raise}. */
  public static RuntimeException permissionDenied(String message) {
    return raise(PERMISSION_DENIED, INSUFFICIENT_PRIVILEGE, message);
  }

  /** Returns Spark's description of the error; null if it has sent none. */
  public static ErrorInfo infoOf(org.sparkproject.connect.grpc.Status status, Metadata trailers) {
    for (Any detail : StatusProto.fromStatusAndTrailers(status, trailers).getDetailsList()) {
      if (detail.is(ErrorInfo.class)) {
        return orThrow(() -> detail.unpack(ErrorInfo.class));
      }
    }
    return null;
  }

  /** Fails a gRPC call before it reaches Spark. The client sees an ordinary SparkException. */
  public static void failCall(
      ServerCall<?, ?> call, String errorClass, String sqlState, String message) {
    failCall(call, describe(errorClass, sqlState), "[" + errorClass + "] " + message);
  }

  /** Returns the description that Spark sends with a SparkException of this class. */
  public static ErrorInfo.Builder describe(String errorClass, String sqlState) {
    return ErrorInfo.newBuilder()
        .setReason(SparkException.class.getName())
        .setDomain("org.apache.spark")
        .putMetadata("classes", "[\"" + SparkException.class.getName() + "\"]")
        .putMetadata("errorClass", errorClass)
        .putMetadata("sqlState", sqlState);
  }

  /** Fails a gRPC call as Spark does. The message begins with the error class. */
  public static void failCall(ServerCall<?, ?> call, ErrorInfo.Builder info, String message) {
    Status status =
        Status.newBuilder()
            .setCode(Code.INTERNAL_VALUE)
            .setMessage(message)
            .addDetails(Any.pack(info.build()))
            .build();
    StatusRuntimeException error = StatusProto.toStatusRuntimeException(status);
    call.close(error.getStatus(), error.getTrailers());
  }

  /**
   * Fails a gRPC call because the running Spark lacks a class or method that the plug-in needs.
   * Coordinators recognize this failure by its message.
   */
  public static void failCallWithLinkageError(ServerCall<?, ?> call, LinkageError error) {
    String spark = "Spark " + package$.MODULE$.SPARK_VERSION();
    String message =
        "Libra's plug-in was built for another release than " + spark + " (" + error + ")";
    LOG.error(message, error);
    call.close(
        org.sparkproject.connect.grpc.Status.FAILED_PRECONDITION.withDescription(message),
        new Metadata());
  }

  /** Throws a checked exception without declaring it, as Scala code does. */
  public static RuntimeException throwUnchecked(Throwable error) {
    return ExceptionUtils.asRuntimeException(error);
  }

  /** Returns the result of a call. Its checked exceptions pass unchanged, and undeclared. */
  public static <T> T orThrow(Callable<T> call) {
    try {
      return call.call();
    } catch (Exception error) {
      throw throwUnchecked(error);
    }
  }

  /** Runs an action. Its checked exceptions pass unchanged, and undeclared. */
  public static void orThrow(Action action) {
    try {
      action.run();
    } catch (Exception error) {
      throw throwUnchecked(error);
    }
  }

  /** A {@link Runnable} that may throw checked exceptions. */
  public interface Action {
    void run() throws Exception;
  }
}
