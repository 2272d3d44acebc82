package org.libra.spark.write.streams;

import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;
import org.apache.commons.codec.digest.DigestUtils;
import org.apache.commons.lang3.math.NumberUtils;
import org.apache.hadoop.fs.FileStatus;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.analysis.NoSuchTableException;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.streaming.StreamingRelationV2;
import org.apache.spark.sql.catalyst.streaming.WriteToStream;
import org.apache.spark.sql.catalyst.streaming.WriteToStreamStatement;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.connector.catalog.TableCatalog;
import org.apache.spark.sql.connector.catalog.V1Table;
import org.apache.spark.sql.execution.datasources.DataSource;
import org.apache.spark.sql.execution.streaming.runtime.StreamingRelation;
import org.apache.spark.sql.execution.streaming.sinks.FileStreamSink;
import org.apache.spark.sql.util.CaseInsensitiveStringMap;
import org.libra.spark.catalog.Catalogs;
import org.libra.spark.catalog.TableEntries;
import org.libra.spark.catalog.objects.Securable;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRule;
import org.libra.spark.compat.CaseClass;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.grants.HomeDirectories;
import org.libra.spark.storage.Directories;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import scala.Option;
import scala.jdk.javaapi.CollectionConverters;
import scala.jdk.javaapi.OptionConverters;

/**
 * Gives a stream to a table a checkpoint, if it has none: {@code TABLE_ID/QUERY} in the user's
 * {@linkplain HomeDirectories#checkpointsOf directory}. A later table of the same name has another
 * id, so its stream starts from the beginning.
 *
 * <p>The way in which these names are computed must never change: a stream that misses its
 * checkpoint writes its rows again.
 */
public record ManagedCheckpoints(SparkSession session, Supplier<String> user) implements PlanRule {
  private static final Logger LOG = LoggerFactory.getLogger(ManagedCheckpoints.class);

  /** The file beside a table's checkpoints that has its last known name, one part in each line. */
  private static final String NAME_FILE = "_table";

  /** Begins the name of an empty file in the log of a file-based table. The rest is its id. */
  private static final String CLAIM = "_libra-";

  /** A table that is not found may only have been renamed, so its checkpoints stay this long. */
  private static final long RETENTION_MS = TimeUnit.DAYS.toMillis(30);

  /** The options that select the data of a source, besides its path. */
  private static final List<String> DATA_OPTIONS =
      List.of("pathGlobFilter", "subscribe", "subscribePattern", "assign");

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    if (plan instanceof WriteToStreamStatement stream
        && (stream.catalogTable().isDefined() || stream.catalogAndIdent().isDefined())
        && stream.userSpecifiedCheckpointLocation().isEmpty()
        && session.sessionState().conf().checkpointLocation().isEmpty()) {
      return HomeDirectories.current()
          .checkpointsOf(user.get())
          .map(root -> Errors.orThrow(() -> withCheckpoint(stream, new Path(root))))
          .orElse(plan);
    }
    return plan;
  }

  private LogicalPlan withCheckpoint(WriteToStreamStatement stream, Path root)
      throws IOException, NoSuchTableException {
    List<String> table =
        stream
            .catalogAndIdent()
            .map(it -> Catalogs.fullName(it._1(), it._2()))
            .getOrElse(() -> nameOf(stream.catalogTable().get()));
    String query =
        directoryOfQuery(OptionConverters.toJava(stream.userSpecifiedName()), stream.inputQuery());
    Optional<String> id =
        stream.sink() instanceof FileStreamSink
            ? Optional.of(idForClaim(stream.catalogTable().get(), root, query))
            : idOf(table);
    if (id.isEmpty()) {
      // Without a table id there is no managed checkpoint. Spark then asks for a
      // checkpointLocation.
      return stream;
    }
    Path directory = new Path(root, id.get());
    try (OutputStream file = files(root).create(new Path(directory, NAME_FILE))) {
      file.write(String.join("\n", table).getBytes(StandardCharsets.UTF_8));
    }
    removeAbandoned(root);
    String checkpoint = new Path(directory, query).toString();
    return CaseClass.copy(stream, "userSpecifiedCheckpointLocation", Option.apply(checkpoint));
  }

  /**
   * Returns the last part of a query's checkpoint path. Throws if the query has no name, and its
   * sources do not identify it.
   */
  public String directoryOfQuery(Optional<String> queryName, LogicalPlan input) {
    return queryName
        .map(HomeDirectories::directoryName)
        .orElseGet(() -> "_from-" + digest(sourcesOf(input)));
  }

  private List<String> nameOf(CatalogTable table) {
    String catalog = TableEntries.catalogOf(table, session).orElse(Catalogs.SESSION_CATALOG);
    return List.of(catalog, table.database(), table.identifier().table());
  }

  private List<String> sourcesOf(LogicalPlan query) {
    return CollectionConverters.asJava(query.collectLeaves()).stream()
        .filter(LogicalPlan::isStreaming)
        .map(this::describe)
        .toList();
  }

  private String describe(LogicalPlan source) {
    if (source instanceof StreamingRelation relation) {
      DataSource data = relation.dataSource();
      return data.catalogTable().isDefined()
          ? String.join(".", nameOf(data.catalogTable().get()))
          : describe(data.className(), CollectionConverters.asJava(data.options()));
    }
    if (source instanceof StreamingRelationV2 it) {
      return it.catalog().isDefined() && it.identifier().isDefined()
          ? String.join(
              ".", Securable.table(it.catalog().get(), it.identifier().get(), null).name())
          : describe(it.sourceName(), it.extraOptions());
    }
    throw needsName(source.nodeName());
  }

  private static String describe(String format, Map<String, String> given) {
    Map<String, String> options = new CaseInsensitiveStringMap(given);
    if (format.matches("rate(-micro-batch)?")) {
      return format;
    }
    if (!options.containsKey("path") && !format.equalsIgnoreCase("kafka")) {
      throw needsName(format);
    }
    return Securable.path(options.getOrDefault("path", "")).fullName()
        + DATA_OPTIONS.stream().map(options::get).toList();
  }

  private static RuntimeException needsName(String source) {
    return Errors.raise(
        "UNSUPPORTED_FEATURE",
        "0A000",
        "A stream from " + source + " needs a queryName, by which Libra finds its checkpoint.");
  }

  private static String digest(List<String> parts) {
    return DigestUtils.sha256Hex(String.join("\n", parts)).substring(0, 24);
  }

  /** Returns what tells a table from all others, also after a rename, as a directory's name. */
  private Optional<String> idOf(List<String> name) throws IOException, NoSuchTableException {
    TableCatalog catalog = (TableCatalog) Catalogs.get(name.get(0), session);
    Table table = catalog.loadTable(Catalogs.identifier(name));
    return table instanceof V1Table it
        ? idInLog(namesIn(logOf(it.catalogTable())))
        : Optional.ofNullable(TableFormats.uniqueId(table)).map(HomeDirectories::directoryName);
  }

  /**
   * The reservation of a file-based table for one query. Spark skips each micro-batch whose number
   * is in the table's log, whichever query has written it.
   *
   * @param id the name of the directory with the table's checkpoints. It lasts as long as the log
   */
  record Claim(CatalogTable table, String id) {
    /** Returns the claim of a user's query; empty unless the query has a managed checkpoint. */
    static Optional<Claim> of(WriteToStream stream, String user) {
      Path checkpoint = new Path(stream.resolvedCheckpointLocation());
      String id = checkpoint.isRoot() ? "" : checkpoint.getParent().getName();
      return OptionConverters.toJava(stream.catalogTable())
          .filter(table -> id.endsWith(writerOf(user, checkpoint.getName())))
          .map(table -> new Claim(table, id));
    }

    /** Returns the file that a log with these entries lacks. Throws if it has another claim. */
    Optional<String> fileToAdd(List<String> entries) {
      Optional<String> known = idInLog(entries);
      if (known.isPresent() && !known.get().equals(id)) {
        throw StreamLog.usedByAnotherQuery(table.qualifiedName());
      }
      return known.isPresent() ? Optional.empty() : Optional.of(CLAIM + id);
    }
  }

  /**
   * Returns the id of a query's {@link Claim}. {@link StreamLog} stores it after the last check.
   */
  private String idForClaim(CatalogTable table, Path root, String query) throws IOException {
    String writer = writerOf(user.get(), query);
    List<String> entries = namesIn(logOf(table));
    String id = idInLog(entries).orElseGet(() -> UUID.randomUUID() + "-" + writer);
    // The checkpoint may have been deleted, or the log may be that of a checkpointLocation.
    if (!id.endsWith(writer)
        || lastBatch(entries) > lastBatch(namesIn(new Path(root, id + "/" + query + "/offsets")))) {
      throw StreamLog.usedByAnotherQuery(table.qualifiedName());
    }
    return id;
  }

  private static String writerOf(String user, String query) {
    return digest(List.of(String.valueOf(user), query));
  }

  /** Returns the highest number among the files of a log, or -1. */
  static long lastBatch(List<String> entries) {
    return entries.stream()
        .mapToLong(it -> NumberUtils.toLong(it.replace(".compact", ""), -1))
        .max()
        .orElse(-1);
  }

  private static Path logOf(CatalogTable table) {
    return new Path(new Path(table.location()), FileStreamSink.metadataDir());
  }

  private static Optional<String> idInLog(List<String> entries) {
    return entries.stream()
        .filter(it -> it.startsWith(CLAIM))
        .map(it -> HomeDirectories.directoryName(it.substring(CLAIM.length())))
        .findFirst();
  }

  /** Deletes the user's long unused checkpoints of tables that are gone. In doubt, they stay. */
  private void removeAbandoned(Path root) throws IOException {
    FileSystem files = files(root);
    long oldest = System.currentTimeMillis() - RETENTION_MS;
    for (FileStatus entry : Directories.list(files, root)) {
      Path directory = entry.getPath();
      try {
        if (!hasFileAfter(oldest, files, new Path(directory, NAME_FILE))
            && isTableGone(files, directory)
            && !hasFileAfter(oldest, files, directory)) {
          files.delete(directory, true);
        }
      } catch (Exception error) {
        LOG.info("cannot tell whether the checkpoints in {} are needed", directory, error);
      }
    }
  }

  private boolean isTableGone(FileSystem files, Path directory) throws IOException {
    try (InputStream file = files.open(new Path(directory, NAME_FILE))) {
      List<String> name = new String(file.readAllBytes(), StandardCharsets.UTF_8).lines().toList();
      return !idOf(name).equals(Optional.of(directory.getName()));
    } catch (Exception error) {
      if (error instanceof IOException || Catalogs.mayExist(error)) {
        throw new IOException(error);
      }
      return true;
    }
  }

  private static boolean hasFileAfter(long time, FileSystem files, Path path) throws IOException {
    for (FileStatus it : files.listStatus(path)) {
      if (it.isFile() ? it.getModificationTime() > time : hasFileAfter(time, files, it.getPath())) {
        return true;
      }
    }
    return false;
  }

  private List<String> namesIn(Path directory) throws IOException {
    return StreamLog.namesIn(files(directory), directory);
  }

  private FileSystem files(Path path) throws IOException {
    return path.getFileSystem(session.sessionState().newHadoopConf());
  }
}
