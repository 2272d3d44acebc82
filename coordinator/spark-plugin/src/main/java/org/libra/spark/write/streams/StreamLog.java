package org.libra.spark.write.streams;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.stream.Stream;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.SparkEnv;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.CatalogTablePartition;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.streaming.WriteToStreamStatement;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.execution.streaming.runtime.StreamMetadata;
import org.apache.spark.sql.execution.streaming.sinks.FileStreamSink;
import org.apache.spark.sql.internal.SQLConf;
import org.libra.spark.common.Errors;
import org.libra.spark.compat.PrivateMembers;
import org.libra.spark.storage.Directories;
import org.libra.spark.write.WriteAttempts;
import org.libra.spark.write.conflicts.WriteConflict;
import org.libra.spark.write.locks.ClusterLock;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;
import scala.jdk.javaapi.OptionConverters;

/**
 * The directory {@code _spark_metadata}, in which a streaming query lists the files that it has
 * written. As soon as that log exists, Spark reads no other file of the parent directory.
 *
 * <p><b>Invariant:</b> the log of a query that was allowed to start is never empty. Spark creates
 * an empty log when it builds the sink, before any check. So the plug-in removes an empty log at
 * once, and {@linkplain #open opens} the log after the last check, under a lock that excludes
 * commits.
 *
 * <p>A log belongs to one query, which claims it with the id in its checkpoint. Spark skips each
 * micro-batch whose number is in the log, whichever query has written it.
 */
public final class StreamLog {
  /** Begins the name of the empty file by which a query claims the log. The rest is its id. */
  private static final String CLAIM = "_query-";

  private static final String IGNORE_LOGS = SQLConf.FILESTREAM_SINK_METADATA_IGNORED().key();

  private final Path directory;
  private final Path log;
  private final Configuration conf;
  private final FileSystem files;

  /** Whether {@link #open} has created the log. */
  private boolean isNew;

  /** The claim that {@link #open} has added; null if there is none. */
  private Path addedClaim;

  /** Describes the log of an output directory. Neither of them need exist. */
  public StreamLog(Path directory, Configuration conf) {
    this.conf = conf;
    files = Errors.orThrow(() -> directory.getFileSystem(conf));
    this.directory = files.makeQualified(directory);
    log = new Path(this.directory, FileStreamSink.metadataDir());
  }

  /** Returns the log of a sink that writes plain files; empty for all other sinks. */
  static Optional<StreamLog> of(Table sink, SparkSession session) {
    return sink instanceof FileStreamSink fileSink
        ? Optional.of(
            new StreamLog(
                new Path(PrivateMembers.directoryOf(fileSink)),
                session.sessionState().newHadoopConf()))
        : Optional.empty();
  }

  /**
   * Removes the empty log that Spark has just created for a new query, and refuses the query if a
   * log would hide files. This is the first hook that sees the query of a batch or a pipeline.
   */
  public static void beforeAnalysis(LogicalPlan plan, SparkSession session) {
    if (plan instanceof WriteToStreamStatement stream) {
      of(stream.sink(), session)
          .ifPresent(
              log -> {
                Errors.orThrow(() -> Directories.removeIfEmpty(log.files, log.log));
                log.refuseToHideFiles(stream.catalogTable(), session);
              });
    }
  }

  /** Returns whether the log exists, and makes Spark ignore the files that it does not list. */
  public boolean hidesOtherFiles() throws IOException {
    return !conf.getBoolean(IGNORE_LOGS, false) && files.exists(log);
  }

  /** Returns whether the directory has data files, although no query was allowed to start. */
  boolean isEmptyBesideFiles() throws IOException {
    // A query that starts meanwhile opens the log before it writes a file.
    return entries().isEmpty() && hasDataFiles(directory) && entries().isEmpty();
  }

  /** If only one session ignores the log, the log still hides files from all other sessions. */
  private boolean isIgnoredByAllSessions() {
    return conf.getBoolean(IGNORE_LOGS, false)
        && SparkEnv.get().conf().getBoolean(IGNORE_LOGS, false);
  }

  /**
   * Throws {@code UNSUPPORTED_FEATURE} if a new log would hide data files.
   *
   * @param table the table of the directory, whose partitions can lie elsewhere
   */
  public void refuseToHideFiles(Option<CatalogTable> table, SparkSession session) {
    if (!isIgnoredByAllSessions()
        && Errors.orThrow(() -> entries().isEmpty() && hasDataFiles(table, session))) {
      throw Errors.raise(
          "UNSUPPORTED_FEATURE",
          "0A000",
          "A streaming query cannot write to "
              + nameOf(table)
              + ", because it has files that no streaming query has written. Spark would then read"
              + " only the files in the query's _spark_metadata log, and hide the present rows."
              + " Write to an empty table or directory, or use a format such as Delta or Iceberg.");
    }
  }

  private boolean hasDataFiles(Option<CatalogTable> table, SparkSession session)
      throws IOException {
    if (hasDataFiles(directory)) {
      return true;
    }
    if (table.exists(
        it -> it.tracksPartitionsInCatalog() && it.partitionColumnNames().nonEmpty())) {
      for (CatalogTablePartition partition :
          CollectionConverters.asJava(
              session
                  .sessionState()
                  .catalog()
                  .listPartitions(table.get().identifier(), Option.empty()))) {
        Path location = new Path(partition.location());
        if (!Directories.isSameOrAncestor(directory, location) && hasDataFiles(location)) {
          return true;
        }
      }
    }
    return false;
  }

  private boolean hasDataFiles(Path parent) throws IOException {
    List<FileStatus> entries = List.of(Directories.list(parent.getFileSystem(conf), parent));
    List<String> names = entries.stream().map(it -> it.getPath().getName()).toList();
    // Many programs keep their checkpoint in the output directory.
    if (!parent.equals(directory) && names.containsAll(Set.of("metadata", "offsets"))) {
      return false;
    }
    for (FileStatus entry : entries) {
      String name = entry.getPath().getName();
      if (!Directories.isHidden(name)
          && (entry.isFile() || hasDataFiles(Directories.child(parent, name)))) {
        return true;
      }
    }
    return false;
  }

  /** Returns the names of the files in the log. */
  private List<String> entries() throws IOException {
    return namesIn(files, log);
  }

  static List<String> namesIn(FileSystem files, Path directory) throws IOException {
    return Stream.of(Directories.list(files, directory)).map(it -> it.getPath().getName()).toList();
  }

  /**
   * Throws {@code UNSUPPORTED_FEATURE} if the log belongs to a query with another checkpoint. A log
   * without a claim belongs to a checkpoint that has reached the log's last micro-batch.
   */
  public void refuseOtherQuery(Path checkpoint, Option<CatalogTable> table) throws IOException {
    List<String> entries = entries();
    if (entries.isEmpty()) {
      return;
    }
    long written = ManagedCheckpoints.lastBatch(entries);
    long planned = lastPlannedBatch(checkpoint);
    Optional<String> own = queryIdIn(checkpoint).map(id -> CLAIM + id);
    List<String> claims = entries.stream().filter(it -> it.startsWith(CLAIM)).toList();
    // Spark records a micro-batch in the checkpoint just before the sink gets it.
    boolean isOwn =
        claims.isEmpty()
            ? written < 0 || planned <= written + 1
            : claims.equals(own.stream().toList());
    if (!isOwn || planned < written) {
      throw usedByAnotherQuery(nameOf(table));
    }
  }

  static RuntimeException usedByAnotherQuery(String target) {
    return Errors.raise(
        "UNSUPPORTED_FEATURE",
        "0A000",
        "A streaming query with another checkpoint has used "
            + target
            + ". A file-based table or directory takes only one, because Spark would skip the rows"
            + " of a second. Start the query with the same checkpointLocation as before, or else"
            + " with the same user, queryName and sources. Or truncate the table, write to an empty"
            + " directory, or use Delta or Iceberg.");
  }

  private String nameOf(Option<CatalogTable> table) {
    return table.isDefined() ? table.get().qualifiedName() : directory.toString();
  }

  private long lastPlannedBatch(Path checkpoint) throws IOException {
    Path offsets = new Path(checkpoint, "offsets");
    return ManagedCheckpoints.lastBatch(namesIn(offsets.getFileSystem(conf), offsets));
  }

  private Optional<String> queryIdIn(Path checkpoint) {
    return OptionConverters.toJava(StreamMetadata.read(new Path(checkpoint, "metadata"), conf))
        .map(StreamMetadata::id);
  }

  /** Gives a new checkpoint its id. Spark would do that only after the last rule. */
  private String createQueryId(Path checkpoint) {
    StreamMetadata metadata = new StreamMetadata(UUID.randomUUID().toString());
    StreamMetadata.write(metadata, new Path(checkpoint, "metadata"), conf);
    return metadata.id();
  }

  /**
   * Creates and claims the log of a query that has passed all checks. Throws if it would hide
   * files, such as those of an INSERT that has committed since the first check, or if the log
   * belongs to another query.
   *
   * @param checkpoint the query's checkpoint, whose lock the caller holds
   * @param claim the reservation of the table for a managed checkpoint; empty for other checkpoints
   */
  void open(
      Path checkpoint,
      Option<CatalogTable> table,
      Optional<ManagedCheckpoints.Claim> claim,
      SparkSession session)
      throws IOException {
    try (ClusterLock lock = lock(true)) {
      refuseToHideFiles(table, session);
      refuseOtherQuery(checkpoint, table);
      List<String> entries = entries();
      List<String> added = new ArrayList<>();
      claim.flatMap(it -> it.fileToAdd(entries)).ifPresent(added::add);
      String own = CLAIM + queryIdIn(checkpoint).orElseGet(() -> createQueryId(checkpoint));
      if (!entries.contains(own)) {
        isNew = entries.isEmpty();
        addedClaim = new Path(log, own);
        added.add(own);
      }
      WriteAttempts.awaitGrantForLocks(ClusterLock.inRegistry(List.of(lock)));
      for (String name : added) {
        Directories.create(files, log);
        files.create(new Path(log, name)).close();
      }
    }
  }

  /** Undoes {@link #open} for a query that has failed to start. */
  void closeUnused() throws IOException {
    if (addedClaim == null) {
      return;
    }
    try (ClusterLock lock = lock(true)) {
      // Without the claim, the table was truncated, and the log may be that of another query.
      if (files.exists(addedClaim)) {
        boolean isUnused = isNew && !hasDataFiles(directory);
        lock.checkStillHeld();
        files.delete(isUnused ? log : addedClaim, true);
      }
    }
  }

  /**
   * Throws a {@link WriteConflict} if the table was overwritten, truncated or dropped since the
   * query has claimed its log. A new log would lack the earlier micro-batches, and hide other rows.
   */
  public void checkClaim(String queryId) throws IOException {
    if (!files.exists(new Path(log, CLAIM + queryId))) {
      throw WriteConflict.of(directory.toString(), null);
    }
  }

  /**
   * Runs the step that adds a micro-batch to the log. The lock keeps it from falling between an
   * overwrite's check of what it has read, and that overwrite's deletion of the files.
   */
  public void commit(String queryId, Runnable addBatch) throws IOException {
    try (ClusterLock lock = lock(false)) {
      checkClaim(queryId);
      WriteAttempts.awaitGrantForLocks(ClusterLock.inRegistry(List.of(lock)));
      addBatch.run();
    }
  }

  private ClusterLock lock(boolean isExclusive) throws IOException {
    String name = Directories.nameInRegistry(directory);
    return ClusterLock.takeDirectories(name, List.of(name), isExclusive);
  }
}
