package org.libra.spark.locks;

import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.List;
import java.util.NavigableMap;
import java.util.TreeMap;
import org.libra.spark.protocol.LockMessages.RegistryResponse;

/**
 * A local copy of the folder versions in Libra's registry. A folder gets a new version with each
 * write, which tells readers that their cached file lists are stale. Folder names end with a slash.
 */
public final class FolderVersions {
  /**
   * A version of a folder.
   *
   * @param learnedAt the {@link System#nanoTime} at which this process first heard of it
   */
  public record Version(String registryId, long number, long learnedAt) {}

  private final NavigableMap<String, Version> folders = new TreeMap<>();

  /** The default version, used for folders that have no entry in {@link #folders}. */
  private Version floor;

  private List<String> changing = List.of();
  private long latest;

  FolderVersions(String registryId) {
    floor = new Version(registryId, 0, System.nanoTime());
  }

  long latest() {
    return latest;
  }

  void update(RegistryResponse answer) {
    long now = System.nanoTime();
    long known = latest;
    answer
        .versions()
        .forEach(
            (folder, number) -> {
              if (number > known) {
                folders.put(folder, new Version(floor.registryId(), number, now));
                latest = Math.max(latest, number);
              }
            });
    if (answer.versionFloor() > floor.number()) {
      floor = new Version(floor.registryId(), answer.versionFloor(), now);
      folders.values().removeIf(version -> version.number() <= floor.number());
    }
    changing = answer.changing();
  }

  /**
   * Returns the newest version among this folder, its ancestors and its descendants. Returns null
   * while a write is changing any of them.
   */
  Version of(String folder) {
    if (changing.stream().anyMatch(it -> it.startsWith(folder) || folder.startsWith(it))) {
      return null;
    }
    List<Version> all =
        new ArrayList<>(folders.subMap(folder, folder + Character.MAX_VALUE).values());
    for (int end = folder.indexOf('/'); end >= 0; end = folder.indexOf('/', end + 1)) {
      all.add(folders.getOrDefault(folder.substring(0, end + 1), floor));
    }
    return Collections.max(all, Comparator.comparingLong(Version::number));
  }
}
