package org.libra.spark.registry;

import java.io.IOException;
import java.util.Comparator;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.libra.spark.common.DriverContext;

/**
 * Selects the registry that has the table locks and directory versions of a statement. Several
 * clusters can use one Spark server, for example after a cluster is restored from a backup.
 *
 * <p>Each statement from Libra names its registry. A client that bypasses Libra names none. If this
 * process shares its tables, such a client uses the registry that polled last, and cannot write
 * before the first poll. It also uses that registry if the cluster caches file lists. Otherwise it
 * takes locks only in this process.
 */
public final class LockRegistries {
  /** The local property with the id of a statement's registry. */
  public static final String ID_PROPERTY = "libra.registry";

  public static final LockRegistries OF_PROCESS = new LockRegistries();

  private final Map<String, LockRegistryClient> clients = new ConcurrentHashMap<>();
  private volatile boolean isRequired;
  private volatile boolean hasUnregisteredWrites;

  LockRegistries() {}

  /** Makes all statements use a registry, because others rely on their locks and versions. */
  public void requireForAllStatements() {
    isRequired = true;
  }

  /** Returns the client of a registry, and creates it on first use. */
  public LockRegistryClient withId(String id) {
    return clients.computeIfAbsent(id, LockRegistryClient::new);
  }

  /** Returns the registry of the current thread, or null if it has none. */
  public LockRegistryClient current() {
    String id = DriverContext.localProperty(ID_PROPERTY);
    if (id != null) {
      return withId(id);
    }
    long now = System.nanoTime();
    return clients.values().stream()
        .min(Comparator.comparingLong(it -> now - it.lastPollNanos()))
        .filter(it -> isRequired || it.knowsAllWriters())
        .orElse(null);
  }

  /**
   * Like {@link #current}, for a thread that is about to change a table.
   *
   * @throws IOException if the write needs a registry, and there is none yet
   */
  public LockRegistryClient forWrite() throws IOException {
    LockRegistryClient registry = current();
    if (registry == null) {
      if (isRequired) {
        throw new IOException(
            "this Spark server cannot lock its shared tables, because no coordinator of Libra has"
                + " contacted it. Send the statement through Libra, or add this server to the"
                + " cluster");
      }
      hasUnregisteredWrites = true;
    }
    return registry;
  }

  /** Returns whether a write has run that other servers and batches could not see. */
  public boolean hasUnregisteredWrites() {
    return hasUnregisteredWrites;
  }
}
