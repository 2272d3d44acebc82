package org.libra.spark.cache.listings;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.Path;
import org.apache.spark.SparkConf;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.datasources.FileIndex;
import org.apache.spark.sql.execution.datasources.FileStatusCache;
import org.apache.spark.sql.execution.datasources.InMemoryFileIndex;
import org.apache.spark.sql.execution.datasources.SharedInMemoryCache;
import org.apache.spark.sql.internal.SQLConf;
import org.apache.spark.sql.internal.StaticSQLConf;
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
  public interface Source extends Function<Path, Answer> {}

  private static final Source NO_SOURCE = root -> null;

  private final FileStatusCache ofSpark;
  private Source source;
  private Source sourceOfRefresh = NO_SOURCE;
  private Answer answer;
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

  /** Refreshes an index, if possible with the listings of the current statement. */
  public static void refresh(FileIndex index, Validity validity, SparkSession session) {
    ListingHook hook = of(index);
    if (hook == null) {
      index.refresh();
      return;
    }
    InMemoryFileIndex files = (InMemoryFileIndex) index;
    var options = CollectionConverters.asJava(PrivateMembers.optionsOf(files));
    var lister = new DirectoryLister(session, files.hadoopConf(), options);
    List<Path> roots = CollectionConverters.asJava(index.rootPaths());
    synchronized (hook) {
      Map<Path, Long> listedAt = new HashMap<>();
      roots.forEach(root -> listedAt.put(root, hook.listedAt(root)));
      hook.sourceOfRefresh =
          first -> {
            Map<Path, FileList> lists = StatementListings.list(lister, roots, validity);
            // Never replace a listing with an older one, because a later statement of the session
            // may use the index too.
            boolean isOlder =
                roots.stream().anyMatch(it -> lists.get(it).listedAt() - listedAt.get(it) < 0);
            return new Answer(isOlder ? lister.list(roots) : lists, validity);
          };
      index.refresh();
    }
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
      answer = source.apply(root);
      source = NO_SOURCE;
    }
    return listOf(root) == null ? ofSpark.getLeafFiles(root) : Option.apply(listOf(root).files());
  }

  @Override
  public void putLeafFiles(Path root, FileStatus[] files) {
    ofSpark.putLeafFiles(root, files);
  }

  /**
   * Each refresh of the index calls this first. If Spark itself has started the refresh, no earlier
   * listing is reused.
   */
  @Override
  public synchronized void invalidateAll() {
    answer = null;
    sparkListedAt = System.nanoTime();
    source = sourceOfRefresh;
    sourceOfRefresh = NO_SOURCE;
    ofSpark.invalidateAll();
  }
}
