package org.libra.spark.cache.tables;

import com.google.common.cache.Cache;
import com.google.common.cache.CacheBuilder;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Callable;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.TableIdentifier;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.CatalogTableType;
import org.apache.spark.sql.catalyst.catalog.SessionCatalog;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.datasources.CatalogFileIndex;
import org.apache.spark.sql.execution.datasources.FileIndex;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.InMemoryFileIndex;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.libra.spark.cache.listings.Validity;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.operations.Attachment;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.common.operations.Operations;
import org.libra.spark.compat.SparkThreads;
import org.libra.spark.registry.DirectoryVersions;
import org.libra.spark.registry.LockRegistries;
import org.libra.spark.registry.LockRegistryClient;
import org.libra.spark.registry.LockWaits;
import org.libra.spark.storage.Directories;
import org.libra.spark.storage.TableSettings;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.Option;

/**
 * Reads and changes table versions. A version is a token that changes with each write, and so
 * invalidates cached file lists. Versions are stored in Libra's registry.
 */
public final class TableVersions {
  private static final Logger LOG = LoggerFactory.getLogger(TableVersions.class);
  private static final long MAX_TABLES = 100_000;

  /**
   * A version of a table.
   *
   * @param since the {@link System#nanoTime} at which this server first saw the version
   */
  record Version(String name, long since) {
    /**
     * Returns whether this server first saw the version before the given {@link System#nanoTime}.
     */
    boolean isOlderThan(long time) {
      return since - time < 0;
    }
  }

  /** Something that the catalog has said about a table's directory, while it had this version. */
  private record Fact(String version, boolean holds) {}

  private enum Condition {
    HAS_ITS_TABLE,
    HAS_ALL_PARTITIONS
  }

  private record Question(Path directory, Condition condition) {}

  private static final Cache<Question, Fact> FACTS =
      CacheBuilder.newBuilder().maximumSize(Condition.values().length * MAX_TABLES).build();

  /**
   * An operation's substitute version. Each of its writes removes the value, so the next read
   * creates a new one.
   */
  private static final Attachment<Validity> UNTIL_OWN_WRITE = Attachment.whileRunning();

  private TableVersions() {}

  /**
   * Returns a substitute version for unversioned tables, or {@code other} if there is no request
   * id. The value changes with each request. It also changes after each write of that request, so
   * that a SQL script sees its own writes.
   */
  static Validity ofRequestOr(Validity other) {
    return DriverContext.clientOperationId().isEmpty()
        ? other
        : Operations.ofThread().getOrAttach(UNTIL_OWN_WRITE, Validity::unique);
  }

  /**
   * Returns a value that stays equal while this thread may rely on its earlier look at a catalog or
   * a directory. A batch program and a streaming query must look again each time.
   */
  static Validity ofStatement() {
    return SparkThreads.isOfStream(Thread.currentThread())
        ? Validity.unique()
        : ofRequestOr(Validity.unique());
  }

  /**
   * Returns the current version of the table that a plan node reads. Returns null if the table has
   * no reliable version. The caller must then list the files. The version does not cover partitions
   * outside of the table's directory.
   */
  static Version of(LogicalPlan node, SparkSession session) {
    Path directory = directory(node);
    if (directory == null) {
      return null;
    }
    SessionCatalog catalog = session.sessionState().catalog();
    // The table may have been replaced since the plan was made.
    return onlyIf(
        ofDirectory(directory),
        directory,
        Condition.HAS_ITS_TABLE,
        () -> directory.equals(new Path(catalog.getTableMetadata(nameOf(node)).location())));
  }

  /** Like {@link #of}, but also null if a partition lies outside of the table's directory. */
  static Version ofAllFiles(LogicalPlan node, SparkSession session) {
    Path directory = directory(node);
    if (directory == null) {
      return null;
    }
    SessionCatalog catalog = session.sessionState().catalog();
    return onlyIf(
        of(node, session),
        directory,
        Condition.HAS_ALL_PARTITIONS,
        () ->
            catalog.getTableMetadata(nameOf(node)).partitionColumnNames().isEmpty()
                || catalog
                    .listPartitions(nameOf(node), Option.empty())
                    .forall(
                        it -> Directories.isSameOrAncestor(directory, new Path(it.location()))));
  }

  private static TableIdentifier nameOf(LogicalPlan node) {
    return ((LogicalRelation) node).catalogTable().get().identifier();
  }

  /** Returns the version if a condition holds. Tests the condition once for each version. */
  private static Version onlyIf(
      Version version, Path directory, Condition condition, Callable<Boolean> test) {
    if (version == null) {
      return null;
    }
    return orNull(
        directory,
        () -> {
          Question question = new Question(directory, condition);
          Fact fact = FACTS.getIfPresent(question);
          if (fact == null || !fact.version().equals(version.name())) {
            fact = new Fact(version.name(), test.call());
            FACTS.put(question, fact);
          }
          return fact.holds() ? version : null;
        });
  }

  /** Returns the current version of a managed table's directory, or null. */
  static Version ofDirectory(Path directory) {
    LockRegistryClient registry = LockRegistries.OF_PROCESS.current();
    if (registry == null) {
      return null;
    }
    return orNull(
        directory,
        () -> {
          DirectoryVersions.Version it =
              registry.versionOfListing(
                  Directories.nameInRegistry(directory), DriverContext.operationStartNanos());
          return it == null
              ? null
              : new Version(it.registryId() + "-" + it.number(), it.learnedAt());
        });
  }

  /** Returns whether a statement may read this table with the listing of an earlier statement. */
  public static boolean mayCover(CatalogTable table) {
    return table.tableType() == CatalogTableType.MANAGED() && TableSettings.cachesFileLists();
  }

  private static Version orNull(Path directory, Callable<Version> lookup) {
    try {
      return lookup.call();
    } catch (InterruptedException cancelled) {
      throw Errors.throwUnchecked(cancelled);
    } catch (Exception error) {
      LOG.debug(
          "cannot get the version of {}; each statement lists its files again", directory, error);
      return null;
    }
  }

  /**
   * Returns the directory of the managed table that a plan node reads. Null for other nodes, and if
   * table versions are turned off.
   */
  static Path directory(LogicalPlan node) {
    if (!(node instanceof LogicalRelation table
            && table.relation() instanceof HadoopFsRelation files)
        || !table.catalogTable().exists(TableVersions::mayCover)) {
      return null;
    }
    FileIndex list = files.location();
    // Only tables that are read by listing a directory need a version. Formats such as Delta, and
    // streaming file sinks, record their files in a log.
    boolean isListed = list instanceof InMemoryFileIndex || list instanceof CatalogFileIndex;
    return isListed && list.rootPaths().size() == 1 ? list.rootPaths().head() : null;
  }

  /** Asks the registry whether file lists are cached. The last answer may be outdated. */
  static boolean areInUse() {
    LockRegistryClient registry = LockRegistries.OF_PROCESS.current();
    if (registry != null) {
      Errors.orThrow(() -> registry.refresh(DriverContext.operationStartNanos()));
    }
    return TableSettings.cachesFileLists();
  }

  /**
   * Runs an action that changes files in these directories, and gives the affected tables new
   * versions.
   */
  public static void runAndBumpVersions(
      Set<Path> directories, Configuration conf, Runnable change) {
    Runnable end = beginChange(directories, conf);
    try {
      change.run();
    } finally {
      end.run();
    }
  }

  /** The first half of {@link #runAndBumpVersions}. Returns the action to run after the change. */
  public static Runnable beginChange(Set<Path> directories, Configuration conf) {
    boolean hasId = !DriverContext.clientOperationId().isEmpty();
    List<Operation> own = List.of(hasId ? Operations.ofThread() : Operation.NONE);
    // A write without an operation id may belong to any request, so reset all open operations.
    Runnable forgetListings =
        () -> (hasId ? own : Operations.allOpen()).forEach(it -> it.attach(UNTIL_OWN_WRITE, null));
    LockRegistryClient registry =
        directories.isEmpty() ? null : Errors.orThrow(() -> LockRegistries.OF_PROCESS.forWrite());
    if (registry == null) {
      return forgetListings;
    }
    List<String> names = new ArrayList<>();
    for (Path directory : directories) {
      names.add(
          Errors.orThrow(
              () ->
                  Directories.nameInRegistry(
                      directory.toUri().getScheme() == null
                          ? directory.getFileSystem(conf).makeQualified(directory)
                          : directory)));
    }
    LockRegistryClient.Lock announced =
        Errors.orThrow(() -> registry.announceDirectoryChanges(names));
    Runnable end =
        () -> {
          announced.release();
          forgetListings.run();
        };
    try {
      LockWaits.awaitCancellably(announced::awaitAcquired);
    } catch (Exception error) {
      end.run();
      throw Errors.throwUnchecked(error);
    }
    return end;
  }
}
