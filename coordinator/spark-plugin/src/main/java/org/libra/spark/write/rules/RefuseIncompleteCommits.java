package org.libra.spark.write.rules;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.catalog.HiveTableRelation;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.execution.datasources.FileIndex;
import org.apache.spark.sql.execution.streaming.runtime.MetadataLogFileIndex;
import org.libra.spark.cache.listings.Inspection;
import org.libra.spark.cache.tables.RefreshFileLists;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.Errors;
import org.libra.spark.common.PlanRule;
import org.libra.spark.common.Plans;
import org.libra.spark.protocol.LockMessages.AbandonedCommit;
import org.libra.spark.registry.LockRegistries;
import org.libra.spark.registry.LockRegistryClient;
import org.libra.spark.storage.Directories;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Fails a query of plain files after an incomplete commit: while a dead writer holds its locks, and
 * then as long as the table has a mark. The query would otherwise succeed with a part of the rows.
 *
 * <p>Delta, Iceberg and the file sink of a stream commit atomically, so their readers go on.
 */
public final class RefuseIncompleteCommits implements PlanRule {
  private static final String ERROR_CLASS = "LIBRA_TABLE_INCOMPLETE_COMMIT";

  /** "Object not in prerequisite state". */
  private static final String SQL_STATE = "55000";

  @Override
  public LogicalPlan apply(LogicalPlan plan) {
    LockRegistryClient registry = LockRegistries.OF_PROCESS.current();
    List<LogicalPlan> reads =
        Plans.allNodes(plan).stream().filter(RefuseIncompleteCommits::listsFiles).toList();
    if (registry == null || reads.isEmpty()) {
      return plan;
    }
    try {
      for (AbandonedCommit commit :
          registry.abandonedCommits(DriverContext.operationStartNanos())) {
        for (LogicalPlan read : reads) {
          if (isAffected(RefreshFileLists.tableOf(read), pathsOf(read), commit)
              && !Inspection.isUnderWay()
              && !Inspection.hidesErrors()) {
            throw refusal(RefreshFileLists.tableOf(read), pathsOf(read), commit);
          }
        }
      }
    } catch (IOException | InterruptedException error) {
      throw Errors.throwUnchecked(error);
    }
    return plan;
  }

  private static boolean listsFiles(LogicalPlan node) {
    FileIndex list = RefreshFileLists.listOf(node);
    return node instanceof HiveTableRelation
        || (list != null && !(list instanceof MetadataLogFileIndex));
  }

  /** The table is null for a read by path. */
  static boolean isAffected(CatalogTable table, List<Path> paths, AbandonedCommit commit)
      throws IOException {
    // A statement can add its partitions to the catalog after it has released the directory.
    if (table != null
        && commit.names().contains(("spark_catalog." + nameOf(table)).toLowerCase(Locale.ROOT))) {
      return true;
    }
    for (Path path : paths) {
      String directory = Directories.nameInRegistry(path);
      for (String name : commit.names()) {
        if (name.endsWith("/") && (name.startsWith(directory) || directory.startsWith(name))) {
          return true;
        }
      }
    }
    return false;
  }

  private static List<Path> pathsOf(LogicalPlan read) {
    List<Path> paths = new ArrayList<>();
    if (read instanceof HiveTableRelation table) {
      table
          .tableMeta()
          .storage()
          .locationUri()
          .foreach(directory -> paths.add(new Path(directory)));
    } else {
      paths.addAll(CollectionConverters.asJava(RefreshFileLists.listOf(read).rootPaths()));
    }
    return paths;
  }

  private static String nameOf(CatalogTable table) {
    return table.database() + "." + table.identifier().table();
  }

  static RuntimeException refusal(CatalogTable table, List<Path> paths, AbandonedCommit commit) {
    return Errors.raise(
        ERROR_CLASS,
        SQL_STATE,
        "%s may be incomplete: %s"
            .formatted(
                table == null ? "The data at " + paths.get(0) : "The table " + nameOf(table),
                commit.explain()));
  }
}
