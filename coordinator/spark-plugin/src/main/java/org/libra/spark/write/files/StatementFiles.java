package org.libra.spark.write.files;

import java.io.IOException;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.AnalysisException;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.CatalogTableType;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.command.AlterTableDropPartitionCommand;
import org.apache.spark.sql.execution.command.AlterTableRenameCommand;
import org.apache.spark.sql.execution.command.AlterTableRenamePartitionCommand;
import org.apache.spark.sql.execution.command.DDLUtils;
import org.apache.spark.sql.execution.command.LoadDataCommand;
import org.apache.spark.sql.execution.command.TruncateTableCommand;
import org.apache.spark.sql.util.PartitioningUtils;
import org.libra.spark.catalog.commands.CommandEffects;
import org.libra.spark.catalog.commands.CommandTable;
import org.libra.spark.common.Errors;
import org.libra.spark.storage.Directories;
import scala.Option;
import scala.collection.immutable.Map;

/**
 * The {@link FileChange}s of one run of a statement that end only with it: those of DDL and of
 * Hive's writer, and commits whose partitions Spark adds to the catalog afterwards.
 */
public final class StatementFiles implements AutoCloseable {
  private final SparkSession session;
  private final Configuration conf;

  /** The qualified directories of the tables that the statement changes. */
  private final Set<Path> tables;

  private final List<FileChange> open = new ArrayList<>();
  private boolean isClosed;

  /** The directories that are no longer marked as incomplete if the statement succeeds. */
  private final Set<Path> emptied = new HashSet<>();

  /** Directories whose marks end if the statement has removed them. */
  private final Set<Path> dropped = new HashSet<>();

  /** A marked, partitioned table that the statement truncates as a whole; or null. */
  private Path truncated;

  /** The directories in which DDL changes files, and their earlier files; null if unknown. */
  private Set<Path> changedByDdl = Set.of();

  private Set<String> filesBefore;

  public StatementFiles(SparkSession session, Configuration conf, Set<Path> tables) {
    this.session = session;
    this.conf = conf;
    this.tables = tables;
  }

  /**
   * Call this before a command runs, when the registry has answered since the statement got its
   * locks. Throws if the command would move files away from their mark.
   *
   * @param entries the existing tables that the command changes
   */
  public void beforeCommand(LogicalPlan command, List<CatalogTable> entries) {
    boolean isMarked = tables.stream().anyMatch(FileChange::isMarked);
    CommandEffects effects = CommandTable.of(command);
    CatalogTable table = entries.isEmpty() ? null : entries.get(0);
    if (effects.lock() == CommandEffects.Lock.DIRECTORY) {
      emptied.addAll(tables);
    } else if (table == null) {
      if (isMarked && effects.has(CommandEffects.Trait.DROPS)) {
        dropped.addAll(tables);
      }
    } else if (command instanceof TruncateTableCommand it) {
      if (table.tableType() == CatalogTableType.MANAGED()) {
        beginDdl(table, it.partitionSpec(), true);
        if (isMarked && it.partitionSpec().isEmpty() && table.partitionColumnNames().nonEmpty()) {
          truncated = qualified(new Path(table.location()));
          emptied.addAll(partitionsOf(table, Option.empty()));
        }
      }
    } else if (command instanceof LoadDataCommand it && DDLUtils.isHiveTable(table)) {
      beginDdl(table, it.partition(), it.isOverwrite());
    } else if (isMarked) {
      beforeDropOrRename(command, table);
    }
  }

  private void beforeDropOrRename(LogicalPlan command, CatalogTable table) {
    if (command instanceof AlterTableDropPartitionCommand it) {
      it.specs().foreach(spec -> dropped.addAll(directoriesOf(table, Option.apply(spec))));
    } else if (CommandTable.of(command).has(CommandEffects.Trait.DROPS)) {
      dropped.addAll(tables);
      dropped.addAll(partitionsOf(table, Option.empty()));
    } else if ((command instanceof AlterTableRenameCommand
            || command instanceof AlterTableRenamePartitionCommand)
        && FileChange.isMarked(new Path(table.location()))) {
      throw Errors.raise(
          "LIBRA_TABLE_INCOMPLETE_COMMIT",
          "55000",
          ("The table %s may be incomplete, because a commit has not finished. Repair it before you"
                  + " rename it or a partition. An operator can help: libra admin doctor")
              .formatted(table.database() + "." + table.identifier().table()));
    }
  }

  private void beginDdl(CatalogTable table, Option<Map<String, String>> spec, boolean replaces) {
    changedByDdl = directoriesOf(table, spec);
    filesBefore = filesChangedByDdl();
    begin(new Path(table.location()), changedByDdl);
    if (replaces) {
      emptied.addAll(changedByDdl);
    }
  }

  /** Returns the table's directory, or those of its partitions that match. */
  private Set<Path> directoriesOf(CatalogTable table, Option<Map<String, String>> spec) {
    if (spec.isEmpty()) {
      return Set.of(qualified(new Path(table.location())));
    }
    try {
      var normalized =
          PartitioningUtils.normalizePartitionSpec(
              spec.get(),
              table.partitionSchema(),
              table.qualifiedName(),
              session.sessionState().conf().resolver());
      return partitionsOf(table, Option.apply(normalized));
    } catch (Exception error) {
      // The command itself refuses a wrong partition, in its own words.
      if (error instanceof AnalysisException && error.getCause() == null) {
        return Set.of();
      }
      throw error;
    }
  }

  private Set<Path> partitionsOf(CatalogTable table, Option<Map<String, String>> spec) {
    Set<Path> directories = new HashSet<>();
    if (table.partitionColumnNames().nonEmpty()) {
      session
          .sessionState()
          .catalog()
          .listPartitions(table.identifier(), spec)
          .foreach(it -> directories.add(qualified(new Path(it.location()))));
    }
    return directories;
  }

  /** Says that the statement creates a table in each of these directories, which are empty. */
  public void createsTablesIn(Collection<Path> directories) {
    emptied.addAll(directories);
  }

  /**
   * Call this when Hive's writer has staged its files, before it moves them.
   *
   * @param insert null unless the statement is a single INSERT
   */
  public void beforeHiveMoves(Path staging, HiveInsert insert) {
    List<Path> around =
        tables.stream().filter(it -> Directories.isSameOrAncestor(it, staging)).toList();
    for (Path table : around.isEmpty() ? tables : around) {
      Set<Path> targets = insert == null ? Set.of(table) : insert.targets();
      FileChange change = begin(table, targets);
      if (insert != null && insert.overwrites()) {
        change.replaces(targets);
      }
    }
  }

  private FileChange begin(Path table, Collection<Path> directories) {
    FileChange change =
        FileChange.announce(qualified(table), directories.stream().map(this::qualified).toList());
    try {
      change.begin();
    } catch (Throwable error) {
      change.close();
      throw error;
    }
    add(change);
    return change;
  }

  /** Takes over a change that has begun. Spark's commit thread can outlive its statement. */
  public synchronized void add(FileChange change) {
    open.add(change);
    if (isClosed) {
      close();
    }
  }

  /** Call this before a job. The earlier INSERTs of the statement are then complete. */
  public synchronized void finishEarlierWrites() {
    open.forEach(FileChange::finish);
    open.clear();
  }

  /** Call this when the statement has succeeded. */
  public void finish() throws IOException {
    if (truncated != null) {
      // Spark empties only the catalog's partitions. A dead commit can have left others.
      deleteFilesOfPartitions(truncated.getFileSystem(conf), truncated);
    }
    for (Path directory : dropped) {
      if (!directory.getFileSystem(conf).exists(directory)) {
        emptied.add(directory);
      }
    }
    FileChange.clearMarks(emptied);
    finishEarlierWrites();
  }

  private void deleteFilesOfPartitions(FileSystem fs, Path directory) throws IOException {
    for (FileStatus entry : Directories.list(fs, directory)) {
      Path path = entry.getPath();
      if (entry.isDirectory() && path.getName().contains("=")) {
        deleteFilesOfPartitions(fs, path);
      } else if (entry.isFile() && !directory.equals(truncated)) {
        UndoableFiles.require(fs.delete(path, false) || !fs.exists(path), "delete " + path);
      }
    }
  }

  /**
   * Call this when the statement has failed.
   *
   * @param isHarmless whether the caller knows that no table has changed
   */
  public synchronized void fail(boolean isHarmless) {
    if (isHarmless || (filesBefore != null && filesBefore.equals(filesChangedByDdl()))) {
      open.forEach(FileChange::dismiss);
    }
  }

  public synchronized boolean hasOpenChanges() {
    return !open.isEmpty();
  }

  /** Marks the tables of the changes that have not ended. */
  @Override
  public synchronized void close() {
    isClosed = true;
    open.forEach(FileChange::close);
    open.clear();
  }

  /** Returns null if a directory cannot be listed. */
  private Set<String> filesChangedByDdl() {
    try {
      return HiveInsert.filesIn(changedByDdl, conf);
    } catch (IOException | RuntimeException unavailable) {
      return null;
    }
  }

  private Path qualified(Path path) {
    return Errors.orThrow(() -> path.getFileSystem(conf).makeQualified(path));
  }
}
