package org.libra.spark.server;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.apache.spark.SparkConf;
import org.apache.spark.SparkContext;
import org.apache.spark.SparkContext$;
import org.apache.spark.SparkEnv;
import org.apache.spark.connect.proto.AnalyzePlanRequest;
import org.apache.spark.connect.proto.ConfigRequest;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.InterruptRequest;
import org.apache.spark.sql.internal.SQLConf;
import org.libra.spark.authorization.early.RequestCheck;
import org.libra.spark.authorization.pipelines.PipelineRuns;
import org.libra.spark.authorization.policies.rules.RedactingServerCall;
import org.libra.spark.authorization.policies.rules.StableSettings;
import org.libra.spark.authorization.usercatalogs.RefusalReportingCall;
import org.libra.spark.calls.CoordinatorCallHandler;
import org.libra.spark.calls.PushedPoolsAndPrivileges;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.grants.RequestGrants;
import org.libra.spark.hooks.LibraExtensions;
import org.libra.spark.parameters.GregorianLiterals;
import org.libra.spark.protocol.Protocol;
import org.libra.spark.registry.LockRegistries;
import org.libra.spark.request.Caller;
import org.libra.spark.request.ConnectPlans;
import org.libra.spark.request.ConnectToken;
import org.libra.spark.request.RequestContext;
import org.libra.spark.request.Ticket;
import org.libra.spark.resultcache.ResultCache;
import org.libra.spark.scheduling.diagnostics.CauseRecordingCall;
import org.libra.spark.scheduling.diagnostics.FatalErrorCall;
import org.libra.spark.scheduling.scans.ScanLimits;
import org.libra.spark.session.ClearOwnCache;
import org.libra.spark.session.ModelCache;
import org.libra.spark.session.OperationStarts;
import org.libra.spark.session.SessionStates;
import org.libra.spark.session.settings.HideCatalogSettings;
import org.libra.spark.session.settings.PluginKeys;
import org.libra.spark.session.settings.PoolSettings;
import org.libra.spark.session.settings.PoolSettingsCall;
import org.libra.spark.session.settings.SessionSettings;
import org.libra.spark.storage.IgnoreCommitProtocolSetting;
import org.libra.spark.storage.TableSettings;
import org.libra.spark.write.WriteAttempts;
import org.libra.spark.write.reruns.ConflictReportingCall;
import org.libra.spark.write.streams.RunningStreams;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.sparkproject.connect.grpc.Context;
import org.sparkproject.connect.grpc.ForwardingServerCallListener.SimpleForwardingServerCallListener;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.ServerCall;
import org.sparkproject.connect.grpc.ServerCallHandler;
import org.sparkproject.connect.grpc.ServerInterceptor;
import org.sparkproject.connect.grpc.Status;
import org.sparkproject.connect.protobuf.Message;
import scala.Option;

/**
 * Intercepts each call to the Spark Connect server, and applies the pool, the user and the
 * privileges that Libra has sent with it. {@link LibraExtensions} installs the rules for plans.
 *
 * <p><b>Pool.</b> The header {@code libra-pool} names a pool of Spark's scheduler. Spark Connect
 * starts a statement's thread inside {@code onHalfClose}, and the new thread inherits the local
 * properties of the calling thread. So a {@link RequestContext} sets the pool just around that
 * call. It clears the pool for requests without the header, because a gRPC thread may have
 * inherited one.
 *
 * <p>Before each job, Spark copies the session's settings over the local properties. By setting one
 * of {@link #JOB_PROPERTIES}, a session could change its pool, or the tags by which statements are
 * cancelled. So this class makes these keys static settings, which Spark refuses in a session.
 *
 * <p><b>User.</b> The header {@code libra-user} names the user that {@code current_user()} returns,
 * also inside views. The name reaches the statement's thread in the same way as the pool. A request
 * without it gets the user and pool of the streaming query that it works for, if there is one.
 *
 * <p><b>Cancelling.</b> Spark Connect cancels an operation by interrupting its thread. The client
 * then cannot tell whether a write was committed. So the jobs of each operation form a job group,
 * and {@link WriteAttempts} cancels that group instead.
 */
public final class ConnectInterceptor implements ServerInterceptor {
  private static final Logger LOG = LoggerFactory.getLogger(ConnectInterceptor.class);

  private static final String POOL = DriverContext.POOL_PROPERTY;
  private static final String GROUP = DriverContext.JOB_GROUP_PROPERTY;

  /**
   * The local properties that Spark 4 sets for its own jobs. The coordinator's Rust code has a copy
   * of this list.
   */
  private static final List<String> JOB_PROPERTIES =
      List.of(
          POOL,
          "spark.checkpoint.checkpointAllMarkedAncestors",
          "spark.connect.operation_id",
          "spark.job.description",
          "spark.job.interruptOnCancel",
          "spark.job.tags",
          GROUP,
          "spark.rdd.scope",
          "spark.rdd.scope.noOverride",
          "spark.sql.dataset.queryExecution.id",
          "spark.sql.execution.id",
          "spark.sql.execution.query.id",
          "spark.sql.execution.root.id",
          "spark.streaming.internal.batchTime",
          "spark.streaming.internal.outputOpId");

  /** The last SparkContext that had {@link #JOB_PROPERTIES} removed from its SparkConf. */
  private static volatile SparkContext cleaned;

  private final ServerBinding binding = new ServerBinding(ConnectToken::createIfMissing);

  /** Called once, when the Connect server starts. */
  public ConnectInterceptor() {
    JOB_PROPERTIES.forEach(SQLConf::registerStaticConfigKey);
    SQLConf.registerStaticConfigKey(PoolSettings.ID_KEY);
    TableSettings.registerStaticKeys();
    if (SparkEnv.get() != null) {
      PluginKeys.refuseUnknown(SparkEnv.get().conf());
      ConnectToken.takeFromEnvironment(SparkEnv.get().conf());
      StreamStartCheck.register(SparkEnv.get().conf());
    }
  }

  @Override
  public <Q, A> ServerCall.Listener<Q> interceptCall(
      ServerCall<Q, A> call, Metadata headers, ServerCallHandler<Q, A> next) {
    if (binding.failCallIfForeign(call, headers)
        || CoordinatorCallHandler.failCallIfOtherProtocol(call, headers)) {
      return new ServerCall.Listener<Q>() {};
    }
    if (DriverContext.hasStopped()) {
      call.close(DriverContext.statusAfterStop(), new Metadata());
      return new ServerCall.Listener<Q>() {};
    }
    forgetJobProperties();
    boolean isForPlugin = CoordinatorCallHandler.isForPlugin(call, headers);
    // Of the calls to the plug-in, only a probe has a revision. It needs all that a statement
    // needs.
    String revision = headers.get(Protocol.MIN_REVISION_HEADER);
    if ((!isForPlugin || revision != null) && LibraExtensions.failCallUnlessProven(call)) {
      return new ServerCall.Listener<Q>() {};
    }
    if (revision != null && isOutdated(revision, headers)) {
      Metadata trailers = new Metadata();
      trailers.put(Protocol.OUTDATED_REVISION_TRAILER, "1");
      call.close(
          Status.FAILED_PRECONDITION.withDescription("this server lacks " + revision), trailers);
      return new ServerCall.Listener<Q>() {};
    }
    if (isForPlugin) {
      return new SimpleForwardingServerCallListener<Q>(
          CoordinatorCallHandler.createListener(call, headers)) {
        @Override
        public void onHalfClose() {
          RequestContext context = new RequestContext(Caller.ANONYMOUS, null, emptyProperties());
          context.setTicket(Ticket.of(headers));
          context.serve(super::onHalfClose);
        }
      };
    }
    String pool = headers.get(Protocol.POOL_HEADER);
    String user = headers.get(Protocol.USER_HEADER);
    boolean cancelJobs = headers.containsKey(Protocol.CANCEL_JOBS_ONLY_HEADER);
    PoolSettingsCall poolSettings = new PoolSettingsCall(call, headers);
    OperationCall<Q, A> operationCall = new OperationCall<>(call, headers);
    HideCatalogSettings.InResponses<Q, A> hidingCall =
        new HideCatalogSettings.InResponses<>(operationCall);
    RedactingServerCall<Q, A> redactingCall = new RedactingServerCall<>(hidingCall);
    CauseRecordingCall<Q, A> recordingCall = new CauseRecordingCall<>(redactingCall);
    RefusalReportingCall<Q, A> refusalCall = new RefusalReportingCall<>(recordingCall);
    ConflictReportingCall<Q, A> conflictCall = new ConflictReportingCall<>(refusalCall);
    IgnoreCommitProtocolSetting.WarningServerCall<Q, A> warningCall =
        new IgnoreCommitProtocolSetting.WarningServerCall<>(conflictCall);
    FatalErrorCall<Q, A> fatalCall = new FatalErrorCall<>(warningCall, operationCall::key);
    return new SimpleForwardingServerCallListener<Q>(next.startCall(fatalCall, headers)) {
      private Q received;
      private ExecutePlanRequest execution;
      private ConfigRequest config;
      private RunningStreams.Stream stream;
      private Caller caller = Caller.of(user, headers);
      private Ticket ticket = Ticket.of(headers);
      private boolean isRefused;

      @Override
      public void onMessage(Q message) {
        try {
          prepareAndPassOn(message);
        } catch (StackOverflowError tooDeep) {
          isRefused = true;
          fatalCall.failAsTooDeep();
        } catch (GregorianLiterals.Refusal refusal) {
          isRefused = true;
          refusal.failCall(call);
        }
      }

      @SuppressWarnings("unchecked")
      private void prepareAndPassOn(Q message) {
        if (isRefused || operationCall.openOrFail(message, user)) {
          isRefused = true;
          return;
        }
        message = (Q) ClearOwnCache.asSql(message);
        Operation operation = operationCall.operation();
        WriteAttempts.onRequest(message, operation);
        redactingCall.onRequest(message, operation);
        refusalCall.onRequest(message, operation);
        conflictCall.onRequest(operation, operationCall.key());
        RequestContext.clearThread();
        if (user == null && pool == null && caller == Caller.ANONYMOUS) {
          stream = RunningStreams.ofRequest(message).orElse(null);
          caller = stream == null ? caller : stream.context().caller();
          ticket = stream == null ? ticket : stream.context().ticket();
        }
        if (poolSettings.applyOrFail(message, ResultCache::onSettingChanged)
            || failCallIfDenied(message)) {
          isRefused = true;
          return;
        }
        message = warningCall.withoutIgnoredSettings(message);
        if (message instanceof ExecutePlanRequest request) {
          execution = request;
        } else if (message instanceof ConfigRequest request) {
          config = request;
          message = (Q) PoolSettingsCall.forSpark(request);
        } else if (message instanceof InterruptRequest request
            && !cancel(request, cancelJobs, user != null)) {
          // Spark must answer the request but not interrupt a thread, so give it a dummy id.
          message =
              (Q)
                  request.toBuilder()
                      .setInterruptType(InterruptRequest.InterruptType.INTERRUPT_TYPE_OPERATION_ID)
                      .setOperationId(new UUID(0, 0).toString())
                      .build();
        }
        if (SessionStates.recordAndCheckIfMoving(message, caller)) {
          isRefused = true;
          call.close(
              Status.UNAVAILABLE.withDescription("the session is moving to another server"),
              new Metadata());
          return;
        }
        received = message;
        hidingCall.onRequest(message, caller);
        SessionSettings.onRequest(message, headers);
        ResultCache.onRequest(message, operation, headers, pool);
        ScanLimits.onRequest(message, operation, headers);
        Object exact = OperationSpellings.forSpark(message);
        if (exact instanceof ExecutePlanRequest || exact instanceof AnalyzePlanRequest) {
          exact = GregorianLiterals.forSpark((Message) exact, ConnectPlans::decompressIfReadable);
        }
        super.onMessage((Q) StreamStartCheck.addTo(exact));
      }

      @Override
      public void onHalfClose() {
        if (isRefused) {
          return;
        }
        RequestContext context = createContext();
        context.setTicket(ticket);
        if (revision != null) {
          // Only with a revision is the pushed state known to be at least as new as the header's
          // groups.
          context.setExternalGroups(Caller.externalGroups(headers));
          RequestGrants.advance(context);
        }
        Operation operation = operationCall.operation();
        operationCall.runWhileServed(context);
        recordingCall.onRequest(received, operation, context);
        if (execution == null || !OperationStarts.isReattachable(execution)) {
          // Spark blocks this listener until it has the answer, so onCancel would come too late.
          context.cancelWhen(Context.current()::isCancelled);
        }
        if (execution != null) {
          PipelineRuns.onRequest(execution, context);
          if (ConnectPlans.isMlCommand(execution.getPlan())) {
            ModelCache.makePrivate(execution);
          }
        }
        context.serve(
            () -> {
              if (config == null
                  || !(StableSettings.failCallIfInUse(call, config)
                      || poolSettings.changeOrFail(config))) {
                OperationStarts.inTurn(received, operation, super::onHalfClose);
              }
            });
      }

      @Override
      public void onComplete() {
        operationCall.onEnd();
        super.onComplete();
      }

      @Override
      public void onCancel() {
        operationCall.onEnd();
        super.onCancel();
      }

      private boolean failCallIfDenied(Q message) {
        return Ticket.callWith(
            ticket,
            () -> RequestCheck.failCallIfDenied(call, message, operationCall.operation(), caller));
      }

      private RequestContext createContext() {
        Map<String, String> properties = emptyProperties();
        operationCall.addProperties(received, properties);
        properties.put(POOL, pool);
        properties.put(
            DriverContext.ANALYSIS_PROPERTY,
            received instanceof AnalyzePlanRequest ? "true" : null);
        properties.put(LockRegistries.ID_PROPERTY, headers.get(Protocol.REGISTRY_ID_HEADER));
        properties.put(DriverContext.OPERATION_START_PROPERTY, String.valueOf(System.nanoTime()));
        if (execution != null) {
          // The registry counts a second attempt as guarded from its start.
          properties.put(
              DriverContext.GUARDED_PROPERTY, caller.retriedAfterServerLoss() ? "true" : null);
        }
        if (stream == null) {
          return new RequestContext(caller, user, properties);
        }
        properties.put(GROUP, stream.jobGroup());
        for (String key :
            List.of(POOL, DriverContext.OPERATION_ID_PROPERTY, LockRegistries.ID_PROPERTY)) {
          properties.put(key, stream.context().property(key));
        }
        return new RequestContext(caller, stream.context().user(), properties);
      }
    };
  }

  private static boolean isOutdated(String revision, Metadata headers) {
    Option<SparkContext> context = SparkContext$.MODULE$.getActive();
    return context.isDefined()
        && PushedPoolsAndPrivileges.isOutdated(revision, context.get(), headers);
  }

  /**
   * Handles an Interrupt request before Spark does, so that no write is interrupted in its commit.
   * Returns whether Spark may go on to interrupt threads.
   */
  private static boolean cancel(InterruptRequest request, boolean onlyJobs, boolean isFromLibra) {
    if (request.hasOperationId()) {
      String session = request.getSessionId();
      String user = request.getUserContext().getUserId();
      String id =
          OperationSpellings.first(new Operation.Key(user, session, request.getOperationId())).id();
      boolean isAnalysis = OperationCall.cancelIfAnalysis(session, id);
      return WriteAttempts.cancelOperation(session, id, onlyJobs || isAnalysis);
    }
    // This request interrupts all operations, or all with a given tag, so it could hit a commit.
    // Ignore it while a write is running. Nothing is lost, because Libra also interrupts each
    // operation by its id.
    return !isFromLibra || !WriteAttempts.isAnyRunningInSession(request.getSessionId());
  }

  /** Returns a map that clears all local properties of a request: each value is null. */
  private static Map<String, String> emptyProperties() {
    Map<String, String> properties = new HashMap<>();
    DriverContext.OPERATION_PROPERTIES.forEach(key -> properties.put(key, null));
    properties.put(LockRegistries.ID_PROPERTY, null);
    return properties;
  }

  /**
   * Removes {@link #JOB_PROPERTIES} from the server's SparkConf. Otherwise each new session, and
   * each {@code RESET}, would copy them from there. Call this before the proof of the hooks: Spark
   * copies the SparkConf once, for the first session that plans a query.
   */
  private static void forgetJobProperties() {
    Option<SparkContext> context = SparkContext$.MODULE$.getActive();
    if (context.isEmpty() || cleaned == context.get()) {
      return;
    }
    SparkConf conf = context.get().conf();
    for (String key : JOB_PROPERTIES) {
      if (conf.contains(key)) {
        LOG.warn(
            "{}={} is ignored: it would apply to the jobs of all sessions", key, conf.get(key));
        conf.remove(key);
      }
    }
    cleaned = context.get();
  }
}
