package org.libra.spark.session;

import java.io.IOException;
import java.security.GeneralSecurityException;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.function.Predicate;
import org.apache.spark.sql.catalyst.CurrentUserContext;
import org.apache.spark.sql.connect.service.SessionHolder;
import org.libra.spark.protocol.Json;
import org.libra.spark.protocol.SessionMessages;
import org.libra.spark.protocol.SessionMessages.RestoreFailure;
import org.libra.spark.protocol.SessionObjectFormats.RecordedCall;
import org.libra.spark.protocol.SessionObjectFormats.Sender;
import org.libra.spark.protocol.SessionObjectFormats.Upload;
import org.libra.spark.request.Caller;
import org.libra.spark.session.SessionObjects.Found;
import org.libra.spark.session.settings.SettingLayers;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Tracks and restores the state of one session. The state is a log of changes since the session's
 * creation.
 */
final class SessionState {
  private static final Logger LOG = LoggerFactory.getLogger(SessionState.class);
  private static final List<String> SCHEMA = List.of("schema", "");
  private static final String VIEW_PREFIX = "view ";

  private final SessionHolder holder;
  private final SessionObjects objects;
  private final SessionCalls calls;
  private final SessionUploads uploads;
  private final SessionSecrets secrets;
  private final SessionCaches caches = new SessionCaches();
  private SessionLog log = new SessionLog(0, List.of());

  /** The result of {@link #restore}; null until it has run. */
  private List<RestoreFailure> notRestored;

  /**
   * The previous snapshot of the session's objects. {@link #changes} compares the current objects
   * with it.
   */
  private Map<List<String>, Found> known = Map.of();

  SessionState(SessionHolder holder) {
    this.holder = holder;
    objects = new SessionObjects(holder.session());
    calls = new SessionCalls(holder);
    uploads = new SessionUploads(holder);
    secrets = new SessionSecrets(holder);
  }

  /** Deletes the uploads of a closed session. */
  synchronized void end() {
    uploads.delete(log);
    // Clear the log, so that a second call of end() does nothing. Otherwise it could delete uploads
    // that a cloned session still uses.
    log = new SessionLog(log.last(), List.of());
  }

  SessionCalls calls() {
    return calls;
  }

  SessionCaches caches() {
    return caches;
  }

  SessionUploads uploads() {
    return uploads;
  }

  /**
   * Restores the session on the first call, and returns the objects that could not be restored.
   * Later calls only return the same result.
   */
  synchronized List<RestoreFailure> restoreOnce(SessionMessages.RestoreRequest request) {
    SettingLayers.open(holder, request.settings());
    if (notRestored == null) {
      notRestored = restore(request);
      SharedCode.join(holder.session());
    }
    return notRestored;
  }

  /**
   * Applies the entries of another server's log, and continues that log. Returns what could not be
   * restored.
   */
  private List<RestoreFailure> restore(SessionMessages.RestoreRequest request) {
    // Delta changes settings when Spark builds the analyzer. Later that would count as a change of
    // the session, and its lost writes would not run again.
    holder.session().sessionState().analyzer();
    List<RestoreFailure> failed = new ArrayList<>();
    List<SessionLog.Entry> entries = new ArrayList<>();
    for (SessionMessages.Entry message : request.entries()) {
      try {
        SessionLog.Entry entry = entry(message);
        if (entry.kind().equals(SessionLog.LOST)) {
          failed.add(new RestoreFailure(entry.name(), Json.read(entry.value(), String.class)));
          continue;
        }
        if (entry.kind().equals(SessionUploads.KIND) && request.isClone()) {
          uploads.share(Json.read(entry.value(), Upload.class));
        }
        entries.add(entry);
      } catch (IOException | GeneralSecurityException error) {
        fail(message.kind() + " " + message.name(), error, failed);
      }
    }
    // The error of each object that could not be restored, by kind and name.
    Map<List<String>, Exception> errors = new LinkedHashMap<>();
    if (!entries.isEmpty()) {
      // A cloned session already has the views and functions of the original, so do not replay
      // them. If a view builds on its own earlier definition, a replay would apply its query twice.
      Set<List<String>> copied = request.isClone() ? objects.all().keySet() : Set.of();
      Predicate<SessionLog.Entry> isMissing =
          entry -> !(canBeCall(entry.kind()) && copied.contains(key(entry)));
      CurrentUserContext.CURRENT_USER().set(request.objectOwner());
      Caller.setCurrent(Caller.SESSION_RESTORER);
      try {
        holder.withSession(
            session -> {
              entries.stream()
                  .filter(isMissing)
                  .forEach(entry -> restore(entry, request.objectOwner(), errors));
              return null;
            });
      } finally {
        Caller.setCurrent(null);
        CurrentUserContext.CURRENT_USER().remove();
      }
    }
    log = new SessionLog(request.lastChangeNumber(), entries);
    errors.forEach(
        (object, error) -> {
          fail(object.get(0) + " " + object.get(1), error, failed);
          if (canBeCall(object.get(0))) {
            // The object could not be restored. Log it as removed, so that the next failover does
            // not report the same error again.
            log.add(object.get(0), object.get(1), "", null);
          }
        });
    known = objects.all();
    if (errors.containsKey(SCHEMA)) {
      // The next report must replace the schema in the log, even if the user stays in the default.
      known.remove(SCHEMA);
    }
    // These are not in `known`, so the next report adds them to the log.
    failed.stream()
        .filter(failure -> failure.objectName().startsWith(VIEW_PREFIX))
        .forEach(
            failure -> objects.setLost(failure.objectName().substring(VIEW_PREFIX.length()), true));
    return failed;
  }

  private static List<String> key(SessionLog.Entry entry) {
    return List.of(entry.kind(), entry.name());
  }

  private static boolean canBeCall(String kind) {
    return kind.equals("view") || kind.equals("function");
  }

  /**
   * Restores one log entry. A failure is put into {@code errors}; a success clears an earlier
   * failure of the same object.
   */
  private void restore(SessionLog.Entry entry, String owner, Map<List<String>, Exception> errors) {
    if (entry.kind().equals(SessionLog.CACHE)) {
      // Cached data stays on its server. The next report removes this entry.
      return;
    }
    try {
      if (entry.kind().equals(SessionUploads.KIND)) {
        uploads.restore(entry.name(), Json.read(entry.value(), Upload.class));
      } else if (entry.call() == null || entry.value().isEmpty()) {
        objects.put(entry.kind(), entry.name(), entry.value());
      } else {
        repeat(entry, owner);
      }
      errors.remove(key(entry));
    } catch (Exception error) {
      errors.put(key(entry), error);
      if (canBeCall(entry.kind())) {
        // Drop the object that failed to restore, so that users get an error instead of an outdated
        // or wrong definition.
        objects.drop(entry.kind(), entry.name());
      }
    }
  }

  private void repeat(SessionLog.Entry entry, String owner) throws Exception {
    RecordedCall call = Json.read(entry.value(), RecordedCall.class);
    // The replay may already have restored an older object of this name. Drop the older object
    // first, unless the new definition may read from it.
    if (call.fingerprint() == null ? call.sql() != null : !entry.call().readsPredecessor()) {
      objects.drop(entry.kind(), entry.name());
    }
    Sender sender = Objects.requireNonNullElse(call.sender(), new Sender(owner, true, false));
    Replays.run(sender, () -> calls.repeat(call));
    objects.compare(entry.kind(), entry.name(), call.fingerprint());
  }

  private static void fail(String what, Exception error, List<RestoreFailure> failed) {
    LOG.warn("cannot restore {}", what, error);
    failed.add(new RestoreFailure(what, String.valueOf(error.getMessage())));
  }

  /**
   * Appends the session's latest changes to the log, and returns the entries with a sequence number
   * above {@code since}.
   */
  synchronized SessionMessages.Changes changes(long since) {
    uploads.save(log);
    Map<List<String>, Found> present = objects.all();
    Map<List<String>, Found> before = known;
    before.keySet().stream()
        .filter(object -> !present.containsKey(object))
        .forEach(object -> remove(object.get(0), object.get(1), null));
    present.forEach(
        (object, found) -> {
          Found earlier = before.get(object);
          if (earlier == null || !earlier.identity().equals(found.identity())) {
            describe(object.get(0), object.get(1), found);
          }
        });
    calls.addLosses(log);
    log.setHasCache(caches.hasAnyIn(holder.session().sharedState().cacheManager()));
    known = present;
    List<Long> kept = new ArrayList<>();
    List<SessionMessages.Entry> added = new ArrayList<>();
    for (SessionLog.Entry entry : log.entries()) {
      if (entry.number() <= since) {
        kept.add(entry.number());
      } else {
        added.add(message(entry));
      }
    }
    return new SessionMessages.Changes(log.last(), kept, added);
  }

  private void describe(String kind, String name, Found found) {
    String definition = found.definition().get();
    RecordedCall call = calls.take(kind, name);
    if (definition == null && call == null) {
      // The object cannot be restored. Log it as removed, so that a failover does not bring back an
      // older definition.
      remove(kind, name, "only Spark has its definition");
      return;
    }
    SessionLog.Call dependencies = null;
    if (definition == null) {
      try {
        definition =
            Json.write(
                new RecordedCall(call.sql(), call.command(), found.fingerprint(), call.sender()));
      } catch (RuntimeException error) {
        LOG.warn("cannot take the fingerprint of {} {}", kind, name, error);
        remove(kind, name, "Libra could not take its fingerprint to verify a restored copy");
        return;
      }
      dependencies = SessionCalls.dependencies(name, definition);
    }
    log.setLoss(kind + " " + name, null);
    log.add(kind, name, definition, dependencies);
  }

  /**
   * Logs the removal of an object.
   *
   * @param loss null if the object was dropped; otherwise the reason why its new definition cannot
   *     be restored
   */
  private void remove(String kind, String name, String loss) {
    log.add(kind, name, "", null);
    log.setLoss(kind + " " + name, loss);
  }

  private SessionMessages.Entry message(SessionLog.Entry entry) {
    try {
      return new SessionMessages.Entry(
          entry.number(), entry.kind(), entry.name(), secrets.hide(entry), entry.call() != null);
    } catch (IOException | GeneralSecurityException error) {
      LOG.warn("cannot encrypt {}", entry.object(), error);
      String reason =
          "it may contain a secret, and the encryption key cannot be stored: " + error.getMessage();
      return new SessionMessages.Entry(
          entry.number(), SessionLog.LOST, entry.object(), Json.write(reason), false);
    }
  }

  private SessionLog.Entry entry(SessionMessages.Entry message)
      throws IOException, GeneralSecurityException {
    String value = secrets.reveal(message.value());
    SessionLog.Call call =
        message.holdsRecordedCall() ? SessionCalls.dependencies(message.name(), value) : null;
    return new SessionLog.Entry(message.number(), message.kind(), message.name(), value, call);
  }
}
