package org.libra.spark.cache.listings;

import com.google.common.collect.MapMaker;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import java.util.stream.IntStream;
import org.apache.hadoop.fs.Path;

/** Gives all reads of a directory the same listing, while a thread plans one statement. */
public final class StatementListings {
  private record Key(Object identity, Path directory, Validity validity) {}

  /**
   * The listings of this thread's statement. The values are weak, because a pooled thread may
   * analyze plans and never run one.
   */
  private static final ThreadLocal<Map<Key, FileList>> OF_THREAD =
      ThreadLocal.withInitial(() -> new MapMaker().concurrencyLevel(1).weakValues().makeMap());

  private StatementListings() {}

  /** Returns the files below each root. */
  public static Map<Path, FileList> list(
      DirectoryLister lister, List<Path> roots, Validity validity) {
    Map<Key, FileList> known = OF_THREAD.get();
    Function<Path, Key> key = root -> new Key(lister.identity(), root, validity);
    Map<Path, FileList> files = new HashMap<>();
    roots.forEach(root -> files.computeIfAbsent(root, key.andThen(known::get)));
    List<Path> missing = roots.stream().filter(it -> !files.containsKey(it)).toList();
    files.putAll(SharedListings.list(lister, missing, validity.version()));
    missing.forEach(root -> known.put(key.apply(root), files.get(root)));
    return files;
  }

  /** Like {@link #list}, with the checks and the null of {@link WholeCommits#list}. */
  public static Map<Path, FileList> listWhole(
      DirectoryLister lister, List<Path> roots, Validity validity) {
    Map<Key, FileList> known = OF_THREAD.get();
    Function<Path, Key> key = root -> new Key(lister.identity(), root, validity);
    // This list also keeps the weak values alive.
    List<FileList> earlier = roots.stream().map(key.andThen(known::get)).toList();
    if (earlier.stream().allMatch(it -> it != null && it.isWhole())
        && earlier.stream().map(FileList::listedAt).distinct().count() <= 1) {
      Map<Path, FileList> files = new HashMap<>();
      IntStream.range(0, roots.size()).forEach(i -> files.put(roots.get(i), earlier.get(i)));
      return files;
    }
    WholeCommits commits = WholeCommits.in(roots);
    Map<Path, FileList> files =
        commits.list(
            () -> {
              Map<Path, FileList> lists = list(lister, roots, validity);
              boolean isOutdated =
                  lists.values().stream()
                      .map(FileList::listedAt)
                      .distinct()
                      .anyMatch(commits::mayHaveChangedSince);
              return isOutdated ? lister.list(roots) : lists;
            });
    if (files != null) {
      files.replaceAll((root, it) -> new FileList(it.files(), it.listedAt(), true));
      files.forEach((root, it) -> known.put(key.apply(root), it));
    }
    return files;
  }

  /** Ends the planning of a statement. The next statement of a script lists again. */
  public static void clear() {
    OF_THREAD.remove();
  }
}
