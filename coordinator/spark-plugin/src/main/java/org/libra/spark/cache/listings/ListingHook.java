package org.libra.spark.cache.listings;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.BooleanSupplier;
import java.util.function.Function;
import java.util.function.Supplier;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.Path;
import org.apache.spark.SparkConf;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.datasources.FileIndex;
import org.apache.spark.sql.execution.datasources.FileStatusCache;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.InMemoryFileIndex;
import org.apache.spark.sql.execution.datasources.NoopCache$;
import org.apache.spark.sql.execution.datasources.SharedInMemoryCache;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.internal.StaticSQLConf;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.PrivateMembers;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Passes the plug-in's listings to one of Spark's file indexes.
 *
 * <p>An InMemoryFileIndex lists its roots in its constructor, before any rule sees it. But it first
 * asks its FileStatusCache, so this class takes the place of that cache. Spark still lists the
 * roots for which it gets no answer.
 */
public final class ListingHook extends FileStatusCache {
  /** The listings of root directories, and how long they are valid. */
  public record Answer(Map<Path, FileList> files, Validity validity) {}

  /**
   * Lists the root that an index asks for, and perhaps other roots too. Returns null to let Spark
   * list it.
   */
  public interface Source extends Function<Path, Answer> {
    /**
     * Gets the root for which it had no answer, as soon as Spark has listed all roots. Returns
     * whether that listing is known to show only whole commits.
     */
    default boolean checkListingOfSpark(Path root) {
      return false;
    }
  }

  private static final Source NO_SOURCE = root -> null;

  private final FileStatusCache ofSpark;
  private Source source;
  private Source sourceOfRefresh = NO_SOURCE;
  private Answer answer;

  /** Calls {@link Source#checkListingOfSpark}; null unless Spark is listing the roots. */
  private BooleanSupplier checkOfSpark;

  private boolean isWhole;
  private long sparkListedAt = System.nanoTime();

  /** Creates the cache for a new index. */
  public ListingHook(FileStatusCache ofSpark, Source source) {
    this.ofSpark = ofSpark;
    this.source = source;
  }

  /** Makes each index that Spark creates from now on ask this source. */
  public static void install(SparkConf server, Source source) {
    long maxBytes = (Long) server.get(SQLConf.HIVE_FILESOURCE_PARTITION_FILE_CACHE_SIZE());
    long ttlSeconds = (Long) server.get(StaticSQLConf.METADATA_CACHE_TTL_SECONDS());
    SharedListings.configure(maxBytes, ttlSeconds);
    PrivateMembers.setSharedStatusCache(
        new SharedInMemoryCache(Math.max(0, maxBytes), ttlSeconds) {
          @Override
          public FileStatusCache createForNewClient() {
            return new ListingHook(super.createForNewClient(), source);
          }
        });
  }

  private static ListingHook of(FileIndex index) {
    return index.getClass() == InMemoryFileIndex.class
            && PrivateMembers.statusCacheOf((InMemoryFileIndex) index) instanceof ListingHook hook
        ? hook
        : null;
  }

  /** Returns an index with the present files of another one, without a listing. */
  public static FileIndex copyOf(InMemoryFileIndex index, HadoopFsRelation relation) {
    Map<Path, List<FileStatus>> byRoot = new HashMap<>();
    index.rootPaths().foreach(root -> byRoot.put(root, new ArrayList<>()));
    synchronized (index) {
      for (FileStatus file : CollectionConverters.asJava(index.leafFiles()).values()) {
        Path root = file.getPath();
        while (root != null && !byRoot.containsKey(root)) {
          root = root.getParent();
        }
        // The file system can spell a root differently. The index joins the files of all roots.
        byRoot.get(root == null ? index.rootPaths().head() : root).add(file);
      }
    }
    Map<Path, FileList> lists = new HashMap<>();
    long listedAt = DriverContext.operationStartNanos();
    byRoot.forEach(
        (root, files) -> lists.put(root, new FileList(files.toArray(FileStatus[]::new), listedAt)));
    Answer answer = new Answer(lists, Validity.unique());
    return new InMemoryFileIndex(
        relation.sparkSession(),
        index.rootPaths(),
        Plans.map(CollectionConverters.asJava(PrivateMembers.optionsOf(index))),
        Option.apply(relation.schema()),
        new ListingHook(NoopCache$.MODULE$, root -> answer),
        Option.empty(),
        Option.empty());
  }

  /** Returns the validity of the files of a new index; null if Spark has listed them. */
  public static Validity validityOf(FileIndex index) {
    ListingHook hook = of(index);
    if (hook == null) {
      return null;
    }
    synchronized (hook) {
      return hook.answer == null ? null : hook.answer.validity();
    }
  }

  /** Returns whether the files of an index are already known to show only whole commits. */
  public static boolean isWhole(FileIndex index) {
    ListingHook hook = of(index);
    if (hook == null) {
      return false;
    }
    synchronized (hook) {
      return hook.isWhole;
    }
  }

  /**
   * Refreshes an index with whole commits, if possible from the listings of the current statement.
   *
   * @return false if the index keeps its files: a root that was a file is gone, or {@link
   *     WholeCommits#list} has returned null
   */
  public static boolean refresh(FileIndex index, Validity validity, SparkSession session) {
    if (!(index instanceof InMemoryFileIndex files)) {
      // Other indexes list only when they are used.
      index.refresh();
      return true;
    }
    List<Path> roots = CollectionConverters.asJava(index.rootPaths());
    ListingHook hook = of(index);
    if (hook == null) {
      return refreshBySpark(index, roots);
    }
    var options = CollectionConverters.asJava(PrivateMembers.optionsOf(files));
    var lister = new DirectoryLister(session, files.hadoopConf(), options);
    Map<Path, FileList> lists = StatementListings.listWhole(lister, roots, validity);
    if (lists != null && hook.hasNewerThan(lists)) {
      lists = StatementListings.listWhole(lister, roots, Validity.unique());
    }
    if (lists == null || (!lister.ignoresMissingFiles() && hasLostRootFile(files, lists))) {
      return false;
    }
    return hook.replaceFiles(index, new Answer(lists, validity)) || refreshBySpark(index, roots);
  }

  /**
   * The roots of a wildcard are the files that it has once matched. Without those that an overwrite
   * has replaced, a read would succeed with too few rows.
   */
  private static boolean hasLostRootFile(InMemoryFileIndex index, Map<Path, FileList> lists) {
    synchronized (index) {
      return lists.keySet().stream()
          .anyMatch(it -> lists.get(it).files().length == 0 && index.leafFiles().contains(it));
    }
  }

  private static boolean refreshBySpark(FileIndex index, List<Path> roots) {
    Supplier<Boolean> refresh =
        () -> {
          synchronized (index) {
            index.refresh();
          }
          return true;
        };
    return WholeCommits.in(roots).list(refresh) != null;
  }

  /** Returns false if the index has not asked for the files, and has listed them itself. */
  private boolean replaceFiles(FileIndex index, Answer files) {
    synchronized (index) {
      synchronized (this) {
        // Never replace a listing with an older one, because a later statement of the session may
        // use the index too.
        if (!hasNewerThan(files.files())) {
          sourceOfRefresh = root -> files;
          index.refresh();
        }
        return isWhole;
      }
    }
  }

  private synchronized boolean hasNewerThan(Map<Path, FileList> lists) {
    return lists.keySet().stream().anyMatch(it -> lists.get(it).listedAt() - listedAt(it) < 0);
  }

  private FileList listOf(Path root) {
    return answer == null ? null : answer.files().get(root);
  }

  private long listedAt(Path root) {
    return listOf(root) == null ? sparkListedAt : listOf(root).listedAt();
  }

  @Override
  public synchronized Option<FileStatus[]> getLeafFiles(Path root) {
    if (answer == null) {
      Source asked = source;
      source = NO_SOURCE;
      answer = asked.apply(root);
      if (answer != null) {
        isWhole = answer.files().values().stream().allMatch(FileList::isWhole);
      } else if (asked != NO_SOURCE) {
        checkOfSpark = () -> asked.checkListingOfSpark(root);
      }
    }
    isWhole &= listOf(root) != null;
    return listOf(root) == null ? ofSpark.getLeafFiles(root) : Option.apply(listOf(root).files());
  }

  @Override
  public synchronized void putLeafFiles(Path root, FileStatus[] files) {
    if (checkOfSpark != null) {
      isWhole = checkOfSpark.getAsBoolean();
      checkOfSpark = null;
    }
    ofSpark.putLeafFiles(root, files);
  }

  /**
   * Each refresh of the index calls this first. If Spark itself has started the refresh, no earlier
   * listing is reused.
   */
  @Override
  public synchronized void invalidateAll() {
    answer = null;
    checkOfSpark = null;
    isWhole = false;
    sparkListedAt = System.nanoTime();
    source = sourceOfRefresh;
    sourceOfRefresh = NO_SOURCE;
    ofSpark.invalidateAll();
  }
}
