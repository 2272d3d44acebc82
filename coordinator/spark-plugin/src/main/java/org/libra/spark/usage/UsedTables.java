package org.libra.spark.usage;

import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import org.libra.spark.protocol.OperationsReport.LifecycleChange;
import org.libra.spark.protocol.OperationsReport.LifecycleChange.Kind;

/**
 * What a plan, an operation or a batch has done to tables and views. This class is not thread-safe.
 */
public final class UsedTables {
  private final Set<String> reads = new TreeSet<>();
  private final Set<String> writes = new TreeSet<>();
  private final Map<String, LifecycleChange> changes = new TreeMap<>();

  /** Adds a table that is read. */
  public void read(String table) {
    reads.add(table);
  }

  /** Adds a table that is written. {@code kind} is null if only its rows change. */
  public UsedTables write(String table, Kind kind) {
    addWrite(table, kind == null ? null : new LifecycleChange(table, kind, ""));
    return this;
  }

  /** Adds both names of a renamed table. */
  public void rename(String from, String to) {
    write(from, Kind.DROP);
    addWrite(to, new LifecycleChange(to, Kind.RENAME, from));
  }

  /**
   * Adds the tables of a later plan, and returns whether anything has changed.
   *
   * @param limit the maximum number of read tables, and of written ones
   */
  public boolean addAll(UsedTables later, int limit) {
    boolean hasChanged = false;
    for (String table : later.reads) {
      hasChanged |= reads.size() < limit && reads.add(table);
    }
    for (String table : later.writes) {
      if (writes.size() < limit || writes.contains(table)) {
        hasChanged |= addWrite(table, later.changes.get(table));
      }
    }
    return hasChanged;
  }

  private boolean addWrite(String table, LifecycleChange change) {
    LifecycleChange before = changes.get(table);
    // A later write or ALTER keeps the earlier change, so a new table stays new. The exception is
    // DROP: any later write shows that the table exists.
    boolean isMinor = change == null || change.kind() == Kind.ALTER;
    LifecycleChange after =
        isMinor && before != null && before.kind() != Kind.DROP ? before : change;
    changes.compute(table, (name, known) -> after);
    return writes.add(table) || !Objects.equals(before, after);
  }

  /** Returns the names of the tables that are read, directly or through views. */
  public List<String> reads() {
    return List.copyOf(reads);
  }

  /** Returns the names of the tables that are written, altered, created or dropped. */
  public List<String> writes() {
    return List.copyOf(writes);
  }

  /** Returns at most one change for each written table. */
  public List<LifecycleChange> lifecycleChanges() {
    return List.copyOf(changes.values());
  }
}
