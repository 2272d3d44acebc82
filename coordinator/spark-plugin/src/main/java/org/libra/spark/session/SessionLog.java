package org.libra.spark.session;

import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Iterator;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.stream.Stream;
import org.libra.spark.protocol.Json;

/**
 * The changes made to a session since it was opened, in order. Replaying them in a new session
 * recreates this session's state.
 *
 * <p>An entry is kept as long as the state depends on it. For example, a DataFrame view keeps using
 * the objects that existed when it was created. So the log keeps their entries, even after those
 * objects are replaced.
 */
final class SessionLog {
  /** The {@code kind} of an entry that marks an object as not restorable on another server. */
  static final String LOST = "lost";

  /** The {@code kind} of the entry that says that the session has cached data on this server. */
  static final String CACHE = "cache";

  /** Kinds of session state that can affect any request, even one that does not mention them. */
  private static final Set<String> AMBIENT = Set.of("setting", "schema", "path");

  /**
   * One change of an object.
   *
   * @param number the sequence number of the change
   * @param kind the kind of object, such as {@code view}
   * @param value the object's new definition; empty if the object was removed
   * @param call the recorded request that created the object; null if the object can be restored
   *     from its definition alone
   */
  record Entry(long number, String kind, String name, String value, Call call) {
    String object() {
      return kind + " " + name;
    }

    private boolean mentions(Entry other) {
      return AMBIENT.contains(other.kind)
          || call.text.contains(other.name.toLowerCase(Locale.ROOT));
    }
  }

  /**
   * The dependencies of a recorded request.
   *
   * @param text the request's text in lower case, which is searched for the names of other objects
   * @param readsPredecessor whether the request redefines a view in terms of the view's previous
   *     definition
   */
  record Call(String text, boolean readsPredecessor) {}

  private final List<Entry> entries = new ArrayList<>();
  private long last;

  /**
   * Creates a log from existing entries. {@code last} is the sequence number of the latest change.
   */
  SessionLog(long last, Collection<Entry> entries) {
    this.last = last;
    this.entries.addAll(entries);
  }

  List<Entry> entries() {
    return entries;
  }

  /** Returns the sequence number of the session's latest change. */
  long last() {
    return last;
  }

  void add(String kind, String name, String value, Call call) {
    last++;
    entries.add(new Entry(last, kind, name, value, call));
    removeUnused();
  }

  /**
   * Records why an object cannot be restored on another server. If {@code why} is null, marks the
   * object as restorable again.
   */
  void setLoss(String what, String why) {
    set(LOST, what, why == null ? "" : Json.write(why));
  }

  void setHasCache(boolean hasCache) {
    set(CACHE, "cached data", hasCache ? "true" : "");
  }

  /** Adds an entry, unless the object has this value already. */
  private void set(String kind, String name, String value) {
    Stream<Entry> known =
        entries.stream().filter(entry -> entry.kind.equals(kind) && entry.name.equals(name));
    if (!known.reduce((first, next) -> next).map(Entry::value).orElse("").equals(value)) {
      add(kind, name, value, null);
    }
  }

  private void removeUnused() {
    Set<Entry> used = new HashSet<>();
    Map<String, Entry> next = new HashMap<>();
    List<Entry> calls = new ArrayList<>();
    for (int i = entries.size() - 1; i >= 0; i--) {
      Entry entry = entries.get(i);
      Entry later = next.get(entry.object());
      boolean canBeNeeded = !entry.kind.equals(LOST) && !entry.kind.equals(CACHE);
      if (later == null || (canBeNeeded && isNeeded(entry, later, calls))) {
        used.add(entry);
        next.put(entry.object(), entry);
        if (entry.call != null) {
          calls.add(entry);
        }
      }
    }
    entries.retainAll(used);
    removeNeedlessRemovals();
  }

  /**
   * Returns whether a replay still needs {@code entry}, although {@code later} has replaced it.
   * That is so if {@code later} builds on the old definition, or if a request before {@code later}
   * may have used the old definition.
   */
  private boolean isNeeded(Entry entry, Entry later, List<Entry> calls) {
    return (later.call != null && later.call.readsPredecessor)
        || calls.stream().anyMatch(call -> call.number < later.number && depends(call, entry));
  }

  /**
   * Drops a removal entry if no earlier entry creates its object. Keeps removals of settings, the
   * current schema and the search path, because a new session may start with values for them.
   */
  private void removeNeedlessRemovals() {
    Set<String> present = new HashSet<>();
    for (Iterator<Entry> all = entries.iterator(); all.hasNext(); ) {
      Entry entry = all.next();
      if (!entry.value.isEmpty()) {
        present.add(entry.object());
      } else if (!present.remove(entry.object()) && !AMBIENT.contains(entry.kind)) {
        all.remove();
      }
    }
  }

  /**
   * Returns whether a recorded request may depend on the given object. A request that mentions any
   * other session object counts too, because that object may in turn use the given one.
   */
  private boolean depends(Entry call, Entry object) {
    return call.mentions(object)
        || call.call.readsPredecessor
        || entries.stream()
            .filter(entry -> !AMBIENT.contains(entry.kind) && !entry.object().equals(call.object()))
            .anyMatch(call::mentions);
  }
}
