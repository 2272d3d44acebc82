package org.libra.spark.authorization.policies.rules;

import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Predicate;
import java.util.function.Supplier;
import org.apache.spark.connect.proto.ConfigRequest;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connect.service.SessionHolder;
import org.apache.spark.sql.execution.command.ResetCommand;
import org.apache.spark.sql.execution.command.SetCommand;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.grants.Grants;
import org.libra.spark.request.RequestContext;
import org.libra.spark.session.settings.PoolSettings;
import org.sparkproject.connect.grpc.ServerCall;

/**
 * Keeps a session's other requests from changing a setting after {@link ReaderSettings} has checked
 * it.
 *
 * <p>A read under a policy and a change of a setting that affects it never overlap. The later one
 * waits for the end of the earlier request, and is refused if that takes too long.
 */
public final class StableSettings {
  private static final long WAIT_MS = 3_000;

  /** A request ends with its last thread, which notifies nobody. */
  private static final long POLL_MS = 10;

  private record Read(RequestContext request, String session, Predicate<String> dependsOn) {}

  private record Change(RequestContext request, String session, String key) {}

  // Guarded by StableSettings.class.
  private static final List<Read> READS = new ArrayList<>();
  private static final List<Change> CHANGES = new ArrayList<>();

  private StableSettings() {}

  /** Holds the matching settings until this thread's request ends. */
  static synchronized void beforeRead(SparkSession session, Predicate<String> dependsOn) {
    Read read = new Read(RequestContext.ofThread(), session.sessionUUID(), dependsOn);
    awaitNone(() -> CHANGES.stream().filter(it -> conflict(read, it)).findAny());
    READS.add(read);
  }

  /**
   * Call this before Spark runs a plan. Throws {@code LIBRA_PERMISSION_DENIED} for a refused SET.
   */
  static void beforePlan(LogicalPlan plan, SparkSession session) {
    if (plan instanceof SetCommand set && set.kv().exists(it -> it._2().isDefined())) {
      beforeChange(session, set.kv().get()._1(), set.kv().get()._2().get());
    } else if (plan instanceof ResetCommand reset
        && reset.config().forall(ReaderSettings.TIME_ZONE::equals)) {
      // RESET restores values that are safe for a policy, except for a pool's time zone.
      String zone = PoolSettings.of(session).config().get(ReaderSettings.TIME_ZONE);
      if (zone != null) {
        beforeChange(session, ReaderSettings.TIME_ZONE, zone);
      }
    }
  }

  /**
   * Call this in the context of a request, before Spark gets it. Returns whether it has failed the
   * call.
   */
  public static boolean failCallIfInUse(ServerCall<?, ?> call, ConfigRequest request) {
    SessionHolder holder =
        DriverContext.connectSession(request.getUserContext().getUserId(), request.getSessionId());
    try {
      if (holder != null) {
        ConfigRequest.Operation operation = request.getOperation();
        operation
            .getSet()
            .getPairsList()
            .forEach(it -> beforeChange(holder.session(), it.getKey(), it.getValue()));
        operation
            .getUnset()
            .getKeysList()
            .forEach(
                it ->
                    beforeChange(
                        holder.session(), it, PoolSettings.of(holder.session()).config().get(it)));
      }
      return false;
    } catch (Exception refused) {
      String message = Errors.firstLine(refused).replace("[" + Errors.PERMISSION_DENIED + "] ", "");
      Errors.failCall(call, Errors.PERMISSION_DENIED, Errors.INSUFFICIENT_PRIVILEGE, message);
      return true;
    }
  }

  private static void beforeChange(SparkSession session, String key, String value) {
    if (!Grants.current().hasPolicies() || ReaderSettings.isValueOfOperator(key, value)) {
      return;
    }
    Change change = new Change(RequestContext.ofThread(), session.sessionUUID(), key);
    synchronized (StableSettings.class) {
      awaitNone(
          () ->
              Optional.of(change)
                  .filter(it -> READS.stream().anyMatch(read -> conflict(read, it))));
      CHANGES.add(change);
    }
  }

  private static boolean conflict(Read read, Change change) {
    return read.request != change.request
        && read.session.equals(change.session)
        && read.dependsOn.test(change.key);
  }

  private static void awaitNone(Supplier<Optional<Change>> conflicting) {
    for (long waited = 0; ; waited += POLL_MS) {
      READS.removeIf(it -> hasEnded(it.request));
      CHANGES.removeIf(it -> hasEnded(it.request));
      Optional<Change> change = conflicting.get();
      if (change.isEmpty()) {
        return;
      }
      if (waited >= WAIT_MS) {
        throw Errors.permissionDenied(
            "A session cannot change "
                + change.get().key
                + " and read a table under a policy at the same time. Wait until its other"
                + " statement has ended.");
      }
      Errors.orThrow(() -> StableSettings.class.wait(POLL_MS));
    }
  }

  private static boolean hasEnded(RequestContext request) {
    return request == null || !request.hasLiveThread();
  }
}
