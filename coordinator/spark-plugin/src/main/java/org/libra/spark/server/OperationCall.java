package org.libra.spark.server;

import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.UUID;
import org.apache.spark.connect.proto.AnalyzePlanRequest;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.ReattachExecuteRequest;
import org.apache.spark.sql.connect.service.ExecuteHolder;
import org.apache.spark.sql.connect.service.SessionHolder;
import org.libra.spark.authorization.early.ConnectPlanInspector;
import org.libra.spark.cache.tables.ProtectCachesFromRefusals;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.operations.Attachment;
import org.libra.spark.common.operations.JobGate;
import org.libra.spark.common.operations.LongWorkPermit;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operation.Key;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.compat.connect.ConnectOperations;
import org.libra.spark.protocol.Protocol;
import org.libra.spark.request.RequestContext;
import org.libra.spark.scheduling.SharedWork;
import org.libra.spark.write.WriteAttempt;
import org.libra.spark.write.WriteAttempts;
import org.sparkproject.connect.grpc.ForwardingServerCall.SimpleForwardingServerCall;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.ServerCall;
import org.sparkproject.connect.grpc.Status;

/**
 * Ties a gRPC call to its {@link Operation}, which runs at least as long as the call.
 *
 * <p>A coordinator first sends an analysis with {@link Protocol#NO_JOBS_HEADER}. If {@link JobGate}
 * refuses one of its jobs, the call ends with {@link Protocol#NEEDS_STATEMENT_TRAILER}. The
 * coordinator then sends the request again, as a statement.
 */
final class OperationCall<Q, A> extends SimpleForwardingServerCall<Q, A> {
  private static final int UUID_LENGTH = 36;

  /** Marks the statement of an AnalyzePlan request. Its value is that request's own operation. */
  private static final Attachment<Operation> ANALYSIS = Attachment.whileRunning();

  private final Metadata headers;
  private volatile boolean isOpen = true;

  /** How the request names its operation. The id can be empty. Null if it has no plan. */
  private volatile Key key;

  private volatile Operation operation = Operation.NONE;

  /**
   * The operation of this request alone, if {@link JobGate} needs one, or the request has no id.
   * Requests can share an id, but whether a job is refused must depend only on the request that
   * started it.
   */
  private volatile Operation unnamed = Operation.NONE;

  OperationCall(ServerCall<Q, A> call, Metadata headers) {
    super(call);
    this.headers = headers;
  }

  /** Returns the operation key in the request; null unless it has a plan or reattaches. */
  Key key() {
    return key;
  }

  /** Returns {@link Operation#NONE} if the request has no plan, and does not reattach. */
  Operation operation() {
    return operation;
  }

  /**
   * Opens the operation of a request. Fails the call and returns true if it may not use its id.
   *
   * @param user null for Libra's own requests, and for clients that bypass the coordinators
   */
  boolean openOrFail(Object request, String user) {
    key = keyOf(request);
    if (key == null) {
      return false;
    }
    // Spark refuses what is no UUID. Such a text could be huge, so it is not kept.
    boolean isNamed =
        !key.id().isEmpty()
            && key.id().length() <= UUID_LENGTH
            && key.session().length() <= UUID_LENGTH;
    boolean isAnalysis = request instanceof AnalyzePlanRequest;
    boolean isReattach = request instanceof ReattachExecuteRequest;
    boolean forbidsJobs = headers.containsKey(Protocol.NO_JOBS_HEADER) && !isReattach;
    // Only a request that starts an operation claims its id for the user. A reattach does not.
    String sender = isReattach ? null : user;
    if (isNamed) {
      Operation opened = Operations.open(key, sender, () -> isOpen);
      if (opened == null) {
        String message =
            "operation_id " + key.id() + " belongs to another user; send a new random UUID";
        super.close(Status.INVALID_ARGUMENT.withDescription(message), new Metadata());
        return true;
      }
      if (!isReattach && !isAnalysis && !OperationSpellings.claim(opened, sender)) {
        String message =
            "operation_id " + key.id() + " is in use with another spelling; send a new random UUID";
        super.close(Status.INVALID_ARGUMENT.withDescription(message), new Metadata());
        return true;
      }
      operation = opened;
      if (headers.containsKey(Protocol.SMALL_WORK_HEADER)) {
        LongWorkPermit.require(opened);
      }
    }
    if (!isNamed || isAnalysis || forbidsJobs) {
      unnamed = Operations.open(Key.unnamed(UUID.randomUUID().toString()), sender, () -> isOpen);
    }
    if (!isNamed) {
      operation = unnamed;
    } else if (isAnalysis) {
      operation.attach(ANALYSIS, unnamed);
    }
    if (forbidsJobs) {
      JobGate.forbidJobs(unnamed);
      ProtectCachesFromRefusals.onRequest(
          request, unnamed, ConnectPlanInspector::mayRunRddInAnalysis);
    }
    return false;
  }

  private Key keyOf(Object request) {
    if (request instanceof ExecutePlanRequest it) {
      return new Key(it.getUserContext().getUserId(), it.getSessionId(), it.getOperationId());
    }
    if (request instanceof ReattachExecuteRequest it) {
      return OperationSpellings.first(
          new Key(it.getUserContext().getUserId(), it.getSessionId(), it.getOperationId()));
    }
    if (request instanceof AnalyzePlanRequest it) {
      String id = Objects.toString(headers.get(Protocol.OPERATION_HEADER), "");
      return new Key(it.getUserContext().getUserId(), it.getSessionId(), id);
    }
    return null;
  }

  /** Adds the local properties by which threads and jobs find the operation of a request. */
  void addProperties(Object request, Map<String, String> properties) {
    if (unnamed != Operation.NONE) {
      properties.put(DriverContext.UNNAMED_OPERATION_PROPERTY, unnamed.key().id());
    }
    boolean isStatement = request instanceof AnalyzePlanRequest && operation.isNamed();
    // Spark Connect sets this property only for the jobs of ExecutePlan.
    properties.put("spark.job.interruptOnCancel", isStatement ? "true" : null);
    if (isStatement || request instanceof ExecutePlanRequest) {
      properties.put(DriverContext.JOB_GROUP_PROPERTY, key.id());
      properties.put(DriverContext.OPERATION_ID_PROPERTY, key.id());
      // The query of a Spark Connect client can arrive before its statement has an id.
      properties.put(
          DriverContext.STATEMENT_PROPERTY,
          Objects.toString(headers.get(Protocol.STATEMENT_HEADER), key.id()));
      properties.put(DriverContext.SESSION_ID_PROPERTY, key.session());
      properties.put(DriverContext.SESSION_USER_PROPERTY, key.sessionUser());
    }
  }

  /** Lets the operation run while a thread works for this request. */
  void runWhileServed(RequestContext context) {
    if (key == null) {
      return;
    }
    SharedWork.watch(operation, context);
    boolean isFirst = execution() == null;
    for (Operation each : List.of(operation, unnamed)) {
      // The context learns of Spark's thread only when that thread first asks for it.
      each.runWhile(() -> isOpen || (isFirst && isExecuting()) || context.hasLiveThread());
    }
  }

  private ExecuteHolder execution() {
    return DriverContext.connectExecution(key.sessionUser(), key.session(), key.id());
  }

  private boolean isExecuting() {
    ExecuteHolder execution = execution();
    return execution != null && execution.isExecuteThreadRunnerAlive();
  }

  /** Call this when the call is complete or cancelled. */
  void onEnd() {
    isOpen = false;
  }

  /**
   * Refuses the further jobs of a statement, if it is an analysis. Spark has no way to interrupt an
   * analysis, so the caller must cancel the jobs that run.
   *
   * @return whether the statement is an analysis
   */
  static boolean cancelIfAnalysis(String session, String id) {
    Operation statement = Operations.find(session, id);
    Operation request = statement.get(ANALYSIS);
    if (request != null && WriteAttempts.of(statement).state() != WriteAttempt.State.COMMITTING) {
      JobGate.cancelFutureJobs(request);
    }
    return request != null;
  }

  @Override
  public void close(Status status, Metadata trailers) {
    if (!needsStatement(status)) {
      super.close(status, trailers);
      return;
    }
    SessionHolder session = DriverContext.connectSession(key.sessionUser(), key.session());
    if (session != null && status.isOk()) {
      // Spark or a library has swallowed JobGate's refusal, so the plan may be a wrong fallback.
      ConnectOperations.clearPlanCache(session);
    }
    if (session != null && operation.isNamed()) {
      // The client knows the operation by this id, so its statement must have the same one.
      ConnectOperations.forget(session, DriverContext.idInSpark(key.id()));
      operation.detachAll();
    }
    ServerCall<Q, A> marking =
        new SimpleForwardingServerCall<>(delegate()) {
          @Override
          public void close(Status refusal, Metadata ofRefusal) {
            ofRefusal.put(Protocol.NEEDS_STATEMENT_TRAILER, "1");
            super.close(refusal, ofRefusal);
          }
        };
    Errors.failCall(
        marking,
        JobGate.NEEDS_STATEMENT,
        JobGate.SQL_STATE,
        "This request needs a Spark job, which only a statement may start.");
  }

  /** A request can also get the refusal of another, if both have waited for one table to load. */
  private boolean needsStatement(Status status) {
    return JobGate.hasRefused(unnamed)
        || (unnamed != Operation.NONE
            && headers.containsKey(Protocol.NO_JOBS_HEADER)
            && Objects.toString(status.getDescription(), "").contains(JobGate.NEEDS_STATEMENT));
  }
}
