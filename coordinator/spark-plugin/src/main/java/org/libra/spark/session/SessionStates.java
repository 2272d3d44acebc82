package org.libra.spark.session;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;
import java.util.stream.Stream;
import org.apache.spark.connect.proto.AddArtifactsRequest;
import org.apache.spark.connect.proto.ConfigRequest;
import org.apache.spark.connect.proto.ExecutePlanRequest;
import org.apache.spark.connect.proto.ReleaseSessionRequest;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connect.service.SessionHolder;
import org.apache.spark.sql.connect.service.SessionStatus;
import org.libra.spark.common.DriverContext;
import org.libra.spark.protocol.SessionMessages;
import org.libra.spark.protocol.SessionMessages.RestoreResult;
import org.libra.spark.protocol.SessionObjectFormats.Sender;
import org.libra.spark.request.Caller;
import org.libra.spark.session.settings.SettingLayers;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Tracks the state of this server's sessions, so that Libra can keep a copy. When a server is lost,
 * Libra restores its sessions on another one.
 *
 * <p>Only the sessions that Libra has opened with {@link #restoreAndTrack} are tracked.
 */
public final class SessionStates {
  private static final Logger LOG = LoggerFactory.getLogger(SessionStates.class);

  /**
   * The state of each tracked session. {@link #restoreAndTrack} removes the sessions that Spark has
   * closed.
   */
  private static final Map<SessionHolder, SessionState> STATES = new ConcurrentHashMap<>();

  /**
   * The sessions that are moving to another server, each with the {@link System#nanoTime} at which
   * its move began.
   */
  private static final Map<SessionState, Long> HANDED_OFF = new ConcurrentHashMap<>();

  /**
   * How long this server refuses the calls of a session that is moving to another server. The time
   * is limited so that Libra can later cancel the session's remaining statements on this server.
   */
  private static final long REFUSAL_NANOS = TimeUnit.SECONDS.toNanos(30);

  private SessionStates() {}

  private static SessionState state(String user, String session) {
    SessionHolder holder = STATES.isEmpty() ? null : DriverContext.connectSession(user, session);
    return holder == null ? null : STATES.get(holder);
  }

  /**
   * Returns a function that lists what has changed in a session since this call: the user's own
   * settings, the temporary objects, and the global temporary views that the caller sees. Each
   * entry has a kind, such as {@code view}, and a name.
   */
  public static Supplier<List<List<String>>> watchChanges(SparkSession session) {
    Map<List<String>, Object> before = identitiesIn(session);
    return () -> {
      Map<List<String>, Object> now = identitiesIn(session);
      return Stream.concat(before.keySet().stream(), now.keySet().stream())
          .filter(key -> !Objects.equals(before.get(key), now.get(key)))
          .toList();
    };
  }

  private static Map<List<String>, Object> identitiesIn(SparkSession session) {
    Map<List<String>, Object> identities = new HashMap<>();
    new SessionObjects(session).all().forEach((name, it) -> identities.put(name, it.identity()));
    // Table formats add settings of their own, as Iceberg does at its first compaction.
    identities.values().removeIf(it -> it instanceof SettingLayers.Value set && set.isInherited());
    GlobalTempViewsByUser.visibleIn(session)
        .forEach((name, view) -> identities.put(List.of("view", name), view));
    return identities;
  }

  static Optional<SessionState> stateOf(SparkSession session) {
    return STATES.keySet().stream()
        .filter(holder -> holder.session() == session)
        .findAny()
        .map(STATES::get);
  }

  /**
   * Restores the state that a session had on another server, and records its changes from then on.
   * A repeated call does not restore the session again, so Libra can safely retry.
   *
   * @return null if there is no such session
   */
  public static RestoreResult restoreAndTrack(
      SessionMessages.RestoreRequest request, Supplier<String> environment) {
    SessionHolder holder = DriverContext.connectSession(request.user(), request.session());
    if (holder == null) {
      return null;
    }
    STATES
        .keySet()
        .removeIf(known -> known.eventManager().status() instanceof SessionStatus.Closed$);
    HANDED_OFF.keySet().retainAll(STATES.values());
    try {
      return new RestoreResult(
          true,
          STATES.computeIfAbsent(holder, SessionState::new).restoreOnce(request),
          environment.get());
    } catch (RuntimeException error) {
      STATES.remove(holder);
      LOG.error("cannot restore or record the state of a session", error);
      return new RestoreResult(false, List.of(), "");
    }
  }

  /**
   * Returns what has changed in a session. If the request announces a move to another server, this
   * server starts refusing the session's calls.
   *
   * @return null if there is no such session
   */
  public static SessionMessages.Changes changes(SessionMessages.ChangesRequest request) {
    SessionState state = state(request.user(), request.session());
    if (state == null) {
      return null;
    }
    if (Boolean.TRUE.equals(request.movingToOtherServer())) {
      HANDED_OFF.put(state, System.nanoTime());
    } else if (request.movingToOtherServer() != null) {
      HANDED_OFF.remove(state);
    }
    return state.changes(request.lastKnownChange());
  }

  /**
   * Records a request if it creates a view or function, or uploads a file. Another server can then
   * restore that object.
   *
   * @return true if the request must be refused, because its session is moving to another server
   */
  public static boolean recordAndCheckIfMoving(Object message, Caller caller) {
    SessionState state = null;
    if (message instanceof ExecutePlanRequest request) {
      // Fast path for queries, which create no objects: skip the slow lookup of the session.
      if (HANDED_OFF.isEmpty() && !SessionCalls.mayCreate(request.getPlan())) {
        return false;
      }
      state = state(request.getUserContext().getUserId(), request.getSessionId());
      if (state != null) {
        Sender sender = new Sender(caller.name(), caller.isAdmin(), caller.hasReadOnlyToken());
        state.calls().record(request.getPlan(), sender);
      }
    } else if (message instanceof AddArtifactsRequest request) {
      state = state(request.getUserContext().getUserId(), request.getSessionId());
      if (state != null) {
        state.uploads().record(request);
      }
    } else if (message instanceof ConfigRequest request) {
      state = state(request.getUserContext().getUserId(), request.getSessionId());
    } else if (message instanceof ReleaseSessionRequest request) {
      SessionState ended = state(request.getUserContext().getUserId(), request.getSessionId());
      // Delete the uploads of a released session, unless the session is moving to another server.
      if (ended != null && !HANDED_OFF.containsKey(ended)) {
        ended.end();
      }
    }
    Long since = state == null ? null : HANDED_OFF.get(state);
    return since != null && System.nanoTime() - since < REFUSAL_NANOS;
  }
}
