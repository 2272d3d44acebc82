package org.libra.spark.locks;

import java.util.Comparator;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.libra.spark.common.DriverContext;

/**
 * Says where a statement or a batch keeps the locks and versions of tables.
 *
 * @param registry the client of the cluster's lock registry; null if no coordinator has named a
 *     registry. Coordinators of older releases never name one
 * @param hasFiles whether locks and versions are kept in files, where older plug-ins expect them
 */
public record LockStorage(LockRegistryClient registry, boolean hasFiles) {
  /**
   * The local property that has the storage of a statement: {@code registry:ID} or {@code
   * files:ID}.
   */
  public static final String LOCAL_PROPERTY_KEY = "libra.locks";

  /**
   * The fallback for a request without a lock storage header, which comes from an older coordinator
   * or directly from a client. Such a request uses both lock files and the registry that polled
   * this server most recently.
   */
  public static final String FILES_AND_LAST_REGISTRY = "last";

  private static final String FILES = "files:";

  /**
   * The client for each registry id. Several clusters can use one Spark server, for example after a
   * restore.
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
   * Returns whether this storage sees the table versions of all writers. It does not if it uses
   * only files while other statements on this server use a registry.
   */
  public boolean hasVersionsOfAllWriters() {
    return registry != null || REGISTRIES.isEmpty();
  }
}
