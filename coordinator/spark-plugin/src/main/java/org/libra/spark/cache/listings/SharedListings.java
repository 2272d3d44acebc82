package org.libra.spark.cache.listings;

import com.google.common.cache.Cache;
import com.google.common.cache.CacheBuilder;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.hadoop.fs.BlockLocation;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.LocatedFileStatus;
import org.apache.hadoop.fs.Path;

/** Keeps the listings of directories that have a version, for all sessions of equal identity. */
public final class SharedListings {
  private record Key(Object identity, Path directory) {}

  private record Listing(String version, FileList list) {}

  private static volatile Cache<Key, Listing> cache =
      CacheBuilder.newBuilder().maximumSize(0).build();

  private SharedListings() {}

  /** Empties the cache, and sets its limits. Only a positive {@code ttlSeconds} is a limit. */
  static void configure(long maxBytes, long ttlSeconds) {
    // With more segments, a large table would exceed the share of its segment.
    var builder =
        CacheBuilder.newBuilder()
            .concurrencyLevel(1)
            .maximumWeight(Math.max(0, Math.min(maxBytes, Runtime.getRuntime().maxMemory() / 10)))
            .weigher(SharedListings::estimateBytes);
    cache =
        (ttlSeconds > 0 ? builder.expireAfterWrite(Duration.ofSeconds(ttlSeconds)) : builder)
            .build();
  }

  /** A Path has several copies of its text. Spark's SizeEstimator is too slow for each listing. */
  private static int estimateBytes(Key key, Listing listing) {
    long bytes = 600 + 4L * key.directory().toUri().getPath().length();
    for (FileStatus file : listing.list().files()) {
      bytes += 600 + 4L * file.getPath().toUri().getPath().length();
      if (file instanceof LocatedFileStatus it && it.getBlockLocations() != null) {
        for (BlockLocation block : it.getBlockLocations()) {
          bytes += 200 + 600L * block.getStorageIds().length;
        }
      }
    }
    return (int) Math.min(bytes, Integer.MAX_VALUE);
  }

  /**
   * Returns the files below each root, and lists only the roots that nobody has listed yet.
   *
   * @param version changes with each write below the roots. If it is null, nothing is shared
   */
  public static Map<Path, FileList> list(DirectoryLister lister, List<Path> roots, String version) {
    if (version == null || !lister.allowsCaching()) {
      return lister.list(roots);
    }
    Map<Path, FileList> files = new HashMap<>();
    for (Path root : roots) {
      Listing known = cache.getIfPresent(new Key(lister.identity(), root));
      if (known != null && known.version().equals(version)) {
        files.put(root, known.list());
      }
    }
    var listed = lister.list(roots.stream().filter(it -> !files.containsKey(it)).toList());
    listed.forEach(
        (root, it) -> cache.put(new Key(lister.identity(), root), new Listing(version, it)));
    files.putAll(listed);
    return files;
  }
}
