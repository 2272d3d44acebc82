package org.libra.spark.write;

import java.io.IOException;
import java.net.URI;
import java.util.Locale;
import java.util.concurrent.Callable;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.Path;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.streaming.WriteToStream;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.connector.catalog.Table;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.v2.DataSourceV2Relation;
import org.apache.spark.sql.execution.streaming.sinks.FileStreamSink;
import org.libra.spark.catalog.commands.CommandTable;
import org.libra.spark.catalog.commands.FileInsert;
import org.libra.spark.compat.PrivateMembers;
import org.libra.spark.compat.TableFormats;
import org.libra.spark.storage.Directories;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Finds the directory of the one table whose rows a write changes. Coordinators then keep the cache
 * entries of other tables. In doubt there is no directory, and the write invalidates all.
 */
public final class WriteScope {
  private static final Logger LOG = LoggerFactory.getLogger(WriteScope.class);

  private WriteScope() {}

  /** Returns the directory of a command as the registry names it, or "". */
  public static String ofCommand(LogicalPlan command) {
    return orEmpty(() -> target(command));
  }

  /** Returns the directory of a streaming query as the registry names it, or "". */
  public static String ofStream(WriteToStream stream) {
    return orEmpty(() -> target(stream));
  }

  /**
   * Returns the name of a directory for readers and writers. Iceberg and streams keep paths as
   * given.
   */
  public static String nameOf(Path directory) throws IOException {
    URI uri = directory.toUri();
    if (uri.getScheme() != null && (uri.getAuthority() != null || uri.getScheme().equals("file"))) {
      return Directories.nameInRegistry(directory);
    }
    Configuration hadoop = SparkSession.active().sessionState().newHadoopConf();
    return Directories.nameInRegistry(directory.getFileSystem(hadoop).makeQualified(directory));
  }

  private static String orEmpty(Callable<Path> target) {
    try {
      Path directory = target.call();
      return directory == null ? "" : nameOf(directory);
    } catch (Exception error) {
      LOG.debug("cannot determine the target directory of a write", error);
      return "";
    }
  }

  private static Path target(LogicalPlan command) {
    FileInsert insert = FileInsert.of(command);
    if (insert != null) {
      return insert.directory();
    }
    LogicalPlan relation = CommandTable.writtenRelation(command);
    return relation == null ? null : directoryOf(relation);
  }

  private static Path target(WriteToStream stream) {
    // With this option, the source deletes or moves the files that it has read.
    if (stream.inputQuery().collectLeaves().exists(WriteScope::mayCleanSource)) {
      return null;
    }
    return stream.sink() instanceof FileStreamSink files
        ? new Path(PrivateMembers.directoryOf(files))
        : directoryOf(stream.sink());
  }

  private static boolean mayCleanSource(LogicalPlan leaf) {
    return leaf.productIterator().mkString().toLowerCase(Locale.ROOT).contains("cleansource");
  }

  private static Path directoryOf(LogicalPlan table) {
    LogicalPlan leaf = table.collectLeaves().size() == 1 ? table.collectLeaves().head() : null;
    if (leaf instanceof LogicalRelation it && it.relation() instanceof HadoopFsRelation files) {
      return files.location().rootPaths().head();
    }
    return leaf instanceof DataSourceV2Relation relation ? directoryOf(relation.table()) : null;
  }

  private static Path directoryOf(Table table) {
    if (TableFormats.isIcebergObject(table)) {
      return TableFormats.icebergLocation(table);
    }
    TableFormats.DeltaTable delta = TableFormats.deltaTable(table);
    return delta == null ? null : new Path(delta.directory());
  }
}
