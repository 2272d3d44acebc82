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
import org.libra.spark.grants.Caller;
import org.libra.spark.protocol.Definitions.RecordedCall;
import org.libra.spark.protocol.Definitions.Upload;
import org.libra.spark.protocol.Json;
import org.libra.spark.protocol.SessionMessages;
import org.libra.spark.protocol.SessionMessages.NotRestored;
import org.libra.spark.session.SessionObjects.Found;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** The state of one session, as a log of the changes that distinguish it from a new session. */
final class SessionState {
  private static final Logger LOG = LoggerFactory.getLogger(SessionState.class);

  private final SessionHolder holder;
  private final SessionObjects objects;
  private final SessionCalls calls;
  private final SessionUploads uploads;
  private final SessionSecrets secrets;
  private SessionLog log = new SessionLog(0, List.of());

  /** The result of {@link #restore}; null until it has run. */
  private List<NotRestored> notRestored;

  /**
   * The session's objects when it was last inspected. New changes are found by comparing with them.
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
    // Empty the log, so that a second call does not remove the references of other sessions.
    log = new SessionLog(log.last(), List.of());
  }

  SessionCalls calls() {
    return calls;
  }

  SessionUploads uploads() {
    return uploads;
  }

  /** Like {@link #restore}, but a repeated call only returns the answer of the first one. */
  synchronized List<NotRestored> restoreOnce(SessionMessages.Open request) {
    if (notRestored == null) {
      notRestored = restore(request);
    }
    return notRestored;
  }

  /**
   * Applies the entries of another server's log, and continues that log. Returns what could not be
   * restored.
   */
  private List<NotRestored> restore(SessionMessages.Open request) {
    List<NotRestored> failed = new ArrayList<>();
    List<SessionLog.Entry> entries = new ArrayList<>();
    for (SessionMessages.Entry message : request.entries()) {
      try {
        SessionLog.Entry entry = entry(message);
        if (entry.kind().equals(SessionLog.LOST)) {
          failed.add(new NotRestored(entry.name(), Json.read(entry.value(), String.class)));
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
      // Spark has already copied the views and functions of a clone. They are skipped, because a
      // repeated call would read those copies.
      Set<List<String>> copied = request.isClone() ? objects.all().keySet() : Set.of();
      Predicate<SessionLog.Entry> isMissing =
          entry -> !(canBeCall(entry.kind()) && copied.contains(key(entry)));
      CurrentUserContext.CURRENT_USER().set(Objects.requireNonNullElse(request.actAs(), ""));
      Caller.set(Caller.SESSION_RESTORER);
      try {
        holder.withSession(
            session -> {
              entries.stream().filter(isMissing).forEach(entry -> restore(entry, errors));
              return null;
            });
      } finally {
        Caller.set(null);
        CurrentUserContext.CURRENT_USER().remove();
      }
    }
    log = new SessionLog(request.last(), entries);
    errors.forEach(
        (object, error) -> {
          fail(object.get(0) + " " + object.get(1), error, failed);
          if (canBeCall(object.get(0))) {
            // Record the object as removed, so that the next move does not report it again.
            log.add(object.get(0), object.get(1), "", null);
          }
        });
    known = objects.all();
    return failed;
  }

  private static List<String> key(SessionLog.Entry entry) {
    return List.of(entry.kind(), entry.name());
  }

  private static boolean canBeCall(String kind) {
    return kind.equals("view") || kind.equals("function");
  }

  /**
   * Restores one entry. Its error does not count if a later entry replaces it. An object that needs
   * the failed entry differs from the lost one, so it gets an error of its own.
   */
  private void restore(SessionLog.Entry entry, Map<List<String>, Exception> errors) {
    try {
      if (entry.kind().equals(SessionUploads.KIND)) {
        uploads.restore(entry.name(), Json.read(entry.value(), Upload.class));
      } else if (entry.call() == null || entry.value().isEmpty()) {
        objects.put(entry.kind(), entry.name(), entry.value());
      } else {
        repeat(entry);
      }
      errors.remove(key(entry));
    } catch (Exception error) {
      errors.put(key(entry), error);
      if (canBeCall(entry.kind())) {
        // Drop the object, so that neither an earlier version nor a wrong one stays under this
        // name.
        objects.drop(entry.kind(), entry.name());
      }
    }
  }

  private void repeat(SessionLog.Entry entry) throws Exception {
    RecordedCall call = Json.read(entry.value(), RecordedCall.class);
    // An earlier object of this name may have been restored only for other calls. It must go before
    // this one is created.
    if (call.sql() != null || (call.fingerprint() != null && !entry.call().readsPredecessor())) {
      objects.drop(entry.kind(), entry.name());
    }
    calls.repeat(call);
    objects.compare(entry.kind(), entry.name(), call.fingerprint());
  }

  private static void fail(String what, Exception error, List<NotRestored> failed) {
    LOG.warn("cannot restore {}", what, error);
    failed.add(new NotRestored(what, String.valueOf(error.getMessage())));
  }

  /**
   * Adds to the log what has changed. Returns the part of the log after the entry {@code since}.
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
      // Record a removal, so that a move does not restore an earlier object of this name.
      remove(kind, name, "only Spark has its definition");
      return;
    }
    SessionLog.Call dependencies = null;
    if (definition == null) {
      try {
        definition = Json.write(new RecordedCall(call.sql(), call.command(), found.fingerprint()));
      } catch (RuntimeException error) {
        LOG.warn("cannot take the fingerprint of {} {}", kind, name, error);
        remove(kind, name, "another server could not tell whether it has the same one");
        return;
      }
      dependencies = SessionCalls.dependencies(name, definition);
    }
    log.setLoss(kind + " " + name, null);
    log.add(kind, name, definition, dependencies);
  }

  /**
   * Records that an object was removed.
   *
   * @param loss why its replacement cannot be restored; null if there is no replacement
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
          "it may contain a secret, and the key for it cannot be stored: " + error.getMessage();
      return new SessionMessages.Entry(
          entry.number(), SessionLog.LOST, entry.object(), Json.write(reason), false);
    }
  }

  private SessionLog.Entry entry(SessionMessages.Entry message)
      throws IOException, GeneralSecurityException {
    String value = secrets.reveal(message.value());
    SessionLog.Call call = message.call() ? SessionCalls.dependencies(message.name(), value) : null;
    return new SessionLog.Entry(message.number(), message.kind(), message.name(), value, call);
  }
}
