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
public record LockPlace(RegistryClient registry, boolean hasFiles) {
  /**
   * The local property that has the place of a statement: {@code registry:ID} or {@code files:ID}.
   */
  public static final String PROPERTY = "libra.locks";

  /**
   * The place of a request that names none, because it comes from an older coordinator or directly
   * from a client: files, and the registry that has last called this server.
   */
  public static final String LAST_CLUSTER = "last";

  private static final String FILES = "files:";

  /**
   * The client for each registry id. Several clusters can use one Spark server, for example after a
   * restore.
   */
  private static final Map<String, RegistryClient> REGISTRIES = new ConcurrentHashMap<>();

  private static volatile String ofBatch;

  /** Returns the place for the current thread. */
  public static LockPlace current() {
    String place = ofBatch != null ? ofBatch : DriverContext.localProperty(PROPERTY);
    if (LAST_CLUSTER.equals(place)) {
      return new LockPlace(
          REGISTRIES.values().stream()
              .min(Comparator.comparingLong(RegistryClient::nanosSinceLastCall))
              .orElse(null),
          true);
    }
    return place == null
        ? new LockPlace(null, true)
        : new LockPlace(
            registryWithId(place.substring(place.indexOf(':') + 1)), place.startsWith(FILES));
  }

  public static RegistryClient registryWithId(String id) {
    return REGISTRIES.computeIfAbsent(id, RegistryClient::new);
  }

  /** Sets the place for all threads of this process. */
  public static void setForBatch(String place) {
    ofBatch = place;
  }

  /** Returns false if other writers may keep their versions in a registry that this place lacks. */
  public boolean seesAllWriters() {
    return registry != null || REGISTRIES.isEmpty();
  }
}
