package org.libra.spark.smallqueries;

import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import org.apache.spark.Partition;
import org.apache.spark.rdd.ParallelCollectionPartition;
import org.apache.spark.scheduler.JobSubmitted;
import org.apache.spark.sql.catalyst.QueryPlanningTracker;
import org.apache.spark.sql.catalyst.expressions.Expression;
import org.apache.spark.sql.catalyst.plans.logical.Filter;
import org.apache.spark.sql.catalyst.plans.logical.GlobalLimit;
import org.apache.spark.sql.catalyst.plans.logical.LocalLimit;
import org.apache.spark.sql.catalyst.plans.logical.LogicalPlan;
import org.apache.spark.sql.catalyst.plans.logical.Project;
import org.apache.spark.sql.classic.SparkSession;
import org.apache.spark.sql.execution.QueryExecution;
import org.apache.spark.sql.execution.datasources.FilePartition;
import org.apache.spark.sql.execution.datasources.HadoopFsRelation;
import org.apache.spark.sql.execution.datasources.LogicalRelation;
import org.apache.spark.sql.execution.datasources.PartitionedFile;
import org.apache.spark.sql.execution.datasources.text.TextFileFormat;
import org.libra.spark.common.DriverContext;
import org.libra.spark.common.operations.JobGate;
import org.libra.spark.common.operations.Operation;
import org.libra.spark.compat.tasks.JobFunctions;
import org.libra.spark.smallqueries.task.WholeJobRdd;

/**
 * Runs the jobs with which Spark infers the schema of a few small files as small jobs. Otherwise
 * {@code spark.read.parquet(path)} would wait for an ordinary core, only to read one footer.
 *
 * <p>These jobs only read, so Spark can repeat one that has given up.
 */
public final class SchemaJobs {
  /** The expressions with which Spark skips empty lines and comments before a CSV header. */
  private static final Set<String> SKIPPING_EXPRESSIONS =
      Set.of(
          "And",
          "AttributeReference",
          "GreaterThan",
          "IsNotNull",
          "Length",
          "Literal",
          "Not",
          "StartsWith",
          "StringTrim");

  private static final int MAX_FILES = 16;

  /** Only the elapsed time of these jobs has a limit, so their input must bound their work. */
  private static final long MAX_TEXT_BYTES = 4 << 20;

  private SchemaJobs() {}

  /**
   * Runs a job on the thread that submits it, if the job is one of these. Returns whether the job
   * has ended. Throws if the statement is cancelled.
   */
  public static boolean runIfSmall(JobSubmitted job) {
    // Outside of the analyzer, Spark also infers schemas from DataFrames, which can run any code.
    boolean isInAnalyzer = QueryPlanningTracker.get().isDefined();
    if (!isInAnalyzer
        || !(isStatement() || JobGate.isProbe())
        || !(JobFunctions.infersSchema(job) || readsHeader(DriverContext.execution()))
        || !hasSmallInput(job)) {
      return false;
    }
    SparkSession session = SparkSession.active();
    if (!Settings.isEnabled(session)) {
      return false;
    }
    Optional<List<Object>> results;
    DriverContext.setLocalProperty(DriverContext.METADATA_JOB_PROPERTY, "true");
    try {
      results = WholeJobRdd.resultsOf(job, session);
    } finally {
      DriverContext.setLocalProperty(DriverContext.METADATA_JOB_PROPERTY, null);
    }
    for (int i = 0; results.isPresent() && i < job.partitions().length; i++) {
      job.listener().taskSucceeded(i, results.get().get(i));
    }
    return results.isPresent();
  }

  /**
   * Returns whether this thread runs a statement. Other requests are resent as statements, so that
   * slots limit the number of these jobs.
   */
  private static boolean isStatement() {
    return !DriverContext.clientOperationId().isEmpty()
        && JobGate.requestWithoutStatement() == Operation.NONE
        && DriverContext.localProperty(DriverContext.STREAM_ID_PROPERTY) == null;
  }

  private static boolean readsHeader(QueryExecution query) {
    return query != null
        && query.analyzed() instanceof GlobalLimit
        && query.analyzed().maxRows().contains(1L)
        && !query.optimizedPlan().exists(node -> !isPartOfHeaderQuery(node));
  }

  private static boolean isPartOfHeaderQuery(LogicalPlan node) {
    if (node instanceof LogicalRelation table) {
      return table.relation() instanceof HadoopFsRelation files
          && files.fileFormat().getClass() == TextFileFormat.class;
    }
    return (node instanceof GlobalLimit
            || node instanceof LocalLimit
            || node instanceof Filter
            || node instanceof Project)
        && node.expressions().forall(SchemaJobs::onlySkipsLines);
  }

  private static boolean onlySkipsLines(Expression expression) {
    return !expression.exists(it -> !SKIPPING_EXPRESSIONS.contains(it.nodeName()));
  }

  private static boolean hasSmallInput(JobSubmitted job) {
    int footers = 0;
    List<PartitionedFile> texts = new ArrayList<>();
    for (int index : job.partitions()) {
      Partition partition = job.finalRDD().partitions()[index];
      if (partition instanceof ParallelCollectionPartition<?> paths) {
        footers += paths.values().size();
      } else if (partition instanceof FilePartition files) {
        texts.addAll(List.of(files.files()));
      } else {
        return false;
      }
    }
    return footers + texts.size() <= MAX_FILES
        && texts.stream().noneMatch(FileInput::isCompressedText)
        && texts.stream().mapToLong(PartitionedFile::length).sum() <= MAX_TEXT_BYTES;
  }
}
