package org.libra.spark.locks;

import java.util.Comparator;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.libra.spark.common.DriverContext;

/**
 * Where table locks and table versions are stored: in the coordinators' registry, in files, or
 * both.
 *
 * @param registry the client of the cluster's lock registry; null if no coordinator has sent a
 *     registry id. Older coordinators never send one
 * @param hasFiles whether locks and versions are kept in files, where older plug-ins expect them
 */
public record LockStorage(LockRegistryClient registry, boolean hasFiles) {
  /**
   * The local property that selects a statement's lock storage: {@code registry:ID} or {@code
   * files:ID}.
   */
  public static final String LOCAL_PROPERTY_KEY = "libra.locks";

  /**
   * The default for requests without a lock storage header: use file locks and also the registry
   * that last polled this server. Such requests come from older coordinators or directly from
   * clients.
   */
  public static final String FILES_AND_LAST_REGISTRY = "last";

  private static final String FILES = "files:";

  /**
   * The client for each registry id. Several clusters can use one Spark server, for example after a
   * cluster is restored from a backup.
   */
  private static final Map<String, LockRegistryClient> REGISTRIES = new ConcurrentHashMap<>();

  private static volatile String ofBatch;

  /** Returns the storage for the current thread. */
  public static LockStorage current() {
    String storage = ofBatch != null ? ofBatch : DriverContext.localProperty(LOCAL_PROPERTY_KEY);
    if (FILES_AND_LAST_REGISTRY.equals(storage)) {
      return new LockStorage(
          REGISTRIES.values().stream()
              .min(Comparator.comparingLong(LockRegistryClient::nanosSinceLastCall))
              .orElse(null),
          true);
    }
    return storage == null
        ? new LockStorage(null, true)
        : new LockStorage(
            registryWithId(storage.substring(storage.indexOf(':') + 1)), storage.startsWith(FILES));
  }

  public static LockRegistryClient registryWithId(String id) {
    return REGISTRIES.computeIfAbsent(id, LockRegistryClient::new);
  }

  /** Sets the storage for all threads of this process. */
  public static void setForProcess(String storage) {
    ofBatch = storage;
  }

  /**
   * Returns whether this storage sees the table versions of all writers. Returns false if this
   * storage uses only files, but other statements on this server use a registry.
   */
  public boolean hasVersionsOfAllWriters() {
    return registry != null || REGISTRIES.isEmpty();
  }
}
