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
 * What has changed a session since it was opened, in order. Applied to a new session, it gives an
 * equal one.
 *
 * <p>An entry stays as long as the session's state depends on it. A DataFrame's view depends on
 * what was there when it was created: its entry is the call that created it, and Spark resolves
 * names in that call at once.
 */
final class SessionLog {
  /** The kind of an entry that names what a session loses with its server. */
  static final String LOST = "lost";

  /** The objects that each later call can depend on, although it does not name them. */
  private static final Set<String> AMBIENT = Set.of("setting", "schema", "path");

  /**
   * One change of an object.
   *
   * @param number rises with each change
   * @param kind the kind of object, such as {@code view}
   * @param value its new definition; empty if it was removed
   * @param call the call that created the object. Null if Spark resolves the names in the
   *     definition only when the object is used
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
   * What a call depends on.
   *
   * @param text all names that the call may contain, in lower case
   * @param readsPredecessor whether the call has created a view from the view that it replaced
   */
  record Call(String text, boolean readsPredecessor) {}

  private final List<Entry> entries = new ArrayList<>();
  private long last;

  /** Continues a log that another server has begun. */
  SessionLog(long last, Collection<Entry> entries) {
    this.last = last;
    this.entries.addAll(entries);
  }

  List<Entry> entries() {
    return entries;
  }

  /** The number of the last change. */
  long last() {
    return last;
  }

  void add(String kind, String name, String value, Call call) {
    last++;
    entries.add(new Entry(last, kind, name, value, call));
    removeUnused();
  }

  /** Notes why something cannot be restored; null if it can, or no longer exists. */
  void setLoss(String what, String why) {
    String value = why == null ? "" : Json.write(why);
    Stream<Entry> known =
        entries.stream().filter(entry -> entry.kind.equals(LOST) && entry.name.equals(what));
    if (!known.reduce((first, next) -> next).map(Entry::value).orElse("").equals(value)) {
      add(LOST, what, value, null);
    }
  }

  private void removeUnused() {
    Set<Entry> used = new HashSet<>();
    Map<String, Entry> next = new HashMap<>();
    List<Entry> calls = new ArrayList<>();
    for (int i = entries.size() - 1; i >= 0; i--) {
      Entry entry = entries.get(i);
      Entry later = next.get(entry.object());
      boolean canBeNeeded = !entry.kind.equals(LOST);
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
   * Whether one of the calls needs an entry that {@code later} has replaced. {@code later} itself
   * can be that call.
   */
  private boolean isNeeded(Entry entry, Entry later, List<Entry> calls) {
    return (later.call != null && later.call.readsPredecessor)
        || calls.stream().anyMatch(call -> call.number < later.number && depends(call, entry));
  }

  /**
   * Nothing has to be removed that no earlier entry creates. But settings and the schema exist in a
   * new session too.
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
   * Whether the call needs an object as it was then. What it names can itself refer to others by
   * name.
   */
  private boolean depends(Entry call, Entry object) {
    return call.mentions(object)
        || call.call.readsPredecessor
        || entries.stream()
            .filter(entry -> !AMBIENT.contains(entry.kind) && !entry.object().equals(call.object()))
            .anyMatch(call::mentions);
  }
}
