package org.libra.spark.write.locks;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Deque;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.SortedMap;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedDeque;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.Dataset$;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.util.CaseInsensitiveStringMap;
import org.libra.spark.cache.tables.TableVersions;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.TableEntries;
import org.libra.spark.catalog.commands.FileInsert;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.Plans;
import org.libra.spark.write.WriteAttempts;
import org.libra.spark.write.WriteScope;
import org.libra.spark.write.conflicts.FilesRead;
import org.libra.spark.write.files.HiveInsert;
import org.libra.spark.write.files.JobDirectory;
import org.libra.spark.write.files.ReplacedEntry;
import org.libra.spark.write.files.StatementFiles;
import org.libra.spark.write.files.WrittenPartitions;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.Option;

/**
 * Runs a statement while holding its table locks, and then gives the changed tables new versions.
 * The locks are released even if the statement fails.
 *
 * <p>Deadlocks are impossible, because table locks are taken in name order, and always before
 * commit locks. A waiting statement can be cancelled.
 */
public final class LockedCommand implements Plans.Wrapper {
  private static final Logger LOG = LoggerFactory.getLogger(LockedCommand.class);

  /**
   * The local property through which Spark's commit thread finds the running command. Its value is
   * a key of {@link #RUNNING}, and the commit thread inherits it.
   */
  private static final String PROPERTY = DriverContext.LOCKED_COMMAND_PROPERTY;

  private static final Map<String, LockedCommand> RUNNING = new ConcurrentHashMap<>();

  private final SparkSession session;
  private final LogicalPlan plan;

  /** The locks that the statement needs. Each lock's name maps to true if the lock is exclusive. */
  private final SortedMap<String, Boolean> needed = new TreeMap<>();

  /**
   * The tables that the statement changes outside of the commit protocol, for example by DDL. They
   * get new versions afterwards.
   */
  private final Set<TableIdentifier> changedTables = new HashSet<>();

  /** Whether the statement drops or renames its {@link #changedTables}. */
  private boolean removesTables;

  private final Set<Path> changedDirectories = new HashSet<>();

  /** Tables that the statement may create, each with its LOCATION if one is given. */
  private final Map<TableIdentifier, Option<URI>> created = new HashMap<>();

  /** The directories of the tables that the statement creates and that do not exist yet. */
  private final Set<Path> newDirectories = new HashSet<>();

  /** The metadata of the statement's target tables, as it was when the statement was planned. */
  private final List<CatalogTable> assumed = new ArrayList<>();

  /** The statement's INSERT clauses that use Hive's writer. */
  private final List<HiveInsert> hiveInserts = new ArrayList<>();

  private volatile WrittenPartitions writtenPartitions;

  /** Null until the statement runs. */
  private volatile StatementFiles files;

  private volatile ReplacedEntry replacedEntry;

  private volatile Runnable afterFailure = () -> {};

  /** What the statement's writes of plain files read of their own targets. */
  private final List<FilesRead> filesRead = new CopyOnWriteArrayList<>();

  /** Whether the statement's commit must find this object, even if there are no table locks. */
  private boolean isNeededByCommit;

  private final List<ClusterLock> held = new CopyOnWriteArrayList<>();

  /**
   * Whether the statement may change data outside a commit of the plug-in's commit protocol. If so,
   * {@link #awaitGrant} is called before the statement runs.
   */
  private boolean needsGrantAtOnce;

  /** Whether the statement can change files or the catalog before the commit of a job. */
  private boolean changesAtOnce;

  /** The changed directories that readers hear of only at a commit, because they wait from then. */
  private volatile Set<Path> changedFromCommit = Set.of();

  /** The actions that tell readers that the present commit has ended. */
  private final Deque<Runnable> atEndOfCommit = new ConcurrentLinkedDeque<>();

  /** The actions to run after the statement ends. The last one added runs first. */
  private final Deque<Runnable> atEnd = new ConcurrentLinkedDeque<>();

  /** Guarded by {@link #atEnd}. */
  private boolean hasEnded;

  /** Creates a command that needs no locks so far. */
  public LockedCommand(SparkSession session, LogicalPlan plan) {
    this.session = session;
    this.plan = plan;
  }

  /** Returns the analyzed plan of the statement. */
  public LogicalPlan plan() {
    return plan;
  }

  void needs(String lock, boolean isExclusive) {
    needed.merge(lock, isExclusive, Boolean::logicalOr);
  }

  void needsGrantAtOnce() {
    needsGrantAtOnce = true;
  }

  void changesAtOnce() {
    changesAtOnce = true;
  }

  void removesTables() {
    removesTables = true;
  }

  void keepForCommit() {
    isNeededByCommit = true;
  }

  /**
   * Returns the mutable list of the statement's reads of its own targets. Planning fills it, and
   * the commits check it.
   */
  public List<FilesRead> filesRead() {
    return filesRead;
  }

  void writesWithHive(HiveInsert insert) {
    hiveInserts.add(insert);
  }

  /** Returns whether the statement is one INSERT of Spark's writer into a partitioned table. */
  public boolean isSingleInsertIntoPartitions() {
    List<LogicalPlan> commands = Plans.commands(plan);
    return commands.size() == 1 && isInsertIntoPartitions(commands.get(0));
  }

  private static boolean isInsertIntoPartitions(LogicalPlan command) {
    FileInsert insert = FileInsert.of(command);
    return insert != null && insert.table().exists(it -> it.partitionColumnNames().nonEmpty());
  }

  /** Makes the commit of the statement's INSERT responsible for its partitions. */
  public void setWrittenPartitions(WrittenPartitions partitions) {
    writtenPartitions = partitions;
  }

  /** Returns null if Spark loads and adds the partitions itself. */
  public WrittenPartitions writtenPartitions() {
    return writtenPartitions;
  }

  /** Makes the commit of the statement's job replace the table's entry too. */
  public void setReplacedEntry(ReplacedEntry entry) {
    replacedEntry = entry;
  }

  /** Returns the entry that the commit to this directory replaces; null if there is none. */
  public ReplacedEntry replacedEntry(Path directory) {
    return replacedEntry != null && replacedEntry.isWrittenTo(directory) ? replacedEntry : null;
  }

  /** Sets the action that runs under the locks if the statement fails. It must not fail. */
  public void runAfterFailure(Runnable action) {
    afterFailure = action;
  }

  /** Returns the changes of files that end with the present run of the statement. */
  public StatementFiles files() {
    return files;
  }

  /** Call this when Hive's writer has staged its files in the given directory. */
  public void beforeHiveMoves(Path staging, Configuration conf) throws IOException {
    boolean isSingle = Plans.commands(plan).size() == 1;
    for (HiveInsert insert : hiveInserts) {
      // A single INSERT can run again after a conflict, with another staging directory.
      if (isSingle || insert.isStagedIn(staging)) {
        insert.listTargets(staging, conf);
      }
    }
    files.beforeHiveMoves(staging, isSingle && !hiveInserts.isEmpty() ? hiveInserts.get(0) : null);
  }

  /** Throws if an OVERWRITE of Hive's writer that has ended has left old files. */
  private void checkHiveOverwrites(Configuration conf) throws IOException {
    for (HiveInsert insert : hiveInserts) {
      insert.checkOldFilesAreDeleted(conf);
    }
  }

  /** Call this before a job. The earlier INSERT clauses of the statement have then ended. */
  public void finishEarlierWrites() {
    if (!hiveInserts.isEmpty() && Plans.commands(plan).size() > 1) {
      // Check them now, so that a failure marks their table, and not that of a later clause.
      Errors.orThrow(() -> checkHiveOverwrites(session.sessionState().newHadoopConf()));
    }
    files.finishEarlierWrites();
  }

  /** Returns whether a failed statement has only INSERTs of Hive's writer, and none had effect. */
  private boolean hasHiveChangedNothing(Configuration conf) {
    int clauses = Plans.commands(plan).size();
    return !hiveInserts.isEmpty()
        && hiveInserts.size() == clauses
        && hiveInserts.stream()
            .allMatch(
                it -> clauses == 1 ? it.areTargetsUnchanged(conf) : it.hasChangedNothing(conf));
  }

  void changes(TableIdentifier table) {
    changedTables.add(table);
  }

  void changes(Path directory) {
    changedDirectories.add(directory);
  }

  /**
   * Records that the statement may create this table, so that leftovers of a crashed attempt are
   * removed from its directory first.
   */
  void creates(TableIdentifier table, Option<URI> location) {
    created.put(table, location);
  }

  /** Records a table that the statement writes, for {@link #checkTablesStillMatchPlan}. */
  void reliesOn(CatalogTable table) {
    assumed.add(table);
  }

  /**
   * Throws if a target table was dropped, or its layout changed, since the statement was planned.
   * Appended columns are allowed.
   */
  public void checkTablesStillMatchPlan() throws IOException {
    for (CatalogTable planned : assumed) {
      if (!TableEntries.hasSameLayout(planned, session)) {
        throw new IOException(
            "another statement has dropped, renamed or changed "
                + planned.identifier().unquotedString()
                + " meanwhile");
      }
    }
  }

  /**
   * Returns the locks that the statement needs, in acquisition order. Each lock's name maps to true
   * if the lock is exclusive.
   */
  SortedMap<String, Boolean> neededLocks() {
    return Collections.unmodifiableSortedMap(needed);
  }

  boolean changesNothing() {
    return !isNeededByCommit
        && needed.isEmpty()
        && assumed.isEmpty()
        && changedTables.isEmpty()
        && changedDirectories.isEmpty();
  }

  /**
   * Returns the command that the current thread is running; null if there is none, or if it still
   * waits for its locks.
   */
  public static LockedCommand current() {
    String key = DriverContext.localProperty(PROPERTY);
    return key == null ? null : RUNNING.get(key);
  }

  /** Throws if one of this statement's locks is known to be lost. */
  public void checkLocksStillHeld() throws IOException {
    for (ClusterLock lock : held) {
      lock.checkStillHeld();
    }
  }

  /**
   * Waits for the commit grant, for the locks of this thread's statement and the given ones. Call
   * this before deleting or renaming anything.
   *
   * @throws IOException if one of the locks is lost
   */
  public static void awaitGrant(ClusterLock... more) throws IOException {
    List<ClusterLock> locks = new ArrayList<>(List.of(more));
    LockedCommand command = current();
    if (command != null) {
      locks.addAll(command.held);
    }
    WriteAttempts.awaitGrant(ClusterLock.inRegistry(locks), WriteAttempts.NO_RECEIPT);
    if (command != null && !command.changedFromCommit.isEmpty()) {
      command.changesFromNowOn(command.changedFromCommit);
    }
  }

  /**
   * Tells readers that these directories change until {@link #endCommit} or the statement's end.
   */
  public void changesFromNowOn(Set<Path> directories) {
    atEndOfCommit.push(
        TableVersions.beginChange(directories, session.sessionState().newHadoopConf()));
    runAfterStatement(this::endCommit);
  }

  /** Call this before each job. An INSERT with several targets has then ended its last commit. */
  public void endCommit() {
    for (Runnable end = atEndOfCommit.poll(); end != null; end = atEndOfCommit.poll()) {
      end.run();
    }
  }

  /** Returns whether Spark adds and drops the partitions of an INSERT, after the job's commit. */
  public boolean changesPartitionsAfterJob() {
    return writtenPartitions == null
        && Plans.commands(plan).stream().anyMatch(LockedCommand::isInsertIntoPartitions);
  }

  /** Returns whether the statement creates a new table in this directory. */
  public boolean createsTableIn(Path directory) {
    return newDirectories.contains(directory);
  }

  /**
   * Runs an action when the statement has ended, before its locks are released. The action must not
   * fail. It runs at once if the statement has already ended: Spark's commit thread outlives an
   * interrupted statement.
   */
  public void runAfterStatement(Runnable action) {
    synchronized (atEnd) {
      if (!hasEnded) {
        atEnd.push(action);
        return;
      }
    }
    action.run();
  }

  @Override
  public String[] executeCommand(String name, CaseInsensitiveStringMap options) {
    withLocks(() -> run(plan));
    return new String[0];
  }

  /** Takes the statement's locks, and holds them during an action that calls {@link #run}. */
  public void withLocks(Runnable action) {
    String key = UUID.randomUUID().toString();
    boolean hasBegun = false;
    try {
      for (String table : needed.keySet()) {
        held.add(take(table, needed.get(table)));
      }
      RUNNING.put(key, this);
      session.sparkContext().setLocalProperty(PROPERTY, key);
      if (!needed.isEmpty()) {
        checkTablesStillMatchPlan();
      }
      hasBegun = true;
      action.run();
    } catch (IOException error) {
      throw hasBegun
          ? Errors.throwUnchecked(error)
          : new UncheckedIOException("nothing was written: " + error.getMessage(), error);
    } finally {
      session.sparkContext().setLocalProperty(PROPERTY, null);
      RUNNING.remove(key);
      synchronized (atEnd) {
        hasEnded = true;
      }
      endRun();
      held.forEach(ClusterLock::close);
      held.clear();
    }
  }

  /** Frees and forgets all that a run has left, apart from the table locks. */
  public void endRun() {
    while (!atEnd.isEmpty()) {
      atEnd.pop().run();
    }
    filesRead.clear();
    writtenPartitions = null;
    changedFromCommit = Set.of();
  }

  /**
   * Runs the statement once, and returns its result.
   *
   * @param analyzed {@link #plan}, or a new analysis of it with the same targets
   */
  public LogicalPlan run(LogicalPlan analyzed) {
    return Errors.orThrow(() -> run(analyzed, session.sessionState().newHadoopConf()));
  }

  private LogicalPlan run(LogicalPlan analyzed, Configuration conf) throws IOException {
    List<CatalogTable> entries = new ArrayList<>();
    Set<Path> changed = directories(entries);
    for (Path directory : changedDirectories) {
      changed.add(directory.getFileSystem(conf).makeQualified(directory));
    }
    removeFilesOfDeadWriters(conf);
    if (needsGrantAtOnce) {
      awaitGrant();
    }
    changedFromCommit = changesAtOnce ? Set.of() : changed;
    files = new StatementFiles(session, conf, changed);
    AtomicReference<LogicalPlan> result = new AtomicReference<>();
    // A mark must reach the registry before the new versions let readers list the files.
    TableVersions.runAndBumpVersions(
        changesAtOnce ? changed : Set.of(),
        conf,
        () -> result.set(Errors.orThrow(() -> execute(analyzed, entries, conf))));
    return result.get();
  }

  private LogicalPlan execute(LogicalPlan analyzed, List<CatalogTable> entries, Configuration conf)
      throws IOException {
    try (StatementFiles ofRun = files) {
      ofRun.createsTablesIn(newDirectories);
      Plans.commands(analyzed).forEach(command -> ofRun.beforeCommand(command, entries));
      Runnable undo = WriteAttempts.current().undoOfNextCommit();
      LogicalPlan result;
      try {
        result = Dataset$.MODULE$.ofRows(session, analyzed).logicalPlan();
      } catch (Exception error) {
        afterFailure.run();
        boolean isUnchanged = hasHiveChangedNothing(conf);
        if (isUnchanged) {
          undo.run();
        }
        ofRun.fail(isUnchanged || (ofRun.hasOpenChanges() && hasCreatedNoTable()));
        throw error;
      }
      checkHiveOverwrites(conf);
      ofRun.finish();
      return result;
    }
  }

  /** Returns whether the statement was to create a table, which certainly does not exist. */
  private boolean hasCreatedNoTable() {
    try {
      return !newDirectories.isEmpty()
          && created.keySet().stream().noneMatch(catalog()::tableExists);
    } catch (Exception unavailable) {
      return false;
    }
  }

  /**
   * Removes the files of an earlier attempt to create a table, if the server died during that
   * attempt. Spark refuses to create a table in a directory that is not empty.
   */
  private void removeFilesOfDeadWriters(Configuration conf) throws IOException {
    for (Map.Entry<TableIdentifier, Option<URI>> table : created.entrySet()) {
      if (catalog().tableExists(table.getKey())) {
        continue;
      }
      Path directory =
          new Path(table.getValue().getOrElse(() -> catalog().defaultTablePath(table.getKey())));
      FileSystem fs = directory.getFileSystem(conf);
      // Keep the files if the statement specifies a LOCATION that contains a _SUCCESS file. They
      // may be another table's data.
      boolean mayBeInUse =
          table.getValue().isDefined() && fs.exists(new Path(directory, JobDirectory.SUCCESS));
      if (!mayBeInUse && JobDirectory.hasOnlyUnfinishedJobs(fs, directory)) {
        WriteAttempts.awaitGrantForLocks(ClusterLock.inRegistry(held));
        LOG.warn("removing {}: it contains only files from unfinished writes", directory);
        fs.delete(directory, true);
      }
      newDirectories.add(fs.makeQualified(directory));
    }
  }

  /**
   * Returns the directory of each changed table. A table that does not exist yet gets its default
   * location in the warehouse. Waits for the commits to each Delta table that will be removed. Adds
   * the tables that exist and have a directory to {@code entries}.
   */
  private Set<Path> directories(List<CatalogTable> entries) throws IOException {
    Set<Path> directories = new HashSet<>();
    for (TableIdentifier name : changedTables) {
      CatalogTable table = TableEntries.load(name, session);
      if (table != null) {
        if (table.storage().locationUri().isDefined()) {
          directories.add(new Path(table.location()));
          entries.add(table);
        }
        if (removesTables && table.provider().exists("delta"::equalsIgnoreCase)) {
          runAfterStatement(lockDeltaDirectory(new Path(table.location()), true)::close);
        }
      } else if (name.database().forall(catalog()::databaseExists)) {
        directories.add(new Path(catalog().defaultTablePath(name)));
      }
    }
    return directories;
  }

  /**
   * Takes the lock that keeps a Delta table in its directory. Commits share it, and a statement
   * that drops or renames the table needs it exclusively.
   */
  public static ClusterLock lockDeltaDirectory(Path table, boolean isExclusive) throws IOException {
    // With a final slash, the name would cover the directories below the table.
    return ClusterLock.take(
        "log of " + WriteScope.nameOf(table).replaceFirst("/+$", ""), isExclusive);
  }

  private SessionCatalog catalog() {
    return session.sessionState().catalog();
  }

  private ClusterLock take(String table, boolean isExclusive) throws IOException {
    // A lock name that ends with a slash means a directory. A partition value can end with one too.
    String name = table.endsWith("/") ? table + "." : table;
    boolean isInMemory =
        name.startsWith(Catalogs.SESSION_CATALOG + ".")
            && !session.conf().get("spark.sql.catalogImplementation").equals("hive");
    return isInMemory
        ? ClusterLock.takeInProcess(name, isExclusive)
        : ClusterLock.take(name, isExclusive);
  }
}
