package org.libra.spark.session.settings;

import java.util.List;
import java.util.Optional;
import java.util.function.Consumer;
import org.apache.spark.connect.proto.AnalyzePlanRequest;
import org.apache.spark.connect.proto.CloneSessionRequest;
import org.apache.spark.connect.proto.ConfigRequest;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.KeyValue;
import org.apache.spark.connect.proto.UserContext;
import org.apache.spark.sql.connect.service.SessionHolder;
import org.apache.spark.sql.connect.service.SessionKey;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.proof.SinglePassAnalyzer;
import org.libra.spark.common.proof.UnprovenHooks;
import org.libra.spark.protocol.Protocol;
import org.sparkproject.connect.grpc.Metadata;
import org.sparkproject.connect.grpc.ServerCall;
import org.sparkproject.connect.grpc.Status;

/**
 * Applies the settings and locks of a pool to one call of Spark Connect. {@link KeepLockedSettings}
 * handles SQL.
 */
public record PoolSettingsCall(ServerCall<?, ?> call, Metadata headers) {
  /**
   * Gives the request's session the settings that its header names. Returns whether it has failed
   * the call.
   *
   * @param onChange gets the id of the session if its settings have changed
   */
  public boolean applyOrFail(Object message, Consumer<String> onChange) {
    if (message instanceof CloneSessionRequest it) {
      SessionKey clone = new SessionKey(it.getUserContext().getUserId(), it.getNewSessionId());
      sessionOf(it).ifPresent(original -> SettingLayers.of(original).beforeClone(clone));
    }
    String id = headers.get(Protocol.POOL_SETTINGS_HEADER);
    if (id == null) {
      return false;
    }
    PoolSettings settings = PoolSettings.withId(id);
    if (settings == null) {
      call.close(
          Status.UNAVAILABLE.withDescription("this server lacks the pool's settings"),
          new Metadata());
      return true;
    }
    if (!PoolSettings.areUnused()) {
      sessionOf(message).ifPresent(it -> use(settings, it, onChange));
    }
    return false;
  }

  /** Like {@link #applyOrFail}. Returns false if this server lacks the settings. */
  public static boolean applyTo(
      SessionHolder session, Metadata headers, Consumer<String> onChange) {
    String id = headers.get(Protocol.POOL_SETTINGS_HEADER);
    PoolSettings settings = id == null ? null : PoolSettings.withId(id);
    if (settings != null && !PoolSettings.areUnused()) {
      use(settings, session, onChange);
    }
    return id == null || settings != null;
  }

  private static void use(PoolSettings settings, SessionHolder session, Consumer<String> onChange) {
    if (SettingLayers.of(session).use(settings)) {
      onChange.accept(session.sessionId());
    }
  }

  /**
   * Returns the request to pass to Spark. An Unset keeps only the keys that Spark refuses. {@link
   * #changeOrFail} unsets the others, so that the pool's values are never missing.
   */
  public static ConfigRequest forSpark(ConfigRequest request) {
    if (!request.getOperation().hasUnset() || PoolSettings.areUnused()) {
      return request;
    }
    List<String> keys = request.getOperation().getUnset().getKeysList();
    ConfigRequest.Builder rest = request.toBuilder();
    rest.getOperationBuilder()
        .getUnsetBuilder()
        .clearKeys()
        .addAllKeys(keys.stream().filter(SessionSettings::isOfServer).toList());
    return rest.build();
  }

  /** Call this just before Spark runs the request. Returns whether it has failed the call. */
  public boolean changeOrFail(ConfigRequest request) {
    ConfigRequest.Operation operation = request.getOperation();
    for (KeyValue pair : operation.getSet().getPairsList()) {
      Optional<UnprovenHooks> refusal =
          SinglePassAnalyzer.checkChange(pair.getKey(), pair.getValue());
      if (refusal.isPresent()) {
        refusal.get().failCall(call);
        return true;
      }
    }
    SessionHolder holder =
        operation.hasSet() || operation.hasUnset() ? sessionOf(request).orElse(null) : null;
    if (holder == null) {
      return false;
    }
    SettingLayers layers = SettingLayers.of(holder);
    List<KeyValue> pairs = operation.getSet().getPairsList();
    if (headers.containsKey(Protocol.DEFAULT_SETTINGS_HEADER)) {
      // A coordinator may open a session twice. The defaults belong below the pool's values.
      layers.use(PoolSettings.NONE);
      pairs.forEach(it -> layers.recordDefault(it.getKey(), it.getValue()));
      return false;
    }
    for (KeyValue pair : pairs) {
      Optional<String> refusal =
          PoolSettings.whyLocked(pair.getKey(), pair.getValue(), holder.session());
      if (refusal.isPresent()) {
        Errors.failCall(
            call, Errors.PERMISSION_DENIED, Errors.INSUFFICIENT_PRIVILEGE, refusal.get());
        return true;
      }
    }
    for (KeyValue pair : pairs) {
      layers.beforeSet(pair.getKey(), pair.getValue());
    }
    for (String key : operation.getUnset().getKeysList()) {
      if (!SessionSettings.isOfServer(key)) {
        layers.reset(key::equals, () -> holder.session().sessionState().conf().unsetConf(key));
      }
    }
    return false;
  }

  private static Optional<SessionHolder> sessionOf(Object message) {
    if (message instanceof ExecutePlanRequest it) {
      return session(it.getUserContext(), it.getSessionId());
    } else if (message instanceof AnalyzePlanRequest it) {
      return session(it.getUserContext(), it.getSessionId());
    } else if (message instanceof ConfigRequest it) {
      return session(it.getUserContext(), it.getSessionId());
    } else if (message instanceof CloneSessionRequest it) {
      return session(it.getUserContext(), it.getSessionId());
    }
    return Optional.empty();
  }

  private static Optional<SessionHolder> session(UserContext user, String id) {
    return Optional.ofNullable(DriverContext.connectSession(user.getUserId(), id));
  }
}
