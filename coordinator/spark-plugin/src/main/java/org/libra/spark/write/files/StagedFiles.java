package org.libra.spark.write.files;

import java.io.FileNotFoundException;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.stream.Collectors;
import org.apache.commons.lang3.function.FailableFunction;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.libra.spark.common.ParallelCalls;
import org.libra.spark.storage.Directories;

/**
 * Moves the files that a job's tasks have written into the table. The result is the same as with
 * Hadoop's and Spark's commit, but the calls of each directory level run in parallel.
 */
public final class StagedFiles {
  /** A staged file or directory, and where it belongs. */
  private record Move(Path source, boolean isDirectory, Path target) {}

  private final FileSystem fs;
  private final Path table;
  private final String jobId;

  /** The moves into partitions at their default location, or else into the table's directory. */
  private List<Move> regular = List.of();

  /** The moves of files into partitions with a custom location. */
  private final List<Move> custom = new ArrayList<>();

  /** Begins without files. The table's path must be qualified. */
  public StagedFiles(FileSystem fs, Path table, String jobId) {
    this.fs = fs;
    this.table = table;
    this.jobId = jobId;
  }

  /** Finds the output of the committed tasks, which has {@code depth} partition columns. */
  public void listTasks(Path jobDirectory, int depth) throws IOException {
    regular =
        Arrays.stream(fs.listStatus(jobDirectory))
            .filter(
                it ->
                    it.isDirectory()
                        && !it.getPath().getName().equals(JobDirectory.TEMPORARY_DIRECTORY))
            .map(it -> new Move(it.getPath(), true, table))
            .toList();
    for (int level = 0; level < depth; level++) {
      regular = flatMap(regular, this::entriesOf);
    }
  }

  /** Adds a file that a task has written for a partition with a custom location. */
  public void addCustomFile(String source, String target) {
    custom.add(new Move(new Path(source), false, fs.makeQualified(new Path(target))));
  }

  /** Sends partitions to their custom locations. The keys are the default locations. */
  public void relocate(Map<Path, Path> locations) throws IOException {
    List<Move> relocated =
        regular.stream()
            .filter(it -> locations.containsKey(it.target()))
            .map(it -> new Move(it.source(), true, locations.get(it.target())))
            .toList();
    custom.addAll(flatMap(relocated, this::entriesOf));
    regular = regular.stream().filter(it -> !locations.containsKey(it.target())).toList();
  }

  /** Returns the written partitions at their default location, or else the table's directory. */
  public Set<Path> regularDirectories() {
    return directoriesOf(regular);
  }

  /** Returns the custom locations of the written partitions. */
  public Set<Path> customDirectories() {
    return directoriesOf(custom);
  }

  private static Set<Path> directoriesOf(List<Move> moves) {
    return moves.stream()
        .map(it -> it.isDirectory() ? it.target() : it.target().getParent())
        .collect(Collectors.toSet());
  }

  /**
   * Collects the files of each partition in one staged directory, so that one rename can publish
   * it. This changes nothing visible.
   */
  public void gatherPartitions() throws IOException {
    List<Move> first = new ArrayList<>();
    List<Move> others = new ArrayList<>();
    for (List<Move> ofPartition : byTarget(regular.stream().filter(Move::isDirectory).toList())) {
      Move kept = ofPartition.get(0);
      first.add(kept);
      ofPartition.stream()
          .skip(1)
          .forEach(it -> others.add(new Move(it.source(), true, kept.source())));
    }
    // Nobody else sees the job's directory, so these moves need no lock and no undo.
    UndoableFiles hidden = new UndoableFiles(fs, table, jobId, Set.of(table), () -> {});
    merge(flatMap(others, this::entriesOf), hidden);
    hidden.finish();
    regular = first;
  }

  /** Adds the files to those of the table. */
  public void addToTable(UndoableFiles files) throws IOException {
    createParents(regular.stream().map(Move::target).toList(), files);
    merge(regular, files);
    addCustomFiles(files);
  }

  /**
   * Like {@link #addToTable}, but replaces each of the {@link #regularDirectories}. Call {@link
   * #gatherPartitions} first.
   */
  public void replacePartitions(UndoableFiles files) throws IOException {
    createParents(regular.stream().map(Move::target).toList(), files);
    // An object store cannot undo a delete, so replace one partition first. If the store refuses
    // all copies, only that partition loses its rows, as in plain Spark.
    int alone = Directories.hasAtomicRename(fs) ? 0 : Math.min(1, regular.size());
    replace(regular.subList(0, alone), files);
    replace(regular.subList(alone, regular.size()), files);
    addCustomFiles(files);
  }

  private void replace(List<Move> partitions, UndoableFiles files) throws IOException {
    // One step for each partition, so that a crash leaves only a few partitions without rows.
    ParallelCalls.forEach(
        partitions,
        move -> {
          files.delete(fs, move.target());
          files.publish(move.source(), move.target());
        });
  }

  /**
   * Throws if two files have one target. A task gives its files the same name in each partition,
   * and two partitions can share a location.
   */
  public void checkTargets() throws IOException {
    for (List<Move> moves : byTarget(custom)) {
      UndoableFiles.require(moves.size() == 1, "rename two files to " + moves.get(0).target());
    }
  }

  private void addCustomFiles(UndoableFiles files) throws IOException {
    createParents(custom.stream().map(Move::target).toList(), files);
    merge(custom, files);
  }

  private void createParents(List<Path> paths, UndoableFiles files) throws IOException {
    Set<Path> parents = new HashSet<>();
    paths.forEach(it -> parents.add(it.getParent()));
    parents.removeIf(it -> it == null || Directories.isSameOrAncestor(it, table));
    if (!parents.isEmpty()) {
      List<Path> missing = flatMap(parents, it -> fs.exists(it) ? List.of() : List.of(it));
      createParents(missing, files);
      ParallelCalls.forEach(missing, files::createDirectory);
    }
  }

  private void merge(List<Move> moves, UndoableFiles files) throws IOException {
    while (!moves.isEmpty()) {
      List<Move> toOpen = flatMap(byTarget(moves), it -> tryToPublish(it, files) ? List.of() : it);
      moves = flatMap(toOpen, this::entriesOf);
    }
  }

  /**
   * Tries to perform the moves that share one target. Returns false if the target is a directory
   * into which their entries must move one by one.
   */
  private boolean tryToPublish(List<Move> moves, UndoableFiles files) throws IOException {
    Move last = moves.get(moves.size() - 1);
    Path target = last.target();
    if (!last.isDirectory()) {
      // A name with the job's id is new. For other names the last file wins, as in Hadoop.
      if (!target.getName().contains(jobId)) {
        files.delete(fs, target);
      }
      files.publish(last.source(), target);
      return true;
    }
    // A rename onto a directory would nest the source in it. Even under an exclusive lock, the
    // setup of a job that writes by path can create one.
    try {
      if (target.equals(table) || fs.getFileStatus(target).isDirectory()) {
        return false;
      }
      files.delete(fs, target);
    } catch (FileNotFoundException missing) {
      if (moves.size() == 1 && files.isExclusive(target)) {
        files.publish(last.source(), target);
        return true;
      }
    }
    files.createDirectory(target);
    return false;
  }

  private List<Move> entriesOf(Move move) throws IOException {
    if (!move.isDirectory()) {
      return List.of(move);
    }
    return Arrays.stream(fs.listStatus(move.source()))
        .map(
            it ->
                new Move(
                    it.getPath(),
                    it.isDirectory(),
                    Directories.child(move.target(), it.getPath().getName())))
        .toList();
  }

  private static Collection<List<Move>> byTarget(List<Move> moves) {
    return moves.stream()
        .collect(Collectors.groupingBy(Move::target, TreeMap::new, Collectors.toList()))
        .values();
  }

  private static <T, R> List<R> flatMap(
      Collection<T> inputs, FailableFunction<T, List<R>, IOException> call) throws IOException {
    return ParallelCalls.map(inputs, call).stream().flatMap(List::stream).toList();
  }
}
