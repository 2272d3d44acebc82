package org.libra.spark.catalog.commands;

import java.util.List;
import org.apache.hadoop.fs.Path;
import org.apache.hadoop.mapreduce.lib.output.FileOutputCommitter;
import org.apache.spark.sql.SaveMode;
import org.apache.spark.sql.catalyst.catalog.CatalogTable;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.util.CaseInsensitiveMap$;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.datasources.DataSourceUtils;
import org.apache.spark.sql.execution.datasources.InMemoryFileIndex;
import org.apache.spark.sql.execution.datasources.InsertIntoHadoopFsRelationCommand;
import org.apache.spark.sql.execution.streaming.runtime.MetadataLogFileIndex;
import org.apache.spark.sql.execution.streaming.sinks.FileStreamSink;
import org.libra.spark.common.Plans;
import org.libra.spark.compat.CaseClass;
import scala.Option;
import scala.collection.immutable.Map;

/** What an INSERT of Spark's own file writer writes. */
public record FileInsert(InsertIntoHadoopFsRelationCommand insert) {
  /** Returns null for all other commands. */
  public static FileInsert of(LogicalPlan command) {
    return command instanceof InsertIntoHadoopFsRelationCommand it ? new FileInsert(it) : null;
  }

  public Path directory() {
    return insert.outputPath();
  }

  public Option<CatalogTable> table() {
    return insert.catalogTable();
  }

  public Map<String, String> options() {
    return insert.options();
  }

  /** Returns whether it empties the table, or its static partition. */
  public boolean replaces() {
    return insert.mode() == SaveMode.Overwrite && !insert.dynamicPartitionOverwrite();
  }

  public boolean keepsOtherFiles() {
    return insert.mode() == SaveMode.Append
        || (insert.mode() == SaveMode.Overwrite
            && (insert.staticPartitions().nonEmpty() || insert.dynamicPartitionOverwrite()));
  }

  /** Returns an overwrite that also deletes the partitions for which it has no row. */
  public LogicalPlan replacingAll() {
    var options =
        CaseInsensitiveMap$.MODULE$
            .apply(insert.options())
            .updated(DataSourceUtils.PARTITION_OVERWRITE_MODE(), "static");
    // Spark's dynamic overwrite leaves no marker.
    return CaseClass.copy(
        insert,
        "options",
        insert.dynamicPartitionOverwrite()
            ? options.updated(FileOutputCommitter.SUCCESSFUL_JOB_OUTPUT_DIR_MARKER, "false")
            : options);
  }

  /** Returns the command without the index that it would list again after its commit. */
  public LogicalPlan withoutRefresh() {
    return insert.fileIndex().exists(InMemoryFileIndex.class::isInstance)
        ? CaseClass.copy(insert, "fileIndex", Option.empty())
        : insert;
  }

  public boolean hasLogOfStream(SparkSession session) {
    // Spark has looked for the log when it resolved the table. Most inserts need no second look.
    return insert.fileIndex().forall(MetadataLogFileIndex.class::isInstance)
        && FileStreamSink.hasMetadata(
            Plans.seq(List.of(insert.outputPath().toString())),
            session.sessionState().newHadoopConfWithOptions(insert.options()),
            session.sessionState().conf());
  }
}
