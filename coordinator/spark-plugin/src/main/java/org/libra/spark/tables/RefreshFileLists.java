package org.libra.spark.tables;

import com.google.common.collect.MapMaker;
import java.io.IOException;
import java.util.Map;
import java.util.Set;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.rules.Rule;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.datasources.FileIndex;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.InMemoryFileIndex;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.execution.datasources.v2.FileTable;
import org.apache.spark.sql.execution.streaming.runtime.MetadataLogFileIndex;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.PlanRewrite;
import org.libra.spark.compat.CallStack;
import org.libra.spark.tables.TableVersions.Version;
import scala.Option;

/**
 * Refreshes stale file lists, so that each statement sees the files that exist when it begins.
 *
 * <p>Spark lists a table's files once, and keeps that FileIndex in the plan. Sessions and temporary
 * views would therefore miss the writes of others. This rule records new lists after analysis, and
 * refreshes stale ones before execution.
 *
 * <p>A list is valid while the table's {@linkplain TableVersions version} is unchanged. If there is
 * no version, as for files read by path, the list is valid only for the request that made it.
 */
public final class RefreshFileLists extends Rule<LogicalPlan> {
  /**
   * The table version or the request for which each file list was made. The keys are weak, and are
   * compared by identity.
   */
  private static final Map<FileIndex, String> LISTED_FOR = new MapMaker().weakKeys().makeMap();

  /**
   * The table's version when each file list was first made. A refresh updates the files but not the
   * plan's columns, so this version tells whether the columns are current.
   */
  private static final Map<FileIndex, String> FIRST_VERSION = new MapMaker().weakKeys().makeMap();

  private final SparkSession session;
  private final boolean afterAnalysis;

  private RefreshFileLists(SparkSession session, boolean afterAnalysis) {
    this.session = session;
    this.afterAnalysis = afterAnalysis;
  }

  /** Returns the rule that records new file lists. */
  public static RefreshFileLists afterAnalysis(SparkSession session) {
    return new RefreshFileLists(session, true);
  }

  /** Returns the rule that refreshes old file lists. */
  public static RefreshFileLists beforeExecution(SparkSession session) {
    return new RefreshFileLists(session, false);
  }

  /** Returns the list of files that a node of a plan reads; null if it has none. */
  static FileIndex listOf(LogicalPlan node) {
    if (node instanceof LogicalRelation table
        && table.relation() instanceof HadoopFsRelation files) {
      return files.location();
    }
    // Spark uses this kind of node for formats that are not in spark.sql.sources.useV1SourceList.
    return node instanceof DataSourceV2Relation table && table.table() instanceof FileTable files
        ? files.fileIndex()
        : null;
  }

  /**
   * Returns true if the table's version is unchanged since this plan was resolved, so its columns
   * are current. False if unknown.
   */
  static boolean isCurrent(LogicalRelation table, SparkSession session) {
    Version version = TableVersions.of(table, session);
    return version != null && version.name().equals(FIRST_VERSION.get(listOf(table)));
  }

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    return plan.transformDownWithSubqueries(
        new PlanRewrite<>(afterAnalysis ? this::noteIfNew : this::refreshIfOld));
  }

  private LogicalPlan noteIfNew(LogicalPlan node) {
    FileIndex list = listOf(node);
    if (list == null || LISTED_FOR.containsKey(list)) {
      return node;
    }
    Version version = TableVersions.of(node, session);
    // Tag the list with the version only if that version predates this operation. Otherwise a write
    // may have ended during the listing, and the list may lack its files.
    if (version != null && version.isOlderThan(DriverContext.operationStart())) {
      FIRST_VERSION.put(list, version.name());
      LISTED_FOR.putIfAbsent(list, version.name());
    } else {
      LISTED_FOR.putIfAbsent(list, request());
    }
    return node;
  }

  private LogicalPlan refreshIfOld(LogicalPlan node) {
    FileIndex list = listOf(node);
    // A micro-batch of a stream reads exactly the files that its source has chosen.
    if (list == null || node.isStreaming()) {
      return node;
    }
    Path folder = TableVersions.folder(node);
    if (folder != null && isRefreshTable()) {
      // Spark would refresh only this session. A new version makes all sessions on all servers list
      // the files again.
      TableVersions.runAndBumpVersions(
          Set.of(folder), session.sessionState().newHadoopConf(), () -> {});
    }
    Version version = TableVersions.of(node, session);
    String wanted = version == null ? request() : version.name();
    // Other statements of the session may use the same list.
    synchronized (list) {
      // An empty id cannot distinguish two requests, so the list is then always refreshed.
      if (wanted.equals(LISTED_FOR.get(list)) && !wanted.isEmpty()) {
        return node;
      }
      if (list instanceof MetadataLogFileIndex && node instanceof LogicalRelation table) {
        return withNewLog(table, (HadoopFsRelation) table.relation(), wanted);
      }
      if (refresh(list, session)) {
        LISTED_FOR.put(list, wanted);
      }
      return node;
    }
  }

  /**
   * Returns the cache key for file lists without a table version: the request id and a write
   * counter, so that a script sees its own writes. Empty if there is no request id.
   */
  private static String request() {
    String id = DriverContext.requestId();
    return id.isEmpty() ? "" : id + " " + TableVersions.changes();
  }

  /**
   * Refreshes a file list. If its folder is gone, keeps the old list and returns false, so that a
   * read fails as in plain Spark instead of returning no rows.
   */
  static boolean refresh(FileIndex list, SparkSession session) {
    if (list instanceof InMemoryFileIndex
        && list.rootPaths().size() == 1
        && isGone(list.rootPaths().head(), session)) {
      return false;
    }
    synchronized (list) {
      list.refresh();
    }
    return true;
  }

  private static boolean isGone(Path folder, SparkSession session) {
    try {
      return !folder.getFileSystem(session.sessionState().newHadoopConf()).exists(folder);
    } catch (IOException error) {
      // Assume that the folder exists: the FileIndex may have other credentials than this check. A
      // real problem surfaces in the listing.
      return false;
    }
  }

  /**
   * Returns whether REFRESH TABLE or {@code catalog.refreshTable} is processing this plan. The call
   * stack is inspected, because the latter has no command node.
   */
  private static boolean isRefreshTable() {
    return CallStack.isInRefreshTable();
  }

  /**
   * Replaces the file list of a folder that a stream has written. Such a list comes from the
   * stream's log, and ignores {@code refresh}.
   */
  private static LogicalPlan withNewLog(
      LogicalRelation table, HadoopFsRelation files, String operation) {
    MetadataLogFileIndex old = (MetadataLogFileIndex) files.location();
    FileIndex list =
        new MetadataLogFileIndex(
            files.sparkSession(),
            old.rootPaths().head(),
            files.options(),
            Option.apply(files.schema()));
    LISTED_FOR.put(list, operation);
    HadoopFsRelation relation =
        files.copy(
            list,
            files.partitionSchema(),
            files.dataSchema(),
            files.bucketSpec(),
            files.fileFormat(),
            files.options(),
            files.sparkSession());
    return table.copy(
        relation, table.output(), table.catalogTable(), table.isStreaming(), table.stream());
  }
}
