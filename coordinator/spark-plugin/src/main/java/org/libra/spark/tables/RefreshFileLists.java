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
   * Maps each file list to the table version or request id for which the list is valid. The keys
   * are weak, and are compared by identity.
   */
  private static final Map<FileIndex, String> LISTED_FOR = new MapMaker().weakKeys().makeMap();

  /**
   * The version that the table had when each FileIndex was created. If the table still has that
   * version, a plan that uses the FileIndex has the table's current columns.
   */
  private static final Map<FileIndex, String> FIRST_VERSION = new MapMaker().weakKeys().makeMap();

  private final SparkSession session;
  private final boolean afterAnalysis;

  private RefreshFileLists(SparkSession session, boolean afterAnalysis) {
    this.session = session;
    this.afterAnalysis = afterAnalysis;
  }

  /**
   * Returns the rule to run after analysis. For each new FileIndex, the rule records how long it is
   * valid: until the table's version changes, or only for the current request.
   */
  public static RefreshFileLists afterAnalysis(SparkSession session) {
    return new RefreshFileLists(session, true);
  }

  /** Returns the rule to run before execution. It refreshes stale file lists. */
  public static RefreshFileLists beforeExecution(SparkSession session) {
    return new RefreshFileLists(session, false);
  }

  /** Returns the FileIndex that a plan node reads; null if the node reads no files. */
  static FileIndex listOf(LogicalPlan node) {
    if (node instanceof LogicalRelation table
        && table.relation() instanceof HadoopFsRelation files) {
      return files.location();
    }
    // A file source appears as a DataSourceV2Relation if its format is not listed in
    // spark.sql.sources.useV1SourceList.
    return node instanceof DataSourceV2Relation table && table.table() instanceof FileTable files
        ? files.fileIndex()
        : null;
  }

  /**
   * Returns whether the table is known to be unchanged since Spark resolved this relation. If so,
   * the relation has the table's current columns.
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
    // Tie the file list to the table's version only if that version existed before the operation
    // began. A newer version may come from a write that ended after Spark listed the files.
    if (version != null && version.isOlderThan(DriverContext.operationStartNanos())) {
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
      // Spark's REFRESH TABLE affects only this session. Give the table a new version, so that all
      // sessions on all servers list its files again.
      TableVersions.runAndBumpVersions(
          Set.of(folder), session.sessionState().newHadoopConf(), () -> {});
    }
    Version version = TableVersions.of(node, session);
    String wanted = version == null ? request() : version.name();
    // Lock the file list, because concurrent statements of the session may share it.
    synchronized (list) {
      // Skip the refresh if the files were already listed for this table version or this request.
      // `wanted` is empty if neither is known, and then the list is always refreshed.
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
   * Returns the token that serves as the version of a table that has none. It changes with each
   * request, and with each write so that a SQL script sees its own writes. It is empty if there is
   * no request id.
   */
  private static String request() {
    String id = DriverContext.requestId();
    return id.isEmpty() ? "" : id + " " + TableVersions.changes();
  }

  /**
   * Refreshes a file list, and returns true. If the folder is gone, this keeps the old list and
   * returns false. A read then fails as in plain Spark, instead of returning no rows.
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
      // Assume that the folder exists, because this check may lack credentials that the FileIndex
      // has. If the folder is really unreadable, the listing fails later.
      return false;
    }
  }

  /**
   * Returns whether REFRESH TABLE or {@code catalog.refreshTable} is processing this plan. It
   * inspects the call stack, because {@code catalog.refreshTable} has no node in the plan.
   */
  private static boolean isRefreshTable() {
    return CallStack.isInRefreshTable();
  }

  /**
   * Returns a copy of the relation with a new MetadataLogFileIndex. Spark uses that class to read
   * the output of a streaming query. It ignores {@code refresh}, so it must be replaced.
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
