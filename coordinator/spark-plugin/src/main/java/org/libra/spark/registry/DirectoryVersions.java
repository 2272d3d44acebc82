package org.libra.spark.registry;

import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.TreeMap;
import org.libra.spark.protocol.LockMessages.RegistryResponse;

/**
 * A local copy of the directory versions in Libra's registry. A directory gets a new version with
 * each write, which tells readers that their cached file lists are stale. Directory names end with
 * a slash.
 */
public final class DirectoryVersions {
  /**
   * A version of a directory.
   *
   * @param learnedAt the {@link System#nanoTime} at which this process first heard of it
   */
  public record Version(String registryId, long number, long learnedAt) {}

  private final NavigableMap<String, Version> directories = new TreeMap<>();

  /** The default version, used for directories that have no entry in {@link #directories}. */
  private Version floor;

  private List<String> changing = List.of();
  private long latest;
  private long latestLearnedAt = System.nanoTime();
  private long listingEpoch;
  private long lastNewsAt = System.nanoTime();
  private long epochLearnedAt;

  DirectoryVersions(String registryId) {
    floor = new Version(registryId, 0, System.nanoTime());
  }

  long latest() {
    return latest;
  }

  void update(RegistryResponse answer) {
    long now = System.nanoTime();
    long known = latest;
    List<Object> before = List.of(latest, floor, changing, listingEpoch);
    answer
        .versions()
        .forEach(
            (directory, number) -> {
              if (number > known) {
                directories.put(directory, new Version(floor.registryId(), number, now));
                latest = Math.max(latest, number);
                latestLearnedAt = now;
              }
            });
    if (answer.versionFloor() > floor.number()) {
      floor = new Version(floor.registryId(), answer.versionFloor(), now);
      directories.values().removeIf(version -> version.number() <= floor.number());
    }
    changing = answer.changing();
    if (answer.listingEpoch() != listingEpoch) {
      listingEpoch = answer.listingEpoch();
      epochLearnedAt = now;
    }
    if (!before.equals(List.of(latest, floor, changing, listingEpoch))) {
      lastNewsAt = System.nanoTime();
    }
  }

  /** Returns the {@link System#nanoTime} of the last update that has changed anything. */
  long lastNewsAt() {
    return lastNewsAt;
  }

  List<String> changing() {
    return changing;
  }

  /**
   * Returns the directories of whose version this process has heard since a {@link
   * System#nanoTime}. The empty name stands for all directories.
   */
  List<String> learnedSince(long time) {
    if (floor.number() > 0 && floor.learnedAt() - time >= 0) {
      return List.of("");
    }
    return latestLearnedAt - time < 0
        ? List.of()
        : directories.entrySet().stream()
            .filter(it -> it.getValue().learnedAt() - time >= 0)
            .map(Map.Entry::getKey)
            .toList();
  }

  boolean coverAllWriters() {
    return listingEpoch != 0;
  }

  /** Like {@link #of}, but new in each epoch: between two epochs, others may have written. */
  Version ofListing(String directory) {
    Version version = coverAllWriters() ? of(directory) : null;
    if (version == null) {
      return null;
    }
    long learnedAt =
        version.learnedAt() - epochLearnedAt > 0 ? version.learnedAt() : epochLearnedAt;
    return new Version(version.registryId() + "-" + listingEpoch, version.number(), learnedAt);
  }

  /**
   * Returns the newest version among this directory, its ancestors and its descendants. Returns
   * null while a write is changing any of them.
   */
  Version of(String directory) {
    if (changing.stream().anyMatch(it -> it.startsWith(directory) || directory.startsWith(it))) {
      return null;
    }
    List<Version> all =
        new ArrayList<>(directories.subMap(directory, directory + Character.MAX_VALUE).values());
    for (int end = directory.indexOf('/'); end >= 0; end = directory.indexOf('/', end + 1)) {
      all.add(directories.getOrDefault(directory.substring(0, end + 1), floor));
    }
    return Collections.max(all, Comparator.comparingLong(Version::number));
  }
}
