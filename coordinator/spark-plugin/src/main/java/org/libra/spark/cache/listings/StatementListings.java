package org.libra.spark.cache.listings;

import com.google.common.collect.MapMaker;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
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

  /** Ends the planning of a statement. The next statement of a script lists again. */
  public static void clear() {
    OF_THREAD.remove();
  }
}
