package org.libra.spark.cache.listings;

import java.io.IOException;
import java.net.URI;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.TreeSet;
import org.apache.commons.lang3.StringUtils;
import org.apache.hadoop.fs.GlobExpander;
import org.apache.hadoop.fs.GlobPattern;
import org.apache.hadoop.fs.Path;
import org.libra.spark.catalog.sources.Globs;
import org.libra.spark.common.Errors;
import org.libra.spark.storage.Directories;

/** The directories and wildcard paths that one listing covers. It is for one thread at a time. */
public final class ReadScope {
  /** The most directories that one reader locks. */
  private static final int MAX_LOCKS = 32;

  /** A directory, or its descendants whose next names match the patterns. */
  private static final class Part {
    final Path root;
    final List<GlobPattern> patterns;

    /** Computed on demand, because that needs calls of the local file system. */
    private String name;

    Part(Path root, List<GlobPattern> patterns) {
      this.root = root;
      this.patterns = patterns;
    }

    boolean overlaps(String directory) {
      if (name == null) {
        name = Errors.orThrow(() -> Directories.nameInRegistry(root));
      }
      if (!directory.startsWith(name)) {
        return name.startsWith(directory);
      }
      String[] names = StringUtils.split(directory.substring(name.length()), '/');
      for (int i = 0; i < Math.min(names.length, patterns.size()); i++) {
        if (!patterns.get(i).matches(names[i])) {
          return false;
        }
      }
      return true;
    }
  }

  private final List<Part> parts = new ArrayList<>();

  public ReadScope(Collection<Path> directories) {
    directories.forEach(this::add);
  }

  public void add(Path directory) {
    parts.add(new Part(directory, List.of()));
  }

  /** Adds all that an absolute path with wildcards can match, now or after a commit. */
  public void addPattern(Path pattern) throws IOException {
    URI url = pattern.toUri();
    for (String flat : GlobExpander.expand(url.getPath())) {
      List<String> names = List.of(StringUtils.split(flat, '/'));
      for (Path root : Globs.roots(new Path(url.getScheme(), url.getAuthority(), flat))) {
        parts.add(new Part(root, names.stream().skip(root.depth()).map(GlobPattern::new).toList()));
      }
    }
  }

  /** Returns the directories that contain the whole scope. */
  public List<Path> roots() {
    return parts.stream().map(it -> it.root).toList();
  }

  /** Returns whether a commit to a directory, by its name in the registry, can change the scope. */
  boolean overlaps(String directory) {
    return parts.stream().anyMatch(it -> it.overlaps(directory));
  }

  /**
   * Returns the changed directories that matter. None contains another, or it would wait for it.
   */
  List<String> toLock(Collection<String> changed) {
    List<String> names = new ArrayList<>();
    for (String name : new TreeSet<>(changed)) {
      if (!name.isEmpty()
          && names.size() < MAX_LOCKS
          && names.stream().noneMatch(name::startsWith)
          && overlaps(name)) {
        names.add(name);
      }
    }
    return names;
  }

  @Override
  public String toString() {
    return parts.get(0).root.toString();
  }
}
