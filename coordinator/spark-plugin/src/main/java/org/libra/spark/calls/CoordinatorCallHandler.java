package org.libra.spark.calls;

import java.io.IOException;
import org.apache.spark.SparkContext;
import org.apache.spark.SparkContext$;
import org.apache.spark.connect.proto.ConfigRequest;
import org.apache.spark.connect.proto.ConfigResponse;
import org.apache.spark.connect.proto.KeyValue;
import org.libra.spark.administration.GrantRequest;
import org.libra.spark.cancel.CancellableWrite;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.SparkVersion;
import org.libra.spark.locks.LockRegistries;
import org.libra.spark.protocol.GrantMessages;
import org.libra.spark.protocol.Json;
import org.libra.spark.protocol.LockMessages;
import org.libra.spark.protocol.PoolsAndRightsUpdate;
import org.libra.spark.protocol.Protocol;
import org.libra.spark.protocol.SessionMessages;
import org.libra.spark.reuse.ResultReuse;
import org.libra.spark.rights.CatalogLookupResult;
import org.libra.spark.rights.OwnedObjects;
import org.libra.spark.scheduler.CoreScheduler;
import org.libra.spark.session.CatalogId;
import org.libra.spark.session.SessionStates;
import org.libra.spark.streams.RunningStreams;
import org.libra.spark.usage.OperationTracker;
import org.libra.spark.usage.ProfileCollector;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.ServerCall;
import org.sparkproject.connect.grpc.Status;

/**
 * Answers the calls that a coordinator makes to this plug-in. Spark does not see them.
 *
 * <p>Such a call is a {@code Config} request of Spark Connect with the header {@link
 * #PLUGIN_CALL_HEADER}. Coordinators remove that header from the requests of clients. {@link
 * Protocol} lists the calls.
 */
public final class CoordinatorCallHandler<Q, A> extends ServerCall.Listener<Q> {
  public static final Metadata.Key<String> PLUGIN_CALL_HEADER =
      Metadata.Key.of(Protocol.PLUGIN_CALL_HEADER, Metadata.ASCII_STRING_MARSHALLER);
  private static final Logger LOG = LoggerFactory.getLogger(CoordinatorCallHandler.class);

  private final ServerCall<Q, A> call;
  private final String version;
  private Q request;

  private CoordinatorCallHandler(ServerCall<Q, A> call, String version) {
    this.call = call;
    this.version = version;
  }

  /**
   * Returns the listener that answers the call. {@code version} is the coordinator's protocol
   * version.
   */
  public static <Q, A> ServerCall.Listener<Q> createListener(
      ServerCall<Q, A> call, String version) {
    call.request(1);
    return new CoordinatorCallHandler<>(call, version);
  }

  @Override
  public void onMessage(Q message) {
    request = message;
  }

  @Override
  @SuppressWarnings("unchecked")
  public void onHalfClose() {
    try {
      ConfigResponse.Builder response = ConfigResponse.newBuilder();
      ConfigRequest.Operation operation = ((ConfigRequest) request).getOperation();
if (!version.equals(String.valueOf(Protocol.VERSION))) {
        String reason =
            ("Libra's plug-in speaks protocol %s, but the coordinator speaks protocol %s:" + " start Spark with the plug-in of the coordinator's release.")
                .formatted(Protocol.VERSION, version);
        call.close(
            Status.FAILED_PRECONDITION.withDescription(Protocol.VERSION_MISMATCH_PREFIX + reason),
            new Metadata());
        return;
      }
      for (String key : operation.getGetOption().getKeysList()) {
        response.addPairs(pair(key, read(key)));
      }
      for (KeyValue pair : operation.getSet().getPairsList()) {
        response.addPairs(pair(pair.getKey(), set(pair.getKey(), pair.getValue())));
      }
      call.sendHeaders(new Metadata());
      call.sendMessage((A) response.build());
      call.close(Status.OK, new Metadata());
    } catch (IOException | InterruptedException | RuntimeException error) {
      LOG.error("cannot answer Libra", error);
      call.close(Status.INTERNAL.withDescription(error.toString()), new Metadata());
    } catch (LinkageError error) {
      Errors.failCallWithLinkageError(call, error);
    }
  }

  private static KeyValue pair(String key, String value) {
    return KeyValue.newBuilder().setKey(key).setValue(value).build();
  }

  private static String read(String key) throws IOException, InterruptedException {
    // Everything after the first slash is the argument of the call.
    int slash = key.indexOf('/');
    String argument = key.substring(slash + 1);
    return switch (slash < 0 ? key : key.substring(0, slash + 1)) {
      case Protocol.OPERATIONS_REPORT_KEY -> operationsSince(0);
      case Protocol.OPERATIONS_REPORT_KEY + "/" -> operationsSince(Long.parseLong(argument));
      case Protocol.RUNNING_TASKS_KEY -> Json.write(OperationTracker.runningTasks(context()));
      case Protocol.PROFILE_KEY_PREFIX ->
          Json.write(ProfileCollector.reportFor(argument, context()));
      case Protocol.GRANT_REQUESTS_KEY -> GrantRequest.pollNext().map(Json::write).orElse("");
      case Protocol.OBJECT_INFO_KEY_PREFIX ->
          Json.write(
              CatalogLookupResult.lookUpObjectOf(Json.read(argument, GrantMessages.Grant.class)));
      case Protocol.OWNED_KEY_PREFIX -> Json.write(OwnedObjects.reportFor(argument));
      case Protocol.VIEW_OWNERS_KEY -> Json.write(OwnedObjects.viewsByOwner());
      case Protocol.METASTORE_KEY -> Json.write(MetastoreProbe.problem(context()));
      case Protocol.CATALOG_ID_KEY -> Json.write(CatalogId.of(context()));
      case Protocol.SPARK_VERSION_KEY -> Json.write(SparkVersion.runtimeVersion());
      case Protocol.CORES_KEY -> Json.write(CoreScheduler.of(context()).coresReport());
      case Protocol.PROMISES_KEY -> Json.write(Promises.check(context()));
      case Protocol.CANCELLED_WRITE_STATUS_KEY_PREFIX ->
          Json.write(CancellableWrite.markCancelledAndGetStatus(argument));
      case Protocol.REUSE_KEY_PREFIX -> Json.write(ResultReuse.reportFor(argument));
      case Protocol.MISSING_RIGHTS_KEY -> Json.write(OperationTracker.takeMissingRights());
      case Protocol.SESSION_CHANGES_KEY_PREFIX ->
          SessionStates.changesAsJson(Json.read(argument, SessionMessages.ChangesRequest.class));
      default -> throw new IllegalArgumentException("unknown key: " + key);
    };
  }

  private static String set(String key, String value) throws IOException, InterruptedException {
    return switch (key) {
      case Protocol.POOLS_AND_RIGHTS_KEY ->
          PushedPoolsAndRights.update(Json.read(value, PoolsAndRightsUpdate.class), context());
      case Protocol.RESTORE_SESSION_KEY ->
          SessionStates.restoreAndTrack(Json.read(value, SessionMessages.RestoreRequest.class));
      case Protocol.LOCK_EXCHANGE_KEY -> {
        LockMessages.RegistryResponse answer =
            Json.read(value, LockMessages.RegistryResponse.class);
        yield Json.write(LockRegistries.OF_PROCESS.withId(answer.registryId()).awaitNextReport(answer));
      }
      case Protocol.GRANT_ANSWER_KEY -> {
        GrantRequest.deliverAnswer(Json.read(value, GrantMessages.Answer.class));
        yield "null";
      }
      default -> throw new IllegalArgumentException("unknown key: " + key);
    };
  }

  private static String operationsSince(long cursor) {
    RunningStreams.operationIds().forEach(OperationTracker::keep);
    return Json.write(OperationTracker.reportChangesSince(cursor, context()));
  }

  private static SparkContext context() {
    return SparkContext$.MODULE$.getActive().get();
  }
}
