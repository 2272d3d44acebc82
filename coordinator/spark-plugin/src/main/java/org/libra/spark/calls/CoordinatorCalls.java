package org.libra.spark.calls;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import org.apache.spark.SparkContext;
import org.apache.spark.SparkContext$;
import org.libra.spark.authorization.owners.CatalogLookupResult;
import org.libra.spark.authorization.owners.OwnedObjects;
import org.libra.spark.authorization.policies.rules.PolicyChecks;
import org.libra.spark.calls.probes.ProbeMessages;
import org.libra.spark.calls.probes.Probes;
import org.libra.spark.common.operations.LongWorkPermit;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.compat.SparkVersion;
import org.libra.spark.grants.GrantRequest;
import org.libra.spark.metadata.CoordinatorTable;
import org.libra.spark.metadata.RowsMessages;
import org.libra.spark.protocol.CallRequest;
import org.libra.spark.protocol.CallRequest.OperationKey;
import org.libra.spark.protocol.CommitMessages;
import org.libra.spark.protocol.GrantMessages;
import org.libra.spark.protocol.Json;
import org.libra.spark.protocol.LockMessages.ProcessReport;
import org.libra.spark.protocol.LockMessages.RegistryResponse;
import org.libra.spark.protocol.OperationsReport;
import org.libra.spark.protocol.PoolsAndPrivilegesUpdate;
import org.libra.spark.protocol.SessionMessages.ChangesRequest;
import org.libra.spark.protocol.SessionMessages.RestoreRequest;
import org.libra.spark.protocol.SessionMessages.SettingsOfPool;
import org.libra.spark.registry.LockRegistries;
import org.libra.spark.registry.ProcessId;
import org.libra.spark.resultcache.ResultCache;
import org.libra.spark.scheduling.CoreScheduler;
import org.libra.spark.scheduling.diagnostics.Diagnostics;
import org.libra.spark.session.CatalogId;
import org.libra.spark.session.SessionStates;
import org.libra.spark.session.settings.PoolSettings;
import org.libra.spark.usage.OperationTracker;
import org.libra.spark.usage.ProfileCollector;
import org.libra.spark.write.WriteAttempts;
import org.libra.spark.write.formats.LostCommits;
import org.libra.spark.write.load.Transfers;
import org.sparkproject.connect.grpc.Metadata;

/** The calls that coordinators can make. {@code proto/plugin/README.md} describes each one. */
public final class CoordinatorCalls {
  private static final Probes PROBES = new Probes();

  private static final Map<String, HandlerWithHeaders> HANDLERS =
      Map.ofEntries(
          call("spark-version", SparkVersion::runtimeVersion),
          call("catalog-id", () -> CatalogId.of(context())),
          call("metastore-problem", () -> MetastoreProbe.problem(context())),
          call("catalog-problems", () -> CatalogProbe.problems(context())),
          call("cores", () -> CoreScheduler.of(context()).coresReport()),
          call("guarantees", () -> Guarantees.check(context())),
          Map.entry("push-state", CoordinatorCalls::pushState),
          call("exchange-locks", RegistryResponse.class, CoordinatorCalls::exchangeLocks),
          call("exchange-file", Transfers.Exchange.class, Transfers::exchange),
          call("has-ended", String.class, ProcessId::hasEnded),
          call("find-commit", CommitMessages.Query.class, LostCommits::find),
          call("block-commit", CommitMessages.Query.class, LostCommits::block),
          call("operations", Long.class, CoordinatorCalls::operationsSince),
          call("running-tasks", () -> OperationTracker.runningTasks(context())),
          call("profile", String.class, id -> ProfileCollector.reportFor(id, context())),
          call("statement-end", StatementEnd.class, it -> it.report(context())),
          call("statement-log", Diagnostics.Key.class, Diagnostics::logOf),
          call(
              "stopped-write",
              OperationKey.class,
              key ->
                  WriteAttempts.of(Operations.find(key.session(), key.operation()))
                      .cancelAndGetStatus()),
          call("allow-long-work", OperationKey[].class, CoordinatorCalls::allowLongWork),
          call("next-grant-request", () -> GrantRequest.pollNext().orElse(null)),
          call("answer-grant", GrantMessages.Answer.class, CoordinatorCalls::answerGrant),
          call("next-rows-request", String.class, id -> CoordinatorTable.pollNext(id).orElse(null)),
          call("answer-rows", RowsMessages.Answer.class, CoordinatorCalls::answerRows),
          call("catalog-object", GrantMessages.Grant.class, CatalogLookupResult::lookUpObjectOf),
          call("bind-policy", GrantMessages.Policy.class, PolicyChecks::bindFromFile),
          call("owned-objects", String.class, OwnedObjects::reportFor),
          call("views-by-owner", OwnedObjects::viewsByOwner),
          call("take-missing-privileges", OperationTracker::takeMissingPrivileges),
          call("push-settings", SettingsOfPool.class, PoolSettings::store),
          call(
              "open-session",
              RestoreRequest.class,
              request ->
                  SessionStates.restoreAndTrack(request, () -> ResultCache.environment(context()))),
          call("session-changes", ChangesRequest.class, SessionStates::changes),
          call("is-analyzed", String.class, it -> AnalyzedOperations.isAnalyzed(it, context())),
          Map.entry("probe", CoordinatorCalls::probe));

  private interface Handler<T> {
    Object handle(T argument) throws Exception;
  }

  private interface HandlerWithHeaders {
    Object handle(JsonNode argument, Metadata headers) throws Exception;
  }

  private CoordinatorCalls() {}

  public static Set<String> names() {
    return HANDLERS.keySet();
  }

  /** Runs a call, and returns its result, which may be null. */
  static Object dispatch(CallRequest request, Metadata headers) throws Exception {
    HandlerWithHeaders handler = HANDLERS.get(request.call());
    if (handler == null) {
      throw new IllegalArgumentException("unknown call: " + request.call());
    }
    return handler.handle(request.argument(), headers);
  }

  private static Map.Entry<String, HandlerWithHeaders> call(String name, Callable<?> handler) {
    return Map.entry(name, (argument, headers) -> handler.call());
  }

  private static <T> Map.Entry<String, HandlerWithHeaders> call(
      String name, Class<T> type, Handler<T> handler) {
    return Map.entry(name, (argument, headers) -> handler.handle(Json.read(argument, type)));
  }

  private static String pushState(JsonNode argument, Metadata headers) throws Exception {
    PoolsAndPrivilegesUpdate state = Json.read(argument, PoolsAndPrivilegesUpdate.class);
    return PushedPoolsAndPrivileges.update(state, context(), headers);
  }

  private static ProbeMessages.Verdict probe(JsonNode argument, Metadata headers) throws Exception {
    return PROBES.answer(Json.read(argument, ProbeMessages.Request.class), headers);
  }

  private static ProcessReport exchangeLocks(RegistryResponse answer) throws InterruptedException {
    return LockRegistries.OF_PROCESS.withId(answer.registryId()).awaitNextReport(answer);
  }

  /** Returns the operations that still wait. */
  private static List<OperationKey> allowLongWork(OperationKey[] allowed) {
    for (OperationKey key : allowed) {
      LongWorkPermit.grant(Operations.find(key.session(), key.operation()));
    }
    return LongWorkPermit.waitingOperations().stream()
        .map(operation -> new OperationKey(operation.key().session(), operation.key().id()))
        .toList();
  }

  private static Void answerGrant(GrantMessages.Answer answer) {
    GrantRequest.deliverAnswer(answer);
    return null;
  }

  private static Void answerRows(RowsMessages.Answer answer) {
    CoordinatorTable.deliverAnswer(answer);
    return null;
  }

  private static OperationsReport operationsSince(long cursor) {
    return OperationTracker.reportChangesSince(cursor, context());
  }

  private static SparkContext context() {
    return SparkContext$.MODULE$.getActive().get();
  }
}
