package org.libra.spark.locks;

import java.util.Comparator;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.libra.spark.common.DriverContext;

/**
 * Says where a statement or a batch keeps the locks and versions of tables.
 *
 * @param registry null if no cluster has named one, as coordinators of an older release do not
 * @param hasFiles whether they are also kept in files, where older plug-ins look for them
 */
public record LockStorage(LockRegistryClient registry, boolean hasFiles) {
  /**
   * The local property that has the storage of a statement: {@code registry:ID} or {@code
   * files:ID}.
   */
  public static final String LOCAL_PROPERTY_KEY = "libra.locks";

  /**
   * The storage of a request that names none, because it comes from an older coordinator or
   * directly from a client: files, and the registry that has last called this server.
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
   * Returns false if other writers may keep their versions in a registry that this storage lacks.
   */
  public boolean hasVersionsOfAllWriters() {
    return registry != null || REGISTRIES.isEmpty();
  }
}
