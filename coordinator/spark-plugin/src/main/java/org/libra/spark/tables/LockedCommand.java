package org.libra.spark.tables;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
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
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.errors.SparkCoreErrors;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.analysis.NoSuchNamespaceException;
import org.apache.spark.sql.catalyst.analysis.NoSuchTableException;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.CatalogTableType;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.Dataset$;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.ExternalCommandRunner;
import org.apache.spark.sql.util.CaseInsensitiveStringMap;
import org.libra.spark.common.Driver;
import org.libra.spark.common.Errors;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.Option;

/**
 * A statement that waits for its locks, runs, tells all servers what it has changed, and releases
 * the locks however it ends.
 *
 * <p>No deadlock is possible: locks are taken in the order of their names, and a statement that has
 * its locks takes no others but those of its commits. Whoever waits can be cancelled.
 */
public final class LockedCommand implements ExternalCommandRunner {
  private static final Logger LOG = LoggerFactory.getLogger(LockedCommand.class);

  /** File systems allow 255 bytes. */
  private static final int MAX_NAME_LENGTH = 200;

  private static final TableLocks TABLES = new TableLocks();

  /** The threads that wait, with their operations. */
  private static final Map<Thread, String> WAITING = new ConcurrentHashMap<>();

  /**
   * A local property with a key of {@link #RUNNING}. Spark commits in another thread, and passes
   * such properties on.
   */
  private static final String PROPERTY = "libra.lockedCommand";

  private static final Map<String, LockedCommand> RUNNING = new ConcurrentHashMap<>();

  private final SparkSession session;
  private final LogicalPlan plan;

  /** The names of the locks that the statement needs; true for exclusive ones. */
  private final SortedMap<String, Boolean> needed = new TreeMap<>();

  /** Tables whose columns, partitions or files the statement changes without a commit protocol. */
  private final Set<TableIdentifier> changedTables = new HashSet<>();

  private final Set<Path> changedFolders = new HashSet<>();

  /** Tables that the statement may create, each with its folder if the statement names one. */
  private final Map<TableIdentifier, Option<URI>> created = new HashMap<>();

  /** The folders of those that do not exist yet. */
  private final Set<Path> newFolders = new HashSet<>();

  /** What the statement's plan assumes about the tables that it writes. */
  private final Map<TableIdentifier, List<Object>> assumed = new HashMap<>();

  private final List<FileSystemLock> held = new ArrayList<>();

  /** What is done when the statement has ended, the last step first. */
  private final Deque<Runnable> atEnd = new ConcurrentLinkedDeque<>();

  LockedCommand(SparkSession session, LogicalPlan plan) {
    this.session = session;
    this.plan = plan;
  }

  void needs(String lock, boolean isExclusive) {
    needed.merge(lock, isExclusive, Boolean::logicalOr);
  }

  void changes(TableIdentifier table) {
    changedTables.add(table);
  }

  void changes(Path folder) {
    changedFolders.add(folder);
  }

  /** Notes that the statement needs an empty folder for a table, if the table does not exist. */
  void creates(TableIdentifier table, Option<URI> location) {
    created.put(table, location);
  }

  /**
   * Notes that the plan is right only while the table has its present folder, format and columns.
   */
  void reliesOn(TableIdentifier table) {
    assumed.put(table, layout(table));
  }

  private List<Object> layout(TableIdentifier name) {
    CatalogTable table = table(name, session);
    return table == null
        ? List.of()
        : List.of(
            table.storage().locationUri(),
            table.provider(),
            table.schema(),
            table.partitionColumnNames(),
            table.bucketSpec());
  }

  /**
   * Returns the names of the locks in the order in which they are taken. An exclusive lock has the
   * value true.
   */
  SortedMap<String, Boolean> neededLocks() {
    return Collections.unmodifiableSortedMap(needed);
  }

  boolean changesNothing() {
    return needed.isEmpty() && changedTables.isEmpty() && changedFolders.isEmpty();
  }

  /** The statement that this thread works for, if it has its locks; else null. */
  public static LockedCommand current() {
    String key = Driver.property(PROPERTY);
    return key == null ? null : RUNNING.get(key);
  }

  /** Fails if another server has taken a lock from this statement. */
  public void checkLocks() throws IOException {
    for (FileSystemLock lock : held) {
      lock.check();
    }
  }

  public boolean createsTableIn(Path folder) {
    return newFolders.contains(folder);
  }

  /**
   * Runs an action when the statement has ended, before its locks are released. The action must not
   * fail.
   */
  public void atEnd(Runnable action) {
    atEnd.push(action);
  }

  /** Ends an operation that still waits. */
  public static void cancel(String operation) {
    for (Thread thread : WAITING.keySet()) {
      WAITING.computeIfPresent(
          thread, (it, waits) -> waits.equals(operation) ? interrupt(it) : waits);
    }
  }

  /** Interrupts a thread; null, so that it is no longer in the map. */
  private static String interrupt(Thread thread) {
    thread.interrupt();
    return null;
  }

  @Override
  public String[] executeCommand(String name, CaseInsensitiveStringMap options) {
    String key = UUID.randomUUID().toString();
    try {
      needed.forEach(this::take);
      RUNNING.put(key, this);
      session.sparkContext().setLocalProperty(PROPERTY, key);
      run();
      return new String[0];
    } catch (IOException error) {
      throw new UncheckedIOException("nothing was written: " + error.getMessage(), error);
    } finally {
      session.sparkContext().setLocalProperty(PROPERTY, null);
      RUNNING.remove(key);
      while (!atEnd.isEmpty()) {
        atEnd.pop().run();
      }
      held.clear();
    }
  }

  private void run() throws IOException {
    for (Map.Entry<TableIdentifier, List<Object>> table : assumed.entrySet()) {
      if (!table.getValue().equals(layout(table.getKey()))) {
        throw new IOException(
            "another statement has dropped, renamed or changed "
                + table.getKey().unquotedString()
                + " meanwhile");
      }
    }
    Configuration conf = session.sessionState().newHadoopConf();
    Map<TableIdentifier, Path> folders = TableSettings.keepsFileLists() ? folders() : Map.of();
    Set<Path> changed = new HashSet<>(folders.values());
    for (Path folder : changedFolders) {
      changed.add(folder.getFileSystem(conf).makeQualified(folder));
    }
    removeFilesOfDeadWriters(conf);
    checkLocks();
    atEnd(() -> folders.forEach((table, folder) -> keepVersionIfManaged(table, folder, conf)));
    TableVersions.change(changed, conf, () -> Dataset$.MODULE$.ofRows(session, plan));
  }

  /**
   * A server that dies while it creates a table leaves files. Spark would then refuse to create the
   * table for ever.
   */
  private void removeFilesOfDeadWriters(Configuration conf) throws IOException {
    for (Map.Entry<TableIdentifier, Option<URI>> table : created.entrySet()) {
      if (catalog().tableExists(table.getKey())) {
        continue;
      }
      Path folder =
          new Path(table.getValue().getOrElse(() -> catalog().defaultTablePath(table.getKey())));
      FileSystem fs = folder.getFileSystem(conf);
      // After a complete commit, a folder that the statement names may belong to a table of another
      // name.
      boolean mayBeInUse =
          table.getValue().isDefined() && fs.exists(new Path(folder, JobFolder.SUCCESS));
      if (!mayBeInUse && JobFolder.hasOnlyUnfinishedJobs(fs, folder)) {
        checkLocks();
        LOG.warn("removing {}: it has only the files of writes that have not ended", folder);
        fs.delete(folder, true);
      }
      newFolders.add(fs.makeQualified(folder));
    }
  }

  /**
   * The folders of the changed tables. For a table that does not exist, it is the folder of a
   * managed table.
   */
  private Map<TableIdentifier, Path> folders() {
    Map<TableIdentifier, Path> folders = new HashMap<>();
    for (TableIdentifier name : changedTables) {
      CatalogTable table = table(name, session);
      if (table != null) {
        table.storage().locationUri().foreach(folder -> folders.put(name, new Path(folder)));
      } else if (name.database().forall(catalog()::databaseExists)) {
        folders.put(name, new Path(catalog().defaultTablePath(name)));
      }
    }
    return folders;
  }

  /**
   * Gives a managed table its first version, and removes that of a table that is gone. Other tables
   * get none, because the version would lie among other people's files.
   */
  private void keepVersionIfManaged(TableIdentifier name, Path folder, Configuration conf) {
    try {
      CatalogTable table = table(name, session);
      if (table == null) {
        TableNotes.remove(folder, conf);
      } else if (table.tableType() == CatalogTableType.MANAGED()
          && folder.equals(new Path(catalog().defaultTablePath(name)))) {
        TableNotes.createIfMissing(folder, conf);
      }
    } catch (Exception error) {
      // The statement has ended. Without a version, the table's files are listed for each
      // statement.
      LOG.warn("cannot create or remove the version of {}", folder, error);
    }
  }

  /** The catalog's record of a table; null if there is none. */
  static CatalogTable table(TableIdentifier name, SparkSession session) {
    SessionCatalog catalog = session.sessionState().catalog();
    try {
      return catalog.tableExists(name) ? catalog.getTableMetadata(name) : null;
    } catch (NoSuchNamespaceException | NoSuchTableException droppedMeanwhile) {
      return null;
    }
  }

  private SessionCatalog catalog() {
    return session.sessionState().catalog();
  }

  /** Takes a lock, here and among all servers, unless the operation is cancelled first. */
  private void take(String name, boolean isExclusive) {
    TableLocks.Side side = TABLES.side(name, isExclusive);
    await(
        () -> {
          side.takeUnlessInterrupted();
          atEnd(side::release);
          if (TableSettings.sharesCatalog()) {
            Path folder = lockFolder(name);
            FileSystem fs = folder.getFileSystem(session.sessionState().newHadoopConf());
            FileSystemLock lock = FileSystemLock.take(name, fs, folder, isExclusive);
            atEnd(lock::release);
            held.add(lock);
          }
        });
  }

  /** The folder of a lock. It is in the folder of the default schema, which all servers know. */
  private Path lockFolder(String lock) {
    Path schema = new Path(catalog().getDatabaseMetadata("default").locationUri());
    String name = URLEncoder.encode(lock, StandardCharsets.UTF_8);
    if (name.length() > MAX_NAME_LENGTH) {
      name = UUID.nameUUIDFromBytes(lock.getBytes(StandardCharsets.UTF_8)).toString();
    }
    return new Path(schema, "_libra/turns/" + name);
  }

  private interface Wait {
    void run() throws IOException, InterruptedException;
  }

  /** Waits for something, unless the operation is cancelled first. */
  private static void await(Wait wait) {
    Thread thread = Thread.currentThread();
    String operation = Driver.operation();
    WAITING.put(thread, operation);
    Exception failure = null;
    try {
      wait.run();
    } catch (IOException | InterruptedException error) {
      failure = error;
    }
    boolean isCancelled = WAITING.remove(thread) == null;
    if (isCancelled) {
      // It may have got the lock just before it was interrupted.
      Thread.interrupted();
      // As if one of its jobs had been cancelled: it has written nothing.
      throw Errors.unchecked(SparkCoreErrors.sparkJobCancelledAsPartOfJobGroupError(-1, operation));
    }
    if (failure != null) {
      throw Errors.unchecked(failure);
    }
  }
}
